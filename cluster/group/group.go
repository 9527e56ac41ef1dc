package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"quorumta/cluster/store"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
	"quorumta/cluster/wire"
	"quorumta/internal/errutil"
)

const (
	// MaxEntry is the maximum size of a proposed entry, in bytes.
	MaxEntry = 1 << 20
	// Entries of at least largeEntryBytes bytes are throttled to maxLargeBytesInFlight bytes in flight (PROTOCOL 12).
	largeEntryBytes       = 64 << 10
	maxLargeBytesInFlight = 4 << 20
	// reopenPause keeps a replica that fails repeatedly from reopening in a tight loop.
	reopenPause = 100 * time.Millisecond
)

// Options configures a group. Every field is required unless documented otherwise.
type Options struct {
	Shard uint16
	// Self is this replica's Raft ID, name/incarnation.
	Self raft.ServerID
	// Entries, State, Snapshots and HighWaterMark are the shard's stores. Flush makes the state durable, and Failed
	// returns the store's fatal error, or nil.
	Entries       *raftlog.Log
	State         *store.State
	Snapshots     *snapshot.Store
	HighWaterMark *raftlog.HighWaterMark
	Flush         func() error
	StoreErr      func() error
	// Machine is nil for a witness, which votes and stores recent log entries but applies nothing (PROTOCOL
	// 48).
	Machine Machine
	// PeerApplied returns the applied index that another replica has reported; known is false if it has reported
	// none.
	PeerApplied func(peer raft.ServerID) (index uint64, known bool)
	// LowOnDisk reports whether disk space is low, in which case less log is retained for lagging replicas. Nil
	// means never.
	LowOnDisk func() bool
	// IsJoining reports whether the replica may be empty, because the shard is newly assigned to this node. Nil
	// means never.
	IsJoining func() bool
	// OnJoined is called before such a replica stores its first entry or snapshot. It must durably record that
	// an empty log now means data loss. It may be nil if that has already been recorded.
	OnJoined func() error
	// OnDisqualified is called when the replica has stopped because it has diverged (ErrDiverged) or was rolled
	// back (store.ErrDamaged). It must durably record that the replica may not start again. It may be nil.
	OnDisqualified func(reason error)
	// IsAssigned reports whether the cluster map assigns the shard to a node (PROTOCOL 56). Nil means to no
	// node.
	IsAssigned func(raft.ServerID) bool
	// Connect opens the stream layer each time the replica is opened. lost is called when an inbound
	// connection from a peer breaks, and does not block.
	Connect func(lost func(peer string)) *wire.Layer
	Peers   Peers
	// Promises calls Group.Promises on another voter, so that a failed leader may be replaced before its lease has ended
	// (PROTOCOL 26).
	Promises func(ctx context.Context, voter raft.ServerID, term uint64) (Promises, error)
	// HeartbeatTimeout is Raft's heartbeat and election timeout, the minimum time that a follower waits for an
	// unresponsive leader. A leader may request up to MaxHeartbeatTimeout (PROTOCOL 50).
	HeartbeatTimeout, MaxHeartbeatTimeout time.Duration
	// TrailingBytes is how much log is retained before a snapshot. A snapshot is taken whenever the log has
	// grown by SnapshotBytes.
	TrailingBytes int64
	SnapshotBytes int64
	// MajorityHasSlowDisks reports whether a majority of the nodes have slow disks, so that stepping down would not help.
	// Passive reports whether this node should avoid leadership, for example while draining.
	MajorityHasSlowDisks func() bool
	Passive              func() bool
	// Restricted reports whether the replica, although it has a Machine, must hand over leadership like a witness
	// (PROTOCOL 68). Nil means never.
	Restricted func() bool
	// RejectAppends reports whether the replica should reject entries because its disk is nearly full and the others
	// form a quorum without it. Nil means never.
	RejectAppends func() bool
	// ShouldSkip reports whether the cluster has decided to skip an entry (PROTOCOL 22), which then goes to the
	// machine's Skipped instead of Apply. The result must be the same on every replica. Nil means that nothing
	// is skipped.
	ShouldSkip func(index uint64) bool
	// SavePoison saves an entry that panicked when applied, so that an operator can inspect it, and returns its
	// location (see NewPoisonSaver). If it is nil, the entry is not saved.
	SavePoison func(shard uint16, index uint64, data []byte) (place string, err error)
	Log        *slog.Logger
	Meter      metric.Meter
	// Tracer creates spans for appends. It may be nil.
	Tracer trace.Tracer
}

