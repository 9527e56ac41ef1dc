package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/store/filesystem"
)

// Options configures a node. A zero value selects a default only where documented.
type Options struct {
	// Name is the node's name in Members.
	Name string
	// Zone is the failure zone that this node announces, or "" if it has none.
	Zone string
	// AcceptsNoMail is set if the node accepts no mail from clients. In a cluster with zones, such a node leads a
	// shard only if no other can.
	AcceptsNoMail bool
	// AcrossZones makes a shard accept new mail only while it can be stored in two zones. Proposers wait for
	// that with AwaitZones.
	AcrossZones bool
	// Listen is the address of the cluster port, host:port.
	Listen string
	// Members maps the name of every node, including this one, to its cluster address. At the first start
	// these nodes bootstrap the cluster. Later they are the seeds contacted until the node has the cluster
	// map, and this node's entry is its advertised address. Nil means a standalone node, which needs no
	// prepared identity and no port.
	Members map[string]string
	// FirstStart permits a start on an empty Dir, together with ClusterID. It is ignored
	// once the node has been a member.
	FirstStart *FirstStart
	// Incarnations is an alternative to FirstStart: an empty Dir adopts its incarnation from
	// here and votes at once. The caller must guarantee that no other directory has ever had it.
	Incarnations map[string]string
	// ClusterID is the cluster's random ID, as written by init. If empty, the ID stored in Dir is used.
	ClusterID string
	// RecoveredFrom lists the IDs of the clusters that this node has left by a disaster recovery. Their members stand
	// down when they reach it (PROTOCOL 76).
	RecoveredFrom []string
	// Joining is set if a running cluster has admitted this node. Incarnations then has only this node's
	// entry, and the first start does not bootstrap a cluster.
	Joining bool
	// Witness makes the node vote and store recent log entries, but hold no queue (PROTOCOL 48). A witness
	// must join a running cluster, and remains a witness for the lifetime of its data directory.
	Witness bool
	// Shards is the number of shards in a new cluster. 0 means one per member, also as the membership changes.
	Shards int
	// Replication is the number of replicas per shard in a new cluster, given enough members: 1, 3 or 5; 0
	// means 3. An existing cluster keeps its own setting.
	Replication int
	// MaxFormatVersion is the newest format version that this binary supports. It covers events, for which the proposer
	// is responsible, the on-disk format and the replication protocol.
	MaxFormatVersion int
	// MinFormatVersion is the oldest format version at which the node runs (PROTOCOL 78), and MinPeerVersion the one that
	// the binaries of other nodes must support.
	MinFormatVersion, MinPeerVersion int
	// isUpgrading makes the node run only the control group, at any format version.
	isUpgrading bool
	// Dir is the data directory. It holds the identity, log, state, bulk files, snapshots and high-water
	// marks.
	Dir string
	// FS is the file system of Dir; nil means the operating system's.
	FS vfs.FS
	// TLS configures both sides of the cluster port, with this node's certificate, the CA and mandatory client
	// certificates. Nil means plain TCP, which is only for tests.
	TLS *tls.Config
	// Keys supplies the encryption keys; nil means that the node has none. A witness ignores it.
	Keys KeySource
	// Network creates the connections; nil means TCP.
	Network Network
	// HeartbeatTimeout is Raft's heartbeat and election timeout. 0 means 1 s, growing to at most 5 s if a shard's
	// quorum is slow to respond (PROTOCOL 50).
	HeartbeatTimeout    time.Duration
	maxHeartbeatTimeout time.Duration
	// MinFreeBytes is the minimum free space in bytes (PROTOCOL 31); 0 means no minimum.
	MinFreeBytes uint64
	// TrailingBytes is how much log a shard retains before its snapshot, so that a replica that was down can
	// catch up without a full state transfer (PROTOCOL 9); 0 means 1 GiB.
	TrailingBytes int64
	// SnapshotBytes is how much a shard's log grows before a snapshot is taken and the log is compacted; 0
	// means TrailingBytes, clamped to between 16 and 256 MiB.
	SnapshotBytes int64
	// MemoryBytes limits the memtables and caches of both stores together; 0 means 256 MiB.
	MemoryBytes int64
	// ScrubInterval is the interval between comparisons of the complete states of a shard's replicas; 0 means one day.
	ScrubInterval time.Duration
	// Join handles the join request of a node that has no certificate yet; nil rejects all requests. CA is the
	// DER certificate of the CA, which is presented to joining nodes.
	Join func(ctx context.Context, request []byte) ([]byte, error)
	CA   []byte
	// Version is reported to the other members.
	Version string
	// Now returns the time on which the members agree, which dates and expires tokens and permissions (PROTOCOL
	// 20). Nil means this node's clock.
	Now func() time.Time
	// Log is the logger; nil means slog.Default.
	Log *slog.Logger
	// Tracer and Meter are optional.
	Tracer trace.Tracer
	Meter  metric.Meter
	// OnFatal is called once when the node's storage can no longer be trusted. It must not let the node
	// continue: the process exits, or a test treats the node as dead. Nil means that the error is logged and
	// the process exits with status 1.
	OnFatal func(error)
}

