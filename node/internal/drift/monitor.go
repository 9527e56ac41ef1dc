package drift

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/survey"
	"quorumta/cluster/wire"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/schema"
	"quorumta/internal/system/filestamp"
	"quorumta/internal/system/rpc"
)

const (
	// methodInventory returns a full node's inventory to another full node. methodCompare runs a comparison for
	// a witness.
	methodInventory rpc.Method[string, Inventory]    = "files.inventory"
	methodCompare   rpc.Method[struct{}, *api.Drift] = "files.compare"
	// interval separates the comparisons that update the metric, and timeout limits one comparison.
	interval = 30 * time.Second
	timeout  = 2 * time.Second
	// maxNamed limits the files that the metric names.
	maxNamed = 20
	// settingsSource is the source of the entry that stands for the cluster-wide settings.
	settingsSource = "cluster-wide settings"
)

// Cluster is the part of *cluster.Node that a Monitor uses.
type Cluster interface {
	Name() string
	Nodes() []survey.Node
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
	Handle(method string, h wire.Handler)
}

// Options configures a Monitor.
type Options struct {
	Node Cluster
	// Config returns the running configuration.
	Config func() *config.File
	// Needs returns the files that a configuration and its tables refer to.
	Needs func(*config.File) []config.Need
	// Pushed reports whether a push prescribes the cluster-wide settings. Otherwise they are compared like a file.
	Pushed func() bool
	Meter  metric.Meter
}

// Monitor compares this node's files with those of the other full nodes. It is safe for concurrent use.
type Monitor struct {
	o Options
	// latest is the result of the latest comparison, and cache that of the latest scan. Neither is modified.
	latest atomic.Pointer[api.Drift]
	cache  atomic.Pointer[scan]
	// scanning holds a value while the files are read, so that a large table is not read several times at once.
	scanning chan struct{}
}

// scan caches what is expensive to find out about the files of a configuration.
type scan struct {
	config *config.File
	needs  []config.Need
	// tables holds the stamps of the files from which needs may have been read.
	tables map[string]filestamp.Stamp
	hashes map[string]hashed
}

// hashed is the unkeyed hash of one version of a file. It never leaves the process.
type hashed struct {
	stamp filestamp.Stamp
	hash  []byte
}

// New returns a Monitor, and registers its RPCs and its metric.
func New(o Options) (*Monitor, error) {
	m := &Monitor{o: o, scanning: make(chan struct{}, 1)}
	m.latest.Store(&api.Drift{})
	m.cache.Store(&scan{})
	methodInventory.Handle(rpc.On(o.Node), func(ctx context.Context, key string) (Inventory, error) {
		if !slices.ContainsFunc(m.fullNodes(), func(n survey.Node) bool { return n.Name == rpc.Caller(ctx) }) {
			return Inventory{}, errors.New("only full nodes may compare checksums")
		}
		return m.inventory(ctx, key)
	})
	methodCompare.Handle(rpc.On(o.Node), func(ctx context.Context, _ struct{}) (*api.Drift, error) { return m.compare(ctx), nil })
	_, err := o.Meter.Int64ObservableGauge("quorumta_config_file_drift",
		metric.WithDescription("1 for each file that is missing or unreadable on this node, or different from the other nodes' copy; by file and problem"),
		metric.WithInt64Callback(m.observe))
	return m, err
}

// observe reports this node's problems in the latest comparison.
func (m *Monitor) observe(_ context.Context, o metric.Int64Observer) error {
	count := 0
	for _, f := range m.latest.Load().Files {
		for problem, nodes := range map[State][]string{Missing: f.Missing, Unreadable: f.Unreadable, Different: f.Differing} {
			if count < maxNamed && slices.Contains(nodes, m.o.Node.Name()) {
				count++
				o.Observe(1, metric.WithAttributes(attribute.String("file", f.File), attribute.String("problem", string(problem))))
			}
		}
	}
	return nil
}

