package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
	"quorumta/cluster/wire"
	"quorumta/internal/timeutil"
)

const (
	// disabledInterval is the interval that disables Raft's periodic snapshots; this package takes them itself.
	disabledInterval = 100 * 365 * 24 * time.Hour
	// watchInterval is the interval of a replica's periodic maintenance.
	watchInterval = 250 * time.Millisecond
)

// replica is one Raft instance of a group, from opening to closing.
type replica struct {
	g         *Group
	raft      *raft.Raft
	transport *transport.Transport
	agent     *snapshotAgent // transfers snapshots

	// These fields hold the leader's lease and the timeout requests on which its length depends.
	lease           *transport.Lease
	timeoutRequests *timeoutRequester
	// steppedDown receives the term in which leadership was offered to another replica because of a stalled disk.
	steppedDown chan uint64
	exclusivity atomic.Pointer[exclusivity] // nil unless this replica is the leader

	// These fields hold what a replica owes its leaders, and what it knows about their failure.
	noVoteBefore      time.Time // no vote is granted before this time
	promises          promiseLedger
	disconnectedPeers chan raft.ServerID        // peers whose connection broke
	suspicion         atomic.Pointer[suspicion] // the latest one, which may have ended

	leadershipChanged chan bool     // from Raft: leadership won or lost
	reopen            chan string   // reasons to reopen the replica
	activeTerm        atomic.Uint64 // the term in which LeadershipAcquired was called, or 0
	transfers         transferTracker
	configChange      configChange // the configuration change in progress

	opened  chan struct{}   // closed once raft is set
	closing context.Context // done once the replica begins to close
	cancel  context.CancelFunc

	futures futureTracker
	helpers sync.WaitGroup // this replica's goroutines
}

// raftConfig returns the hashicorp/raft configuration for a group.
func raftConfig(o Options) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = o.Self
	c.HeartbeatTimeout = o.HeartbeatTimeout
	c.ElectionTimeout = o.HeartbeatTimeout
	c.LeaderLeaseTimeout = transport.LeaseDuration(o.HeartbeatTimeout)
	// CommitTimeout keeps its default. The empty appends that it causes also renew the lease between heartbeats, so
	// with longer gaps, a shorter stall would cause an election. The transport paces them on an idle shard (PROTOCOL 26).
	c.MaxAppendEntries = 64
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.NoSnapshotRestoreOnStart = true // prepare has already restored any pending snapshot
	c.SnapshotInterval = disabledInterval
	c.SnapshotThreshold = 1 << 62
	c.Logger = newRaftLogger(o.Log.With("shard", o.Shard))
	return c
}

// open checks the stores and starts a Raft instance on them.
func (g *Group) open() (*replica, error) {
	empty, err := g.prepareStores()
	if err == nil {
		err = g.loadCatchingUp(empty)
	}
	if err != nil {
		return nil, err
	}
	config := raftConfig(g.o)
	config.HeartbeatTimeout = g.timeoutPromise.Timeout()
	config.ElectionTimeout = config.HeartbeatTimeout
	r := &replica{
		g:                 g,
		opened:            make(chan struct{}),
		reopen:            make(chan string, 1),
		leadershipChanged: make(chan bool, 1),
		disconnectedPeers: make(chan raft.ServerID, 1), noVoteBefore: time.Now().Add(config.HeartbeatTimeout),
		lease: transport.NewLease(config.LeaderLeaseTimeout, g.o.Self), steppedDown: make(chan uint64, 1),
	}
	r.closing, r.cancel = context.WithCancel(context.Background())
	r.promises.extend("", r.noVoteBefore)
	config.NotifyCh = r.leadershipChanged
	begin := func() error { return nil }
	if empty && g.o.OnJoined != nil {
		begin = onceSuccessful(g.o.OnJoined)
	}
	stream := g.o.Connect(r.connectionLost)
	snapshots, chunked := g.snapshotStores()
	r.agent = newSnapshotAgent(snapshotAgentOptions{
		Shard: g.o.Shard, Snapshots: snapshots, Chunks: chunked, Fetcher: g.fetcher, BeforeStore: begin,
		IsLeader: r.isRaftLeader, IsMember: r.isMember, MustReject: g.mustRejectSnapshot, Log: g.o.Log,
		OnRetentionChanged: r.updateTrailingLogs,
		OnOpenFailed:       func() { r.requestReopen("a snapshot was received and cannot be opened") },
	}, stream)
	r.timeoutRequests = newTimeoutRequester(r.lease, r.agent.Call, transport.ExchangeTimeout)
	var started atomic.Pointer[raft.Raft] // requests may arrive before NewRaft returns
	r.transport = r.newTransport(stream, &started, config.Logger)
	log := &guardedLogStore{shardLog: g.o.Entries, Mark: g.o.HighWaterMark, Snapshots: g.o.Snapshots,
		BeforeStore: begin, RejectAppends: g.pausedForSpace, FirstNeeded: g.witnessRetention(&started),
		LastApplied: g.o.State.Applied, Uncache: g.o.Entries.Uncache, OnStored: r.transport.RecordStored,
		OnSnapshotInstalled: func() { r.requestReopen("a snapshot was installed over a longer log") },
		IsLeader:            func() bool { return isLeader(started.Load()) }}
	r.raft, err = raft.NewRaft(config, g.fsm, g.logStore(log), g.newStableStore(stream), r.agent.Store(), r.transport)
	if err != nil {
		r.cancel()
		r.agent.Close()
		_ = r.transport.Close()
		return nil, fmt.Errorf("cannot start Raft: %w", err)
	}
	started.Store(r.raft)
	close(r.opened)
	r.registerHandler(stream)
	r.campaignIfSoleVoter()
	return r, nil
}

