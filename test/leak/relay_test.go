package leak

import (
	_ "embed"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/sendmail/submit"
	"quorumta/smtp/smtptest"
)

// waitTimeout limits waits for something that must happen eventually.
const waitTimeout = 2 * time.Minute

//go:embed testdata/additions.yaml
var additions string

// relay is a cluster of three nodes and the servers around it. All work goes to the embedded node.
type relay struct {
	*harness.Node
	others   []*harness.Node
	t        *testing.T
	dir      string
	requests requestCounts
	// values replace the placeholders in additions.
	values  map[string]string
	apiKey  string
	browser *http.Client
	// pooled is a connection that never closes.
	pooled *client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startRelay runs the relay until the test ends.
func startRelay(t *testing.T) *relay {
	binary := testenv.Binary(t)
	testenv.RequireRoot(t, "delivers as another user")
	dir, err := os.MkdirTemp("", "leak") // short enough for sockets
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	testenv.MakeAccessible(t, dir)
	jar, err := cookiejar.New(nil)
	must(t, err)
	r := &relay{t: t, dir: dir, values: map[string]string{"$DIR": dir}, browser: &http.Client{Jar: jar}}
	r.requests.counts = map[string]int{}
	r.writeFiles()
	r.startServers()
	key, err := exec.Command(binary, "api", "key", "shop", "--add", dir+"/api-keys").Output()
	must(t, err)
	r.apiKey = strings.TrimSpace(string(key))

	c, err := harness.NewCluster(t.Context(), harness.ClusterOptions{
		Binary: binary, Dir: dir + "/cluster", Nodes: 3, Trust: harness.LoopbackNetwork, Smarthost: r.values["$HOP"],
		Edit: r.extendConfig, Launch: launchWithHeapProfile,
	})
	must(t, err)
	t.Cleanup(c.Close)
	r.Node = c.Nodes[0]
	r.others = c.Nodes[1:]
	for _, n := range c.Nodes {
		r.writeTable(n, 0)
	}
	must(t, c.Start(t.Context()))
	return r
}

// launchWithHeapProfile starts a node. The first one samples its allocations densely, which short stacks
// make affordable.
func launchWithHeapProfile(node string, cmd *exec.Cmd) error {
	if node == "n1" {
		cmd.Env = append(cmd.Environ(), fmt.Sprint("GODEBUG=profstackdepth=20,memprofilerate=", sampleBytes))
	}
	return cmd.Start()
}

// writeFiles creates the files that additions names.
func (r *relay) writeFiles() {
	for name, mode := range map[string]os.FileMode{"tables": 0o755, "mail": 0o777 | os.ModeSticky, "drop": 0o733 | os.ModeSticky} {
		must(r.t, os.Mkdir(filepath.Join(r.dir, name), 0o700))
		must(r.t, os.Chmod(filepath.Join(r.dir, name), mode))
	}
	zone := "@ 60 SOA ns. root. 1 60 60 60 60\n"
	for i := range 1000 {
		zone += fmt.Sprintf("host%d 60 A 127.0.0.1\n", i)
	}
	for name, text := range map[string]string{
		"passwords": "ann sesame\n", "nets": "192.0.2.0/24 x\n", "patterns": "/^nobody@/ x\n", "empty.db": "", "zone": zone,
	} {
		must(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
	}
}

// writeTable writes a version of the table that "apply" distributes.
func (r *relay) writeTable(n *harness.Node, version int) {
	var table strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&table, "user%d@corp.example version%06d\n", i, version)
	}
	must(r.t, os.WriteFile(filepath.Join(filepath.Dir(n.Config), "table"), []byte(table.String()), 0o600))
}