// Peers queries the other replicas outside Raft.
type Peers interface {
	// RefusesConnections reports whether a connection to the peer is refused, which shows that its machine is up and its
	// process is gone.
	RefusesConnections(ctx context.Context, peer raft.ServerID) bool
}

// Group is one shard on this node. Its methods are safe for concurrent use.
type Group struct {
	o        Options
	fsm      *FSM
	metrics  *instruments
	inFlight *semaphore.Weighted
	chunks   sharedSnapshots  // serves snapshots to other replicas
	fetcher  *snapshotFetcher // downloads snapshots from them
	warnings witnessWarnings  // owned by the replica's main loop

	// These fields hold the state from which Raft's timeouts are derived. They outlive each replica.
	reloadMu       sync.Mutex // held while Raft's configuration is read and changed
	timeoutPromise *timeoutPromise
	roundTrip      atomic.Int64 // returned by RoundTrip

	// These fields record what CompactLog has observed of the other replicas.
	lags map[raft.ServerID]replicaLag // replicas that are behind this one; owned by CompactLog
	// appliedByAll is an index that all replicas have applied. A replica reports less for a
	// while after a restart, but still has those entries in its log.
	appliedByAll atomic.Uint64

	history       *termHistory
	peerHistories peerHistories
	catchingUp    atomic.Bool           // see catchingUpKey
	disqualified  atomic.Pointer[error] // set by disqualify

	mu      sync.Mutex    // guards the rest
	current *replica      // nil while no replica is open
	stopErr error         // why the replica has stopped, or nil
	wake    chan struct{} // signaled by Resume
	halted  chan struct{} // closed by Stop
	haltErr error         // the reason given to Stop
}

// New creates a group. Nothing runs until Run is called.
func New(o Options) (*Group, error) {
	m, err := newInstruments(o.Meter, o.Shard)
	if err != nil {
		return nil, err
	}
	promise, err := openTimeoutPromise(o.Entries, o.HeartbeatTimeout)
	if err != nil {
		return nil, err
	}
	h, err := openTermHistory(o.Entries, o.State, o.Snapshots)
	if err != nil {
		return nil, err
	}
	g := &Group{
		history:        h,
		o:              o,
		metrics:        m,
		timeoutPromise: promise,
		inFlight:       semaphore.NewWeighted(maxLargeBytesInFlight),
		chunks:         newSharedSnapshots(o.Shard, o.State, o.Snapshots),
		wake:           make(chan struct{}, 1),
		halted:         make(chan struct{}),
	}
	_, chunked := g.snapshotStores()
	g.fetcher = newSnapshotFetcher(chunked)
	g.fsm = NewFSM(FSMOptions{
		Shard:        o.Shard,
		Machine:      o.Machine,
		State:        o.State,
		Snapshots:    o.Snapshots,
		Flush:        g.flushForSnapshot,
		ShouldSkip:   o.ShouldSkip,
		SavePoison:   o.SavePoison,
		AwaitDurable: o.Entries.AwaitSynced,
		BulkRef:      o.Entries.RefOf,
		OnApplied:    g.recordApplied,
		OnSkipped:    m.countSkip,
		Log:          o.Log,
	})
	return g, nil
}

// flushForSnapshot makes everything durable that must outlive the entries that a snapshot covers.
func (g *Group) flushForSnapshot() error {
	if err := g.history.Save(); err != nil {
		return err
	}
	return g.o.Flush()
}

// recordApplied is called after each batch of entries has been applied.
func (g *Group) recordApplied(took time.Duration, entries int) {
	g.o.Entries.RecordCommitted(g.o.State.Applied())
	g.metrics.recordApply(took, entries)
}