// newTransport starts the replica's transport. started holds the Raft instance once there is one.
func (r *replica) newTransport(stream *wire.Layer, started *atomic.Pointer[raft.Raft], log hclog.Logger) *transport.Transport {
	g := r.g
	storedTerm, _ := g.o.Entries.GetUint64([]byte(termKey)) // 0 if it is missing; a read error fails the store
	return transport.New(transport.Options{
		Stream:           stream,
		Lease:            r.lease,
		Term:             func() uint64 { return raftTerm(started.Load()) },
		MustStopSending:  g.mustStepDown,
		Passive:          g.avoidsLeadership,
		IsAheadOf:        g.witnessIsAhead,
		HeartbeatTimeout: r.heartbeatTimeout,
		NoVoteBefore:     r.noVoteBefore,
		OnPromise:        r.recordPromise,
		IsEmpty:          g.isEmpty,
		IsMember:         r.isMember,
		HasEntry:         g.hasEntry,
		SnapshotIndex:    func() uint64 { index, _ := g.o.Snapshots.LastIncluded(); return index },
		SyncedIndex:      g.o.Entries.Synced,
		AwaitSynced:      g.o.Entries.AwaitAllSynced,
		ReadEntry:        g.o.Entries.GetLog,
		CommitIndex:      func() uint64 { return raftCommitIndex(started.Load()) },
		Guard:            historyGuard{r, started, storedTerm},
		Zones:            stream,
		BeforeSnapshot:   g.snapshotSender(r.agent),
		TraceAppend:      g.startAppendSpans,
		Log:              log,
		MayBeNewVoter: func(id raft.ServerID, term, index uint64) bool {
			return r.mayBeNewVoter(started.Load(), id, logPosition{Term: term, Index: index})
		},
	})
}

// onceSuccessful returns a function that calls f until f has succeeded once, and does nothing afterward.
func onceSuccessful(f func() error) func() error {
	var mu sync.Mutex
	done := false
	return func() error {
		mu.Lock()
		defer mu.Unlock()
		if done {
			return nil
		}
		err := f()
		done = err == nil
		return err
	}
}

// raftTerm returns Raft's current term, or 0 if r is nil.
func raftTerm(r *raft.Raft) uint64 {
	if r == nil {
		return 0
	}
	return r.CurrentTerm()
}

// isLeader reports whether r is non-nil and the leader.
func isLeader(r *raft.Raft) bool { return r != nil && r.State() == raft.Leader }

// raftCommitIndex returns Raft's commit index, or 0 if r is nil.
func raftCommitIndex(r *raft.Raft) uint64 {
	if r == nil {
		return 0
	}
	return r.CommitIndex()
}

// campaignIfSoleVoter makes the only voter of a group elect itself without waiting for the election timeout.
// Raft checks its timers whenever a timeout shrinks, so it raises the timeouts and then restores them.
func (r *replica) campaignIfSoleVoter() {
	if r.raft.State() == raft.Follower && r.isSoleVoter() {
		r.setTimeouts(func(d time.Duration) time.Duration { return d + time.Millisecond })
		r.setTimeouts(unscaled)
	}
}

// connectionLost signals watchLeader that a peer's connection has broken. It does not block.
func (r *replica) connectionLost(peer string) {
	select {
	case r.disconnectedPeers <- raft.ServerID(peer):
	default: // one signal is enough; a peer's connections break together
	}
}

