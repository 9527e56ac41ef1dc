package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/group/fetch"
	"quorumta/cluster/group/futures"
	"quorumta/cluster/group/journal"
	"quorumta/cluster/group/patience"
	"quorumta/cluster/transport"
)

const (
	// never is an interval for what we do ourselves.
	never = 100 * 365 * 24 * time.Hour
	// watchInterval is how often a replica looks after itself.
	watchInterval = 250 * time.Millisecond
)

// replica is one opening of a group.
type replica struct {
	g     *Group
	raft  *raft.Raft
	trans *transport.Transport
	agent *fetch.Agent // of snapshots
	tenure
	grace time.Time // until when no vote is given

	notify chan bool          // from Raft: leadership won, lost
	again  chan string        // why to reopen
	lost   chan raft.ServerID // a peer's connection broke
	office atomic.Uint64      // the term in which Lead was called; 0 for none
	moves  futures.Transfers
	follow atomic.Pointer[dead] // the fast takeover under way
	change change               // of the configuration, under way

	futures futures.Futures
	helpers sync.WaitGroup // our goroutines
}

// tenure is for how long this replica leads for certain, and what it asks of the others for
// that.
type tenure struct {
	lease *transport.Lease
	asks  *patience.Leader
	// resigned gets the term whose office was offered to another because the disk hangs.
	resigned chan uint64
}

// raftConfig is Raft's configuration.
func raftConfig(o Options) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = o.Self
	c.HeartbeatTimeout = o.Heartbeat
	c.ElectionTimeout = o.Heartbeat
	c.LeaderLeaseTimeout = transport.LeaseOf(o.Heartbeat)
	c.MaxAppendEntries = 64
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.NoSnapshotRestoreOnStart = true // prepare has restored what must be
	c.SnapshotInterval = never
	c.SnapshotThreshold = 1 << 62
	c.Logger = newRaftLogger(o.Log.With("shard", o.Shard))
	return c
}

// open opens the replica.
func (g *Group) open() (*replica, error) {
	blank, err := g.prepare()
	if err != nil {
		return nil, err
	}
	config := raftConfig(g.o)
	config.HeartbeatTimeout = g.promise.Kept()
	config.ElectionTimeout = config.HeartbeatTimeout
	r := &replica{
		g:      g,
		again:  make(chan string, 1),
		lost:   make(chan raft.ServerID, 1),
		notify: make(chan bool, 1),
		grace:  time.Now().Add(config.HeartbeatTimeout),
		tenure: tenure{lease: transport.NewLease(config.LeaderLeaseTimeout, g.o.Self), resigned: make(chan uint64, 1)},
	}
	config.NotifyCh = r.notify
	begin := func() error { return nil }
	if blank && g.o.Joined != nil {
		begin = untilDone(g.o.Joined)
	}
	stream := g.o.Connect(r.connectionLost)
	snapshots, chunked := g.snapshots()
	r.agent = fetch.NewAgent(fetch.Options{
		Shard: g.o.Shard, Snapshots: snapshots, Chunks: chunked, Fetcher: g.fetcher, Begin: begin,
		Leads: r.leads, Member: r.member, Outdated: func(index, term uint64) bool { return g.lacksSpaceFor(fetch.MaxUnchunked) || g.outdated(index, term) }, Log: g.o.Log,
		Unread: func() { r.askReopen("a snapshot was received and cannot be opened") },
	}, stream)
	r.asks = patience.NewLeader(r.lease, r.agent.Call, transport.Timeout)
	var started atomic.Pointer[raft.Raft] // requests may come before Raft is there
	r.trans = transport.New(transport.Options{
		Stream:    stream,
		Framed:    g.o.Framed,
		Lease:     r.lease,
		Term:      func() uint64 { return termOf(started.Load()) },
		Silent:    g.silent,
		Passive:   g.modest,
		Ahead:     g.ahead,
		Patience:  r.patience,
		Grace:     r.grace,
		Blank:     g.blank,
		Member:    r.member,
		Holds:     g.has,
		Snapshot:  func() uint64 { index, _ := g.o.Snapshots.Label(); return index },
		Synced:    g.o.Entries.Synced,
		Settle:    g.o.Entries.Settle,
		Entry:     g.o.Entries.GetLog,
		Committed: func() uint64 { return commitOf(started.Load()) },
		Zones:     stream,
		Send:      g.sender(r.agent),
		Traced:    g.traced,
		Log:       config.Logger,
		NewVoter: func(id raft.ServerID, term, index uint64) bool {
			return r.newVoter(started.Load(), id, journal.Position{Term: term, Index: index})
		},
	})
	log := &journal.Journal{Log: g.o.Entries, Mark: g.o.Mark, Snaps: g.o.Snapshots, Begin: begin, Rests: g.rests, Needed: g.keeps(&started),
		Folded: g.o.State.Applied, Uncache: g.o.Entries.Uncache,
		Installed: func() { r.askReopen("a snapshot was installed over a longer log") }, Leads: func() bool { return isLeader(started.Load()) }}
	if r.raft, err = raft.NewRaft(config, g.fsm, log, g.o.Entries, r.agent.Store(), r.trans); err != nil {
		r.agent.Close()
		_ = r.trans.Close()
		return nil, fmt.Errorf("start Raft: %w", err)
	}
	started.Store(r.raft)
	r.serve(stream)
	r.hurry()
	return r, nil
}

