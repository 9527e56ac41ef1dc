package rollout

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

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/fileutil"
	"quorumta/internal/rpc"
)

const (
	// methodInventory returns a full node's inventory to another full node. methodCompare runs a comparison for
	// a witness.
	methodInventory rpc.Method[string, Inventory]    = "files.inventory"
	methodCompare   rpc.Method[struct{}, *api.Drift] = "files.compare"
	// driftInterval separates the comparisons that update the metric, and timeout limits one comparison.
	driftInterval = 30 * time.Second
	driftTimeout  = 2 * time.Second
	// maxDriftFilesInMetric limits the files that the metric names.
	maxDriftFilesInMetric = 20
	// settingsSource is the source of the entry that stands for the cluster-wide settings.
	settingsSource = "cluster-wide settings"
)

// DriftCluster is the part of *cluster.Node that a DriftMonitor uses.
type DriftCluster interface {
	Name() string
	Nodes() []health.NodeStatus
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
	Handle(method string, h wire.Handler)
}

// DriftOptions configures a DriftMonitor.
type DriftOptions struct {
	Node DriftCluster
	// Config returns the running configuration.
	Config func() *config.File
	// FileRefs returns the files that a configuration and its tables refer to.
	FileRefs func(*config.File) []config.FileRef
	// IsManagedByPush reports whether a push prescribes the cluster-wide settings. Otherwise they are compared like a file.
	IsManagedByPush func() bool
	Meter           metric.Meter
}

// DriftMonitor compares this node's files with those of the other full nodes. It is safe for concurrent use.
type DriftMonitor struct {
	o DriftOptions
	// latest is the result of the latest comparison, and cache that of the latest scan. Neither is modified.
	latest atomic.Pointer[api.Drift]
	cache  atomic.Pointer[fileScan]
	// scanning holds a value while the files are read, so that a large table is not read several times at once.
	scanning chan struct{}
}

// fileScan caches what is expensive to find out about the files of a configuration.
type fileScan struct {
	config   *config.File
	fileRefs []config.FileRef
	// tables holds the stamps of the files from which needs may have been read.
	tables map[string]fileutil.Stamp
	hashes map[string]fileHash
}

// fileHash is the unkeyed hash of one version of a file. It never leaves the process.
type fileHash struct {
	stamp fileutil.Stamp
	hash  []byte
}

// NewDriftMonitor returns a DriftMonitor, and registers its RPCs and its metric.
func NewDriftMonitor(o DriftOptions) (*DriftMonitor, error) {
	m := &DriftMonitor{o: o, scanning: make(chan struct{}, 1)}
	m.latest.Store(&api.Drift{})
	m.cache.Store(&fileScan{})
	methodInventory.Handle(rpc.RegistryFor(o.Node), func(ctx context.Context, key string) (Inventory, error) {
		if !slices.ContainsFunc(m.fullNodes(), func(n health.NodeStatus) bool { return n.Name == rpc.Caller(ctx) }) {
			return Inventory{}, errors.New("only full nodes may compare checksums")
		}
		return m.inventory(ctx, key)
	})
	methodCompare.Handle(rpc.RegistryFor(o.Node), func(ctx context.Context, _ struct{}) (*api.Drift, error) { return m.compare(ctx), nil })
	_, err := o.Meter.Int64ObservableGauge("quorumta_config_file_drift",
		metric.WithDescription("1 for each file that is missing or unreadable on this node, or different from the other nodes' copy; by file and problem"),
		metric.WithInt64Callback(m.observe))
	return m, err
}

// observe reports this node's problems in the latest comparison.
func (m *DriftMonitor) observe(_ context.Context, o metric.Int64Observer) error {
	count := 0
	for _, f := range m.latest.Load().Files {
		for problem, nodes := range map[FileState][]string{FileMissing: f.Missing, FileUnreadable: f.Unreadable, FileDifferent: f.Differing} {
			if count < maxDriftFilesInMetric && slices.Contains(nodes, m.o.Node.Name()) {
				count++
				o.Observe(1, metric.WithAttributes(attribute.String("file", f.File), attribute.String("problem", string(problem))))
			}
		}
	}
	return nil
}