// requestReopen signals the main loop to close the replica and open it again.
func (r *replica) requestReopen(reason string) {
	select {
	case r.reopen <- reason:
	default:
	}
}

// run is the replica's main loop. It returns nil when ctx is done, and otherwise the reason why the replica
// must be closed.
func (r *replica) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.helpers.Go(func() { r.leadershipLoop(ctx) })
	r.helpers.Go(func() { r.watchDisk(ctx) })
	r.helpers.Go(func() { r.watchLeader(ctx) })
	r.helpers.Go(func() { r.negotiateTimeoutLoop(ctx) })
	r.helpers.Go(func() { r.compareLoop(ctx) })
	r.helpers.Go(func() { r.saveCommittedLoop(ctx) })
	size := r.g.o.Entries.AppendedBytes()
	for {
		select {
		case <-ctx.Done():
			return nil
		case reason := <-r.reopen:
			return &reopenError{reason}
		case err := <-r.g.fsm.Failures():
			return err
		case <-r.g.halted:
			return r.g.haltErr
		case <-time.After(timeutil.UntilAlignedTick(watchInterval)):
			r.runPeriodicChecks()
			if now := r.g.o.Entries.AppendedBytes(); now-size >= r.g.o.SnapshotBytes {
				size = now
				r.helpers.Go(r.takeSnapshot)
			}
		}
	}
}

// runPeriodicChecks polls the conditions for which there is no notification, and updates the metrics.
func (r *replica) runPeriodicChecks() {
	r.campaignIfSoleVoter()
	r.updateRoundTrip()
	r.watchWitness()
	r.releaseInstalledSnapshot()
	r.g.metrics.updateGauges(r)
}

// takeSnapshot takes a Raft snapshot, which makes the state durable and compacts the log.
func (r *replica) takeSnapshot() {
	if !r.futures.Begin() {
		return
	}
	defer r.futures.Done()
	r.updateTrailingLogs()
	err := r.raft.Snapshot().Error()
	// Another snapshot was installed meanwhile, but Raft considers this one the newest and would reject the
	// entries that follow the other.
	if snapshotIndex, _ := r.g.o.Snapshots.LastIncluded(); r.raft.LastIndex() < snapshotIndex && !r.hasPendingSnapshot() {
		r.requestReopen("a newer snapshot was installed while one was taken")
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
		r.g.o.Log.Warn("cannot take a snapshot", "shard", r.g.o.Shard, "err", err)
	}
}

// updateTrailingLogs sets how many entries Raft retains when it finishes a snapshot.
func (r *replica) updateTrailingLogs() {
	r.reloadConfig(func(c *raft.ReloadableConfig) {
		c.TrailingLogs = max(r.g.trailingEntries(), r.agent.TrailingEntries(r.raft.LastIndex()), 1)
	})
}

// hasPendingSnapshot reports whether a received snapshot has not been restored yet.
func (r *replica) hasPendingSnapshot() bool {
	_, _, _, pending := r.g.o.Snapshots.PendingRestore()
	return pending
}

// reloadConfig applies change to Raft's reloadable configuration.
func (r *replica) reloadConfig(change func(*raft.ReloadableConfig)) {
	r.g.reloadMu.Lock()
	defer r.g.reloadMu.Unlock()
	c := r.raft.ReloadableConfig()
	change(&c)
	if err := r.raft.ReloadConfig(c); err != nil {
		r.g.o.Log.Error("cannot change Raft's configuration", "shard", r.g.o.Shard, "err", err)
	}
}

// close stops Raft and waits for all the replica's goroutines. It must be called after run has returned.
func (r *replica) close() {
	stopped := make(chan struct{})
	defer close(stopped)
	go func() { // drain notify, or Raft's main loop would block
		for {
			select {
			case <-r.leadershipChanged:
			case <-stopped:
				return
			}
		}
	}()
	r.cancel()
	r.helpers.Wait()
	r.agent.Close()
	applied, _ := r.g.o.State.Applied()
	snapshotIndex, _ := r.g.o.Snapshots.LastIncluded()
	if applied > snapshotIndex && !r.g.fsm.Failed() && r.g.disqualification() == nil && r.g.o.StoreErr() == nil {
		r.takeSnapshot() // leaves less to replay at the next start
	}
	r.futures.Close()
	// Without connections a leader steps down, which completes its pending futures.
	_ = r.transport.Close()
	r.futures.Wait()
	if err := r.raft.Shutdown().Error(); err != nil {
		r.g.o.Log.Error("cannot stop Raft", "shard", r.g.o.Shard, "err", err)
	}
}
