package rollout

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/internal/rpc"
	"quorumta/node/setup"
)

const settings = `hostname: mx.example
postmaster: postmaster@example.com
tls: {cert: mx.pem, key: mx.key}
lookups: [{name: partners, file: partners}, {name: extra, file: extra, optional: true}]
transports: [{name: relay, smtp: {tls: {cert: client.pem, key: client.key}, auth: [{hosts: [relay.example], user: u, password_file: password}]}}]
routers: [{name: out, hosts: [relay.example], transport: relay}]
dkim: [{name: ours, selector: '"s1"', key: '"dkim/" + from.domain + ".pem"'}]
`

// member is a node of a cluster in memory.
type member struct {
	*DriftMonitor
	name, dir string
	file      *config.File
	all       *[]*member
	handlers  map[string]wire.Handler
	metrics   *sdk.ManualReader
	// received holds the responses of the other members.
	received []string
	mu       sync.Mutex
}

func (m *member) Name() string                         { return m.name }
func (m *member) Handle(method string, h wire.Handler) { m.handlers[method] = h }

func (m *member) Nodes() (nodes []health.NodeStatus) {
	for _, x := range *m.all {
		nodes = append(nodes, health.NodeStatus{Name: x.name, Alive: true, Witness: x.file.Cluster.Witness})
	}
	return nodes
}

func (m *member) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	h := (*m.all)[slices.IndexFunc(*m.all, func(x *member) bool { return x.name == node })].handlers[method]
	if h == nil {
		return nil, rpc.ErrNoMethod
	}
	response, err := h(ctx, m.name, request)
	m.mu.Lock()
	m.received = append(m.received, string(response))
	m.mu.Unlock()
	return response, err
}