// startServers starts the filters, directories and next hops, and reserves the node's own addresses.
func (r *relay) startServers() {
	t := r.t
	for _, name := range []string{"$LOGIN", "$IMPLICIT", "$PROXIED", "$API", "$WEB"} {
		r.values[name] = testenv.ReserveAddress(t).String()
	}
	for name, serve := range map[string]handler{
		"$MILTER": serveMilter, "$CLAMD": serveClamd, "$SPAMD": serveSpamd, "$POLICY": servePolicy, "$LDAP": serveLDAP,
	} {
		r.values[name] = r.requests.listen(t, name, "tcp", "127.0.0.1:0", serve)
	}
	r.requests.listen(t, "saslauthd", "unix", r.dir+"/saslauthd", serveSaslauthd)
	for _, name := range []string{"$HOP", "$LMTP"} {
		r.requests.add(name, 0)
		hop := &smtptest.NextHop{LMTP: name == "$LMTP", Discard: true, OnRcpt: checkRecipient}
		hop.OnData = func(smtptest.Message) error {
			r.requests.add(name, 1)
			return nil
		}
		r.values[name] = hop.Start(t)
	}
	_, r.values["$HOP_PORT"], _ = net.SplitHostPort(r.values["$HOP"])

	mux := http.NewServeMux()
	for _, path := range []string{"/checkv2", "/mail", "/events"} {
		r.requests.add(path, 0)
		mux.HandleFunc(path, func(w http.ResponseWriter, request *http.Request) {
			_, _ = io.Copy(io.Discard, request.Body)
			r.requests.add(path, 1)
			_, _ = io.WriteString(w, `{"action": "no action"}`)
		})
	}
	plain := httptest.NewServer(mux)
	plain.Config.SetKeepAlivesEnabled(false) // a replaced transport would keep its idle connections for 90 s
	t.Cleanup(plain.Close)
	r.values["$HTTP"] = plain.URL
	secure := httptest.NewTLSServer(mux)
	t.Cleanup(secure.Close)
	r.values["$WEBHOOK"] = secure.URL + "/events"
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	must(t, os.WriteFile(r.dir+"/webhook.pem", certificate, 0o600))
}

// checkRecipient returns the next hop's reply to RCPT.
func checkRecipient(_ smtptest.Message, to string) error {
	switch local, _, _ := strings.Cut(to, "@"); local {
	case "unknown":
		return smtptest.ReplyError("550 5.1.1 User unknown")
	case "full":
		return smtptest.ReplyError("452 4.2.2 Mailbox full")
	}
	return nil
}

// extendConfig merges additions into a node's configuration. Only the first node gets the further ports.
func (r *relay) extendConfig(node string, config []byte) []byte {
	text := regexp.MustCompile(`\$[A-Z_]+`).ReplaceAllStringFunc(additions, func(name string) string { return r.values[name] })
	if node != "n1" {
		text = text[strings.Index(text, "\nlogins:"):]
	}
	var base, added yaml.Node
	must(r.t, yaml.Unmarshal(config, &base))
	must(r.t, yaml.Unmarshal([]byte(text), &added))
	merge(base.Content[0], added.Content[0])
	merged, err := yaml.Marshal(&base)
	must(r.t, err)
	return merged
}

// merge adds the keys of a mapping to base, or prepends the entries of a sequence.
func merge(base, added *yaml.Node) {
	if base.Kind == yaml.SequenceNode {
		base.Content = slices.Concat(added.Content, base.Content)
		return
	}
	existing := map[string]*yaml.Node{}
	for pair := range slices.Chunk(base.Content, 2) {
		existing[pair[0].Value] = pair[1]
	}
	for pair := range slices.Chunk(added.Content, 2) {
		if value := existing[pair[0].Value]; value != nil {
			merge(value, pair[1])
		} else {
			base.Content = append(base.Content, pair...)
		}
	}
}

// command runs a command on the node. It repeats one that fails, as one may during an election.
func (r *relay) command(args ...string) {
	r.t.Helper()
	testenv.Retry(r.t, waitTimeout, time.Second, func() error {
		_, err := r.Command(r.t.Context(), args...)
		if err != nil {
			r.t.Log(err)
		}
		return err
	})
}

// emptyQueue releases held mail, removes mail for full mailboxes, and waits for the rest to leave.
func (r *relay) emptyQueue() {
	testenv.Retry(r.t, waitTimeout, 200*time.Millisecond, func() error {
		if names, err := submit.DropDir(r.dir + "/drop").Names(); err != nil || len(names) > 0 {
			return fmt.Errorf("the drop directory has %d messages (error: %v)", len(names), err)
		}
		// Both commands fail if nothing matches.
		_, _ = r.Command(r.t.Context(), "queue", "release", "--state", "held")
		_, _ = r.Command(r.t.Context(), "queue", "remove", "--search", "to:full@else.example is:deferred")
		var count harness.QueueCount
		if err := r.Query(r.t.Context(), &count, "queue", "count"); err != nil || count.Total == 0 && len(count.Stale) == 0 {
			return err
		}
		list, _ := r.Command(r.t.Context(), "queue", "list")
		return fmt.Errorf("mail is still queued:\n%s", list)
	})
}