// untilDone calls f until it has succeeded once.
func untilDone(f func() error) func() error {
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

// termOf is Raft's term; 0 before it is there.
func termOf(r *raft.Raft) uint64 {
	if r == nil {
		return 0
	}
	return r.CurrentTerm()
}

// isLeader reports whether Raft is there, and leads.
func isLeader(r *raft.Raft) bool { return r != nil && r.State() == raft.Leader }

// commitOf is Raft's commit index; 0 before it is there.
func commitOf(r *raft.Raft) uint64 {
	if r == nil {
		return 0
	}
	return r.CommitIndex()
}

// hurry has a replica that is the only voter take the lead at once: it need
// not wait for anybody. Shortened time-outs make Raft look at its timers.
func (r *replica) hurry() {
	if r.raft.State() == raft.Follower && slices.Equal(r.voters(), []raft.ServerID{r.g.o.Self}) {
		r.setTimeouts(func(d time.Duration) time.Duration { return d + time.Millisecond })
		r.setTimeouts(whole)
	}
}

// connectionLost is called by the stream layer and does not block.
func (r *replica) connectionLost(peer string) {
	select {
	case r.lost <- raft.ServerID(peer):
	default: // one is enough: they come in threes
	}
}

// askReopen has the replica closed and opened again.
func (r *replica) askReopen(why string) {
	select {
	case r.again <- why:
	default:
	}
}

// run serves until ctx ends, which is nil, or until the replica must be closed
// for another reason.
func (r *replica) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.helpers.Go(func() { r.keepOffice(ctx) })
	r.helpers.Go(func() { r.watchDisk(ctx) })
	r.helpers.Go(func() { r.keepPatience(ctx) })
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	size := r.g.o.Entries.Size()
	for {
		select {
		case <-ctx.Done():
			return nil
		case why := <-r.again:
			return &reopenError{why}
		case err := <-r.g.fsm.Broken():
			return err
		case <-r.g.halted:
			return r.g.halt
		case peer := <-r.lost:
			r.suspect(ctx, peer)
		case <-tick.C:
			r.watch()
			if now := r.g.o.Entries.Size(); now-size >= r.g.o.SnapshotBytes {
				size = now
				r.helpers.Go(r.snapshot)
			}
		}
	}
}

// watch looks after what nobody tells.
func (r *replica) watch() {
	r.endTakeover()
	r.hurry()
	r.measure()
	r.watchWitness()
	r.g.metrics.observe(r)
}

// snapshot makes the state durable and cuts the log to the trailing bytes.
func (r *replica) snapshot() {
	if !r.futures.Begin() {
		return
	}
	defer r.futures.Done()
	r.reload(func(c *raft.ReloadableConfig) {
		c.TrailingLogs = max(r.g.trailing(), r.agent.Trailing(r.raft.LastIndex()), 1)
	})
	err := r.raft.Snapshot().Error()
	// Another one was installed meanwhile, and Raft takes this one for the newest: it would
	// refuse whatever comes behind the other.
	if label, _ := r.g.o.Snapshots.Label(); r.raft.LastIndex() < label && !r.pending() {
		r.askReopen("a newer snapshot was installed while one was taken")
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
		r.g.o.Log.Warn("cannot take a snapshot", "shard", r.g.o.Shard, "err", err)
	}
}

// pending reports whether a snapshot was received that is not in the state yet.
func (r *replica) pending() bool {
	_, _, _, pending := r.g.o.Snapshots.Received()
	return pending
}

// reload changes what can be changed of Raft's configuration.
func (r *replica) reload(change func(*raft.ReloadableConfig)) {
	r.g.reloads.Lock()
	defer r.g.reloads.Unlock()
	c := r.raft.ReloadableConfig()
	change(&c)
	if err := r.raft.ReloadConfig(c); err != nil {
		r.g.o.Log.Error("cannot change Raft's configuration", "shard", r.g.o.Shard, "err", err)
	}
}

// close stops Raft, and returns when nothing of the replica is running. run has
// returned.
func (r *replica) close() {
	stopped := make(chan struct{})
	defer close(stopped)
	go func() { // or the main loop would wait for a reader
		for {
			select {
			case <-r.notify:
			case <-stopped:
				return
			}
		}
	}()
	r.helpers.Wait()
	r.agent.Close()
	applied, _ := r.g.o.State.Applied()
	label, _ := r.g.o.Snapshots.Label()
	if applied > label && !r.g.fsm.Failed() && r.g.o.Failed() == nil {
		r.snapshot() // the next start has less to replay
	}
	r.futures.Close()
	// Without connections a leader steps down, and what it has in flight is
	// answered.
	_ = r.trans.Close()
	r.futures.Wait()
	if err := r.raft.Shutdown().Error(); err != nil {
		r.g.o.Log.Error("cannot stop Raft", "shard", r.g.o.Shard, "err", err)
	}
}