// write writes a file, or deletes it if text is "".
func (m *member) write(t *testing.T, name, text string) {
	t.Helper()
	path := filepath.Join(m.dir, name)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil && text == "" {
		err = os.Remove(path)
	} else if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// load loads the member's configuration with more cluster keys and more settings.
func (m *member) load(t *testing.T, clusterKeys, more string) {
	t.Helper()
	m.write(t, "quorumta.yaml", "node: n\ncluster: {"+clusterKeys+"members: {n: '127.0.0.1:7900'}, tls: {ca: ca.pem, cert: n.pem, key: n.key}}\n"+settings+more)
	var err error
	if m.file, err = config.Load(filepath.Join(m.dir, "quorumta.yaml"), ""); err != nil {
		t.Fatal(err)
	}
}

// newMembers returns n1, n2, n3 and the witness w, whose files are in order.
func newMembers(t *testing.T) (all []*member) {
	for _, name := range []string{"n1", "n2", "n3", "w"} {
		m := &member{name: name, dir: t.TempDir(), all: &all, handlers: map[string]wire.Handler{}, metrics: sdk.NewManualReader()}
		for _, own := range []string{"ca.pem", "n.pem", "n.key", "mx.pem", "mx.key", "client.pem", "client.key"} {
			m.write(t, own, name)
		}
		for _, shared := range []string{"partners", "password", "dkim/a.example.pem"} {
			m.write(t, shared, "same text\n")
		}
		m.load(t, "", "")
		m.file.Cluster.Witness = name == "w"
		var err error
		m.DriftMonitor, err = NewDriftMonitor(DriftOptions{
			Node: m, FileRefs: (*config.File).FileRefs, Config: func() *config.File { return m.file }, IsManagedByPush: func() bool { return false },
			Meter: sdk.NewMeterProvider(sdk.WithReader(m.metrics)).Meter(""),
		})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}

// findings returns the result of a comparison as text.
func (m *member) findings(t *testing.T) string {
	var lines []string
	for _, f := range m.Compare(t.Context()).Files {
		lines = append(lines, f.Text())
	}
	return strings.Join(lines, "; ")
}

func TestComparisonNamesTheWrongNodes(t *testing.T) {
	type change struct {
		node       int
		file, text string
	}
	for want, changes := range map[string][]change{
		"": {{3, "password", "the witness is not compared"}, {0, "dkim/notes.txt", "not a key"}},
		"password differs on n1 from the copy that most nodes have": {{0, "password", "SAME TEXT\n"}},
		"partners is missing on n3 and differs between n1, n2":      {{2, "partners", ""}, {1, "partners", "other"}},
		"dkim/b.example.pem is missing on n1, n3":                   {{1, "dkim/b.example.pem", "key"}},
		"dkim/a.example.pem is missing on n2":                       {{1, "dkim/a.example.pem", ""}},
		"dkim/*.pem is missing on n1, n2, n3": {
			{0, "dkim/a.example.pem", ""}, {1, "dkim/a.example.pem", ""}, {2, "dkim/a.example.pem", ""},
		},
		"extra is missing on n2, n3":  {{0, "extra", "a b"}},
		"client.key is missing on n2": {{1, "client.key", ""}},
	} {
		all := newMembers(t)
		all[0].findings(t) // fills the caches
		for _, c := range changes {
			all[c.node].write(t, c.file, c.text)
		}
		for _, m := range all {
			if got := m.findings(t); got != want {
				t.Errorf("%s reports %q, want %q", m.name, got, want)
			}
		}
	}
}

func TestSettingsExemptionsAndOlderNodes(t *testing.T) {
	all := newMembers(t)
	all[1].load(t, "", "in_doubt: hold\n")
	all[1].write(t, "dkim/a.example.pem", "other")
	if got := all[0].findings(t); !strings.Contains(got, "; quorumta.yaml differs on n2 ") {
		t.Errorf("findings = %q, want the key and the settings of n2", got)
	}
	all[1].load(t, "distinct_files: [quorumta.yaml, dkim/*], ", "in_doubt: hold\n")
	clear(all[2].handlers)
	if d := all[0].Compare(t.Context()); len(d.Files) > 0 || !slices.Equal(d.Unknown, []string{"n3"}) {
		t.Errorf("Compare() = %+v, want no files, and n3 unknown", d)
	}
}

func TestComparisonMarksFilesThatAreNotPushed(t *testing.T) {
	all := newMembers(t)
	for _, m := range all[:3] {
		m.write(t, "keys", m.name)
		m.write(t, "partners", m.name)
		m.load(t, "", "api: {listen: '127.0.0.1:8443', keys: "+filepath.Join(m.dir, "keys")+"}\n")
	}
	notPushed := map[string]bool{}
	for _, f := range all[0].Compare(t.Context()).Files {
		notPushed[filepath.Base(f.File)] = f.NotPushed
	}
	if partners, found := notPushed["partners"]; !found || partners || !notPushed["keys"] {
		t.Errorf("not pushed: %v, want keys but not partners", notPushed)
	}
}

func TestMetricIsSetOnlyOnTheWrongNode(t *testing.T) {
	all := newMembers(t)
	all[1].write(t, "password", "other")
	for _, m := range all[:3] {
		m.findings(t)
		var data metricdata.ResourceMetrics
		if err := m.metrics.Collect(t.Context(), &data); err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, scope := range data.ScopeMetrics {
			for _, p := range scope.Metrics[0].Data.(metricdata.Gauge[int64]).DataPoints {
				got += p.Attributes.Encoded(attribute.DefaultEncoder())
			}
		}
		if want := map[string]string{"n2": "file=password,problem=different"}[m.name]; got != want {
			t.Errorf("%s exports %q, want %q", m.name, got, want)
		}
	}
}

func TestChecksumsAreKeyedAndNeverReachAWitness(t *testing.T) {
	all := newMembers(t)
	full, witness := all[0], all[3]
	full.findings(t)
	first := full.received
	full.received = nil
	full.findings(t)
	plain := sha256.Sum256([]byte("same text\n"))
	if slices.Contains(full.received, first[0]) || strings.Contains(first[0], hex.EncodeToString(plain[:8])) || !strings.Contains(first[0], `"sum"`) {
		t.Errorf("want checksums that change with every comparison, got %s", first[0])
	}
	full.write(t, "password", "other")
	witness.findings(t)
	if _, err := methodInventory.Call(t.Context(), witness.Call, "n1", "key"); err == nil || strings.Contains(strings.Join(witness.received, ""), `"sum"`) {
		t.Errorf("the witness received %q, %v; want no checksums", witness.received, err)
	}
}

func TestAbsentFiles(t *testing.T) {
	m := newMembers(t)[0]
	if got := ListInventory(m.file, m.file.FileRefs()).Names(true, true); !slices.Equal(got, []string{"client.pem", "partners"}) {
		t.Errorf("a witness needs %q, want no secrets", got)
	}
	if paths := missingRequiredFiles(m.file, m.file.FileRefs()); len(paths) > 0 {
		t.Errorf("Absent() = %q, want nothing", paths)
	}
	for _, name := range []string{"partners", "mx.key", "dkim/a.example.pem"} {
		m.write(t, name, "")
	}
	if err := setup.MissingFilesError("it", missingRequiredFiles(m.file, m.file.FileRefs())); err == nil ||
		!strings.Contains(strings.ReplaceAll(err.Error(), m.dir+"/", ""), ": dkim/*.pem, mx.key, partners;") {
		t.Errorf("missing.Error() = %v, want the three files", err)
	}
}