// Run repeats the comparison until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	for !m.o.Config().Cluster.Witness {
		select {
		case <-time.After(interval):
			m.compare(ctx)
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// fullNodes returns the members that are not witnesses.
func (m *Monitor) fullNodes() []survey.Node {
	return slices.DeleteFunc(m.o.Node.Nodes(), func(n survey.Node) bool { return n.Witness })
}

// Compare compares the files of the live full nodes now. A witness asks a full node for the result.
func (m *Monitor) Compare(ctx context.Context) *api.Drift {
	if !m.o.Config().Cluster.Witness {
		return m.compare(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Second)
	defer cancel()
	unknown := &api.Drift{}
	for _, n := range m.fullNodes() {
		if !n.Alive {
			continue
		}
		if d, err := methodCompare.Call(ctx, m.o.Node.Call, n.Name, struct{}{}); err == nil {
			return d
		}
		unknown.Unknown = append(unknown.Unknown, n.Name)
	}
	return unknown
}

// compare implements Compare on a full node.
func (m *Monitor) compare(ctx context.Context) *api.Drift {
	var nodes []string
	for _, n := range m.fullNodes() {
		if n.Alive {
			nodes = append(nodes, n.Name)
		}
	}
	d := &api.Drift{}
	byNode := map[string]Inventory{}
	for _, r := range methodInventory.CallAll(ctx, m.o.Node.Call, nodes, timeout, rand.Text()) {
		byNode[r.Node] = r.Response
		if r.Err != nil {
			d.Unknown = append(d.Unknown, r.Node)
		}
	}
	for _, f := range Compare(byNode) {
		d.Files = append(d.Files, f.FileDrift)
	}
	m.latest.Store(d)
	return d
}

// inventory returns this node's inventory, with checksums under key.
func (m *Monitor) inventory(ctx context.Context, key string) (Inventory, error) {
	select {
	case m.scanning <- struct{}{}:
		defer func() { <-m.scanning }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	f, before := m.o.Config(), m.cache.Load()
	now := &scan{config: f, needs: before.needs, tables: stampTables(before.needs), hashes: map[string]hashed{}}
	if f != before.config || !maps.Equal(now.tables, before.tables) {
		now.needs = m.o.Needs(f)
		now.tables = stampTables(now.needs)
	}
	sum := func(hash []byte) string {
		h := hmac.New(sha256.New, []byte(key))
		_, _ = h.Write(hash) // a hash never fails
		return hex.EncodeToString(h.Sum(nil)[:16])
	}
	all := List(f, now.needs)
	for i := range all {
		x := &all[i]
		if x.State != Present || x.NoMatch || x.perNode {
			continue
		}
		switch h, err := hashFile(x.path, before.hashes[x.path]); {
		case errors.Is(err, fs.ErrNotExist):
			x.State = Missing
		case err != nil:
			x.State = Unreadable
		default:
			now.hashes[x.path], x.Sum = h, sum(h.hash)
		}
	}
	m.cache.Store(now)
	if name := filepath.Base(f.Path()); !m.o.Pushed() && !f.Cluster.IsDistinct(name) {
		all = append(all, File{Name: name, Source: settingsSource, Local: true, Sum: sum([]byte(f.Digest()))})
	}
	return all, nil
}

// stampTables returns the stamps of the single files among needs.
func stampTables(needs []config.Need) map[string]filestamp.Stamp {
	stamps := map[string]filestamp.Stamp{}
	for _, n := range needs {
		if n.Kind == schema.File {
			stamps[n.Path], _ = filestamp.Stat(n.Path) // zero for a missing file
		}
	}
	return stamps
}

// hashFile returns the hash of the file at path, which is cached unless the file has changed. Only the content of
// a regular file is read.
func hashFile(path string, cached hashed) (hashed, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO must not block
	if err != nil {
		return hashed{}, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return hashed{}, err
	}
	stamp := filestamp.Of(info)
	if stamp == cached.stamp {
		return cached, nil
	}
	if stamp.ModifiedWithin(time.Second, time.Now()) { // another write could leave the same stamp
		stamp = filestamp.Stamp{}
	}
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hashed{stamp, h.Sum(nil)}, err
}