// Run keeps a replica open until ctx is done, and returns when all the group's goroutines have stopped. A
// replica that fails stays stopped until Resume is called, without affecting other shards; Status reports the
// reason.
func (g *Group) Run(ctx context.Context) {
	defer g.fsm.Digests.Clear()
	defer g.chunks.Close()
	defer g.metrics.setDiverged(false)
	g.metrics.setDiverged(false)
	for ctx.Err() == nil {
		runErr := g.runReplica(ctx)
		if runErr == nil {
			continue
		}
		reopen, isReopen := errors.AsType[*reopenError](runErr)
		if !isReopen {
			g.reportDisqualified(runErr)
			g.waitForResume(ctx, runErr)
			continue
		}
		g.o.Log.Warn("reopening the shard's replica", "shard", g.o.Shard, "reason", reopen.reason)
		g.metrics.countReopen()
		select {
		case <-time.After(reopenPause):
		case <-ctx.Done():
		}
	}
}

// reopenError indicates that the replica must be closed and opened again.
type reopenError struct{ reason string }

// Error implements error.
func (e *reopenError) Error() string { return e.reason }

// runReplica opens a replica, runs it and closes it. It returns nil if it stopped because ctx is done.
func (g *Group) runReplica(ctx context.Context) error {
	if g.isHalted() {
		return g.haltErr
	}
	opened := g.logSlowOpening()
	r, err := g.open()
	opened()
	if err != nil {
		return fmt.Errorf("shard %d failed to start: %w", g.o.Shard, err)
	}
	g.mu.Lock()
	g.current = r
	g.mu.Unlock()
	err = r.run(ctx)
	g.mu.Lock()
	g.current = nil
	g.mu.Unlock()
	r.close()
	return cmp.Or(g.disqualification(), err) // it must be recorded even if the node is stopping
}

// replica returns the open replica. It returns ErrStopped if the replica has stopped, and ErrNotLeader while
// it is being opened.
func (g *Group) replica() (*replica, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.stopErr != nil:
		return nil, fmt.Errorf("%w: %w", ErrStopped, g.stopErr)
	case g.current == nil:
		return nil, errutil.Mark(errors.New("this node's replica of the shard is not running"), ErrNotLeader)
	}
	return g.current, nil
}

// View returns a consistent snapshot of the replica's state. The caller must close it soon.
func (g *Group) View() *store.View { return g.o.State.View() }

// Row returns the current value of one key in the replica's state, or nil if there is none. The caller must
// not modify it.
func (g *Group) Row(key []byte) []byte {
	if g.o.State.Restoring() {
		return nil
	}
	row, ok := g.o.State.Get(key)
	if ok && row == nil {
		return []byte{}
	}
	return row
}

// OldestPendingIO returns how long the oldest pending write or apply has been waiting for the disk.
func (g *Group) OldestPendingIO() time.Duration {
	applyAge := g.fsm.ApplyAge()
	if applyAge > 0 && applyAge < stuckApplyAge { // on a busy machine it may only be waiting for CPU time
		applyAge = min(applyAge, g.o.State.OldestRead())
	}
	return max(time.Duration(g.o.Entries.OldestWriteNanos()), time.Duration(g.o.State.OldestCommitNanos()), applyAge)
}

// HasUnsyncedEntries reports whether entries that this replica appended as the leader are still unsynced. It may have lost
// leadership since.
func (g *Group) HasUnsyncedEntries() bool { return g.o.Entries.Synced() != math.MaxUint64 }

// mustStepDown reports whether this replica's disk is so slow that it must stop acting as the leader and let
// the others elect a new one (PROTOCOL 30).
func (g *Group) mustStepDown() bool {
	return g.OldestPendingIO() > SlowDiskAge && !g.o.MajorityHasSlowDisks()
}

// stuckApplyAge is the time after which applying an entry counts as a stalled disk, whatever the cause.
const stuckApplyAge = 5 * time.Second

// SlowDiskAge is how long a write may be pending before the disk counts as slow.
const SlowDiskAge = time.Second