// Run repeats the comparison until ctx ends.
func (m *DriftMonitor) Run(ctx context.Context) error {
	for !m.o.Config().Cluster.Witness {
		select {
		case <-time.After(driftInterval):
			m.compare(ctx)
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// fullNodes returns the members that are not witnesses.
func (m *DriftMonitor) fullNodes() []health.NodeStatus {
	return slices.DeleteFunc(m.o.Node.Nodes(), func(n health.NodeStatus) bool { return n.Witness })
}

// Compare compares the files of the live full nodes now. A witness asks a full node for the result.
func (m *DriftMonitor) Compare(ctx context.Context) *api.Drift {
	if !m.o.Config().Cluster.Witness {
		return m.compare(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, driftTimeout+time.Second)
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
func (m *DriftMonitor) compare(ctx context.Context) *api.Drift {
	var nodes []string
	for _, n := range m.fullNodes() {
		if n.Alive {
			nodes = append(nodes, n.Name)
		}
	}
	d := &api.Drift{}
	byNode := map[string]Inventory{}
	for _, r := range methodInventory.CallAll(ctx, m.o.Node.Call, nodes, driftTimeout, rand.Text()) {
		byNode[r.Node] = r.Response
		if r.Err != nil {
			d.Unknown = append(d.Unknown, r.Node)
		}
	}
	for _, f := range compareInventories(byNode) {
		d.Files = append(d.Files, f.FileDrift)
	}
	m.latest.Store(d)
	return d
}

// inventory returns this node's inventory, with checksums under key. Only one scan runs at a time, and it caches the
// hashes for the next.
func (m *DriftMonitor) inventory(ctx context.Context, key string) (Inventory, error) {
	select {
	case m.scanning <- struct{}{}:
		defer func() { <-m.scanning }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	f := m.o.Config()
	previous := m.cache.Load()
	scan := &fileScan{config: f, fileRefs: previous.fileRefs, tables: stampTables(previous.fileRefs), hashes: map[string]fileHash{}}
	if f != previous.config || !maps.Equal(scan.tables, previous.tables) {
		scan.fileRefs = m.o.FileRefs(f)
		scan.tables = stampTables(scan.fileRefs)
	}
	sum := func(hash []byte) string {
		h := hmac.New(sha256.New, []byte(key))
		_, _ = h.Write(hash) // a hash never fails
		return hex.EncodeToString(h.Sum(nil)[:16])
	}
	all := ListInventory(f, scan.fileRefs)
	for i := range all {
		x := &all[i]
		if x.State != FilePresent || x.NoMatch || x.perNode {
			continue
		}
		switch h, err := hashFile(x.path, previous.hashes[x.path]); {
		case errors.Is(err, fs.ErrNotExist):
			x.State = FileMissing
		case err != nil:
			x.State = FileUnreadable
		default:
			scan.hashes[x.path] = h
			x.Sum = sum(h.hash)
		}
	}
	m.cache.Store(scan)
	if name := filepath.Base(f.Path()); !m.o.IsManagedByPush() && !f.Cluster.IsDistinct(name) {
		all = append(all, InventoryFile{Name: name, Source: settingsSource, Local: true, Sum: sum([]byte(f.Digest()))})
	}
	return all, nil
}

// stampTables returns the stamps of the single files among refs.
func stampTables(refs []config.FileRef) map[string]fileutil.Stamp {
	stamps := map[string]fileutil.Stamp{}
	for _, n := range refs {
		if n.Kind == schema.File {
			stamps[n.Path], _ = fileutil.ReadStamp(n.Path) // zero for a missing file
		}
	}
	return stamps
}

// hashFile returns the hash of the file at path, which is cached unless the file has changed. Only the content of
// a regular file is read.
func hashFile(path string, cached fileHash) (fileHash, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO must not block
	if err != nil {
		return fileHash{}, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return fileHash{}, err
	}
	stamp := fileutil.StampOf(info)
	if stamp == cached.stamp {
		return cached, nil
	}
	if stamp.ModifiedWithin(time.Second, time.Now()) { // another write could leave the same stamp
		stamp = fileutil.Stamp{}
	}
	h := sha256.New()
	_, err = io.Copy(h, f)
	return fileHash{stamp, h.Sum(nil)}, err
}