// NewDiskFS returns the operating system's file system with a reserve of file descriptors, so that the store can
// open files even when the process has reached its limit.
func NewDiskFS(log *slog.Logger) vfs.FS { return filesystem.ReserveDescriptors(vfs.Default, log) }

// Network creates and accepts the connections between nodes.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// applyDefaults fills in the default values and validates the options.
func (o *Options) applyDefaults() error {
	if o.standalone() {
		o.Name = cmp.Or(o.Name, "n1")
		o.Members = map[string]string{o.Name: ""}
		o.Listen = ""
	}
	if _, ok := o.Members[o.Name]; !ok {
		return fmt.Errorf("node %q is not listed as a member of the cluster", o.Name)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.FS == nil {
		o.FS = NewDiskFS(o.Log)
	}
	if o.Network == nil {
		o.Network = tcpNetwork{}
	}
	o.Dir = cmp.Or(o.Dir, "data")
	o.ScrubInterval = cmp.Or(o.ScrubInterval, 24*time.Hour)
	o.maxHeartbeatTimeout = cmp.Or(o.HeartbeatTimeout, group.MaxTimeout)
	o.HeartbeatTimeout = cmp.Or(o.HeartbeatTimeout, time.Second)
	o.TrailingBytes = cmp.Or(o.TrailingBytes, 1<<30)
	o.SnapshotBytes = cmp.Or(o.SnapshotBytes, min(max(o.TrailingBytes, 16<<20), 256<<20))
	if o.Witness {
		o.SnapshotBytes = min(o.SnapshotBytes, witnessSnapshotBytes)
		o.MinFreeBytes = min(o.MinFreeBytes, witnessMaxFreeDisk)
	}
	o.MemoryBytes = cmp.Or(o.MemoryBytes, 256<<20)
	if o.Tracer == nil {
		o.Tracer = tracenoop.NewTracerProvider().Tracer("")
	}
	if o.Meter == nil {
		o.Meter = noop.NewMeterProvider().Meter("")
	}
	if o.OnFatal == nil {
		log := o.Log
		o.OnFatal = func(err error) {
			log.Error("stopping the node because its storage has failed", "err", err)
			os.Exit(1)
		}
	}
	if o.Shards < 0 || o.Shards > int(control.LastShard) {
		return fmt.Errorf("invalid number of shards %d: use 1 to %d, or 0 for one per member", o.Shards, control.LastShard)
	}
	if !slices.Contains([]int{0, 1, 3, 5}, o.Replication) {
		return fmt.Errorf("invalid number of replicas %d: use 1, 3 or 5; an even number adds no fault tolerance", o.Replication)
	}
	if o.Witness && ((!o.Joining && len(o.Incarnations) > 0) || (o.FirstStart != nil && len(o.FirstStart.Initial) > 0)) {
		return errInitialWitness
	}
	if o.TrailingBytes < 0 {
		return fmt.Errorf("invalid log retention of %d bytes: use a positive size, or 0 for 1 GiB", o.TrailingBytes)
	}
	return nil
}

// standalone reports whether the node forms a cluster by itself, with no other members and no prepared
// identity.
func (o *Options) standalone() bool {
	return len(o.Members) == 0 || (len(o.Members) == 1 && o.FS != nil && o.ClusterID == "")
}
