package transport

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// ExchangeTimeout limits one exchange between two replicas.
	ExchangeTimeout = 3 * time.Second
	// appendLimit limits the size of an append, in bytes (PROTOCOL 12).
	appendLimit = 4 << 20
	// entryOverhead is the approximate encoded size of an entry without its data.
	entryOverhead = 96
)

var (
	errDiskSlow    = errors.New("the Raft request was not sent because this node's disk is slow")
	errPassive     = errors.New("the Raft request was not sent because this node is not accepting leadership")
	errSteppedDown = errors.New("the Raft request was not sent because this node has offered leadership to another node")
)

// Stream connects the replicas of a shard. Closing it closes its connections.
type Stream interface {
	raft.StreamLayer
	// DialAppends and AcceptAppends are like Dial and Accept, for a separate set of connections that carry
	// only appends.
	DialAppends(address raft.ServerAddress, timeout time.Duration) (net.Conn, error)
	AcceptAppends() (net.Conn, error)
}

// Options configures a Transport. Every field is required unless documented otherwise.
type Options struct {
	Stream Stream
	Lease  *Lease
	// Term returns the replica's current term.
	Term func() uint64
	// MustStopSending reports whether the node must stop sending as the leader. Passive reports whether it should avoid
	// becoming the leader.
	MustStopSending, Passive func() bool
	// HeartbeatTimeout returns the replica's heartbeat timeout or, on the leader, the one that it requests from its
	// followers.
	HeartbeatTimeout func() time.Duration
	// IsAheadOf reports whether a log that ends at term and index lacks entries that only this replica may have. A
	// passive replica then campaigns anyway. Nil means never.
	IsAheadOf func(term, index uint64) bool
	// NoVoteBefore is the time before which no vote is granted, because the node may have made a promise to a leader
	// before it restarted (PROTOCOL 25).
	NoVoteBefore time.Time
	// OnPromise is called with the sender of each append that may renew a lease, before it is acknowledged. It
	// may be nil.
	OnPromise func(leader raft.ServerID)
	// IsEmpty reports whether the replica is still empty. It then has no configuration against which to check a
	// candidate, and grants no vote.
	IsEmpty func() bool
	// MayBeNewVoter reports whether a candidate whose log ends at term and index may have been made a voter by
	// entries that this replica lacks. Nil means never.
	MayBeNewVoter func(candidate raft.ServerID, term, index uint64) bool
	// IsMember reports whether the peer is in the shard's newest configuration.
	IsMember func(peer raft.ServerID) bool
	// HasEntry reports whether the replica's log contains the entry or its snapshot ends at it.
	HasEntry func(index, term uint64) bool
	// SnapshotIndex returns the last index in the replica's newest snapshot, or 0.
	SnapshotIndex func() uint64
	// SyncedIndex returns the index up to which the log is synced; a leader's log may extend further. AwaitSynced waits
	// until the whole log is synced, syncing has failed, or stop is closed.
	SyncedIndex func() uint64
	AwaitSynced func(stop <-chan struct{}) error
	// CommitIndex returns Raft's commit index.
	CommitIndex func() uint64
	// ReadEntry reads an entry of the log.
	ReadEntry func(index uint64, entry *raft.Log) error
	// Guard checks requests against the replica's history. Nil means that all are allowed.
	Guard Guard
	// Zones identifies peers in other zones. Nil means that there are none.
	Zones Zones
	// BeforeSnapshot is called before a snapshot is sent. It returns the body to send instead of data, which may be a
	// SnapshotPlaceholder, and keeps args.Size consistent with it.
	BeforeSnapshot func(peer raft.ServerID, args *raft.InstallSnapshotRequest, data io.Reader) (io.Reader, error)
	// TraceAppend is called with the entries of each received append. The function that it returns, if not nil, is
	// called with the response.
	TraceAppend func(entries []*raft.Log) (onResponse func(raft.RPCResponse))
	Log         hclog.Logger
}

// Transport is Raft's network transport with this package's guards.
type Transport struct {
	*raft.NetworkTransport
	o               Options
	campaignDelay   campaignDelay
	contacts        contacts
	campaigns       campaigns
	steppedDownTerm atomic.Uint64 // the newest term passed to StepDown

	// These fields hold what a transport knows about the network paths to other members.
	rtts    rttTracker
	windows sendWindows
	remote  remoteZones // used as the leader
	cache   entryCache  // used as a follower

	heartbeats heartbeats    // outgoing heartbeats
	idle       idlePacer     // outgoing requests without news
	links      connPool      // idle outgoing connections
	appends    chan raft.RPC // incoming appends
	rpcs       chan raft.RPC
	done       chan struct{}
	running    sync.WaitGroup
	closeMu    sync.Mutex // orders closing done against adding to running
	close      func()
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New starts a transport. The caller must call Close.
func New(o Options) *Transport {
	if o.Guard == nil {
		o.Guard = noGuard{}
	}
	t := &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Logger:  o.Log,
			Stream:  o.Stream,
			MaxPool: maxIdle,
			Timeout: ExchangeTimeout,
		}),
		o:         o,
		campaigns: campaigns{offers: make(chan offer)},
		appends:   make(chan raft.RPC),
		rpcs:      make(chan raft.RPC),
		done:      make(chan struct{}),
	}
	t.close = sync.OnceFunc(func() {
		t.closeMu.Lock()
		close(t.done)
		t.closeMu.Unlock()
		_ = t.NetworkTransport.Close()
		t.CloseStreams()
		t.heartbeats.close()
		t.running.Wait()
	})
	t.running.Go(t.dispatchLoop)
	t.running.Go(t.acceptLoop)
	return t
}

// SetHeartbeatHandler does nothing, so that heartbeats go through Raft's main loop. Otherwise one could raise
// the term just before a leader appends, which would then write an entry in a term that it does not lead
// (hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries implements raft.Transport. It modifies args: it shortens the entries to the follower's window, and lowers
// the commit index to what this node has synced. It sends nothing once this node has resigned.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.awaitTurn(id, args); err != nil {
		return err
	}
	if err := t.checkMaySend(args.Term); err != nil {
		return err
	}
	offered := len(args.Entries)
	size := truncateAppend(args, t.windows.size(id, appendLimit))
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, t.o.SyncedIndex()) // Raft counts the leader before its own sync completes
	t.contacts.recordTerm(args.Term)
	if isHeartbeat(args) {
		return t.sendHeartbeat(id, target, args, resp)
	}
	if err := t.o.Guard.BeforeSend(id, false); err != nil {
		t.delayFailure(id, args.Term)
		return err
	}
	if err := t.checkMaySend(args.Term); err != nil { // this node may have resigned while waiting
		return err
	}
	sent := time.Now()
	err := t.exchange(&t.links, target, args, resp)
	t.idle.recordAppend(id, args, sent, err == nil && resp.Success)
	if err != nil {
		t.o.Guard.AfterAppend(id, args, nil)
		t.windows.recordFailure(id, size, err)
		t.delayFailure(id, args.Term)
		return err
	}
	t.windows.recordReply(id, size, time.Since(sent), t.responseLimit(id))
	t.recordReply(id, args, resp, sent)
	if resp.Success && len(args.Entries) == offered {
		t.pauseIfNotNeeded(id, args, size)
	}
	return nil
}

// recordReply updates the round-trip time and contact state after a response. If the append succeeded, it also
// updates the lease and the follower's progress.
func (t *Transport) recordReply(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, sent time.Time) {
	now := time.Now()
	t.rtts.record(id, now.Sub(sent), now)
	t.contacts.recordReply(id)
	if !isHeartbeat(args) {
		t.o.Guard.AfterAppend(id, args, resp)
	}
	if resp.Success && resp.Term == args.Term {
		t.o.Lease.confirm(args.Term, id, sent)
		t.o.Lease.Progress.recordAccepted(id, args, now)
	}
}

// delayFailure blocks after a repeatedly failed request until a retry is worthwhile (see contacts).
func (t *Transport) delayFailure(id raft.ServerID, term uint64) {
	t.contacts.delayFailure(id, term, func() bool { return t.o.Term() <= term && t.o.IsMember(id) }, t.done)
}

// checkMaySend returns an error if this node must not send as the leader of term, because its disk is slow or
// it has resigned. Raft then steps down for lack of responses.
func (t *Transport) checkMaySend(term uint64) error {
	switch {
	case t.o.MustStopSending():
		return errDiskSlow
	case term <= t.steppedDownTerm.Load():
		return errSteppedDown
	}
	return nil
}

// StepDown permanently ends the lease for the term and stops sending as its leader. It is called before
// leadership is offered to other nodes.
func (t *Transport) StepDown(term uint64) {
	t.o.Lease.End(term)
	for old := t.steppedDownTerm.Load(); old < term && !t.steppedDownTerm.CompareAndSwap(old, term); {
		old = t.steppedDownTerm.Load()
	}
}

// isHeartbeat reports whether the append is a heartbeat, which Raft sends and paces separately.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0
}

// truncateAppend limits an append to limit bytes, but keeps at least one entry, and returns its size. It works
// in place, because Raft derives the follower's position from the same slice. It also caps the commit index at
// the append's last entry, because the follower's log beyond that may come from another leader.
func truncateAppend(args *raft.AppendEntriesRequest, limit int) (size int) {
	for i, e := range args.Entries {
		more := len(e.Data) + len(e.Extensions) + entryOverhead
		if size+more > limit && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
		size += more
	}
	covered := args.PrevLogEntry + uint64(len(args.Entries))
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, covered)
	return size
}

// TimeoutNow implements raft.Transport. It ends the lease first, because the target may be elected at any
// moment afterward.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	t.o.Lease.End(t.o.Term())
	return retryIfStale(func() error { return t.NetworkTransport.TimeoutNow(id, target, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.o.MustStopSending() || (t.o.Passive() && t.campaignDelay.deferAttempt(time.Now(), 3*t.o.HeartbeatTimeout())) {
		return errPassive
	}
	t.contacts.recordTerm(args.Term)
	return retryIfStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// campaignDelay makes a passive node let others campaign first, but only for a while: its log may be the only
// one that can win, and it must then be elected in order to hand over.
type campaignDelay struct {
	mu    sync.Mutex // guards the rest
	since time.Time  // the first of the current series of attempts
	last  time.Time
}

// deferAttempt records an attempt to campaign, and reports whether to drop it. The attempts in the first delay of a
// series are dropped, so that other replicas go first. A pause of more than delay starts a new series.
func (d *campaignDelay) deferAttempt(now time.Time, delay time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Sub(d.last) > delay {
		d.since = now
	}
	d.last = now
	return now.Sub(d.since) < delay
}

// waive lets the following attempts through, until there have been none for a while.
func (d *campaignDelay) waive(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.since = time.Time{}
	d.last = now
}

// SkipCampaignDelay lets a passive node campaign without delay, because no other replica can win.
func (t *Transport) SkipCampaignDelay() { t.campaignDelay.waive(time.Now()) }

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.rpcs }

// dispatchLoop passes incoming requests and leadership offers to Raft, one at a time.
func (t *Transport) dispatchLoop() {
	for {
		select {
		case rpc := <-t.appends:
			t.dispatch(rpc)
		case rpc := <-t.NetworkTransport.Consumer():
			t.dispatch(rpc)
		case o := <-t.campaigns.offers:
			t.acceptOffer(o)
		case <-t.done:
			return
		}
	}
}

// dispatch passes a request to Raft, except for those that the guard rejects, votes that must be withheld,
// redundant snapshots, and appends to a log that cannot be synced.
func (t *Transport) dispatch(rpc raft.RPC) {
	if err := t.o.Guard.CheckRequest(rpc); err != nil {
		t.reject(rpc, err)
		return
	}
	if t.withholdVote(rpc) || t.skipRedundantSnapshot(rpc) || !t.syncBeforeAppend(rpc) {
		return
	}
	t.observeRequest(rpc)
	t.admitNewVoter(rpc)
	t.forward(t.stripCompactedEntries(rpc))
}

// reject responds to a request with an error. A snapshot's body is read first, because the connection's next
// request follows it.
func (t *Transport) reject(rpc raft.RPC, err error) {
	t.running.Go(func() {
		if rpc.Reader != nil {
			_, _ = io.Copy(io.Discard, rpc.Reader)
		}
		rpc.Respond(nil, err)
	})
}

// syncBeforeAppend waits for the log to be synced if rpc is an append, which could otherwise acknowledge
// unsynced entries that this replica wrote as the leader. If syncing fails, it responds with the error and
// returns false.
func (t *Transport) syncBeforeAppend(rpc raft.RPC) bool {
	if _, ok := rpc.Command.(*raft.AppendEntriesRequest); !ok {
		return true
	}
	err := t.o.AwaitSynced(t.done)
	if err != nil {
		rpc.Respond(nil, err)
	}
	return err == nil
}

// forward waits until Raft's main loop has taken the request. It returns false if the transport is closed.
func (t *Transport) forward(rpc raft.RPC) bool {
	select {
	case t.rpcs <- rpc:
		return true
	case <-t.done:
		return false
	}
}

// header returns the RPC header for messages from this node.
func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.LocalAddr()), Addr: []byte(t.LocalAddr())}
}

// withholdVote denies a vote or pre-vote request during the grace period or unless mayVote allows it, and
// reports whether it did.
func (t *Transport) withholdVote(rpc raft.RPC) bool {
	grace := time.Now().Before(t.o.NoVoteBefore)
	switch req := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		// In a transfer, the leader itself releases this replica from its promise.
		grace = grace && !req.LeadershipTransfer
		if !grace && t.mayVote(req.ID, req.LastLogIndex, req.LastLogTerm) {
			return false
		}
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: t.header(), Term: req.Term}, nil)
	case *raft.RequestPreVoteRequest:
		if !grace && t.mayVote(req.ID, req.LastLogIndex, req.LastLogTerm) {
			return false
		}
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: t.header(), Term: req.Term}, nil)
	default:
		return false
	}
	return true
}

// mayVote reports whether the replica has data, and its guard accepts a candidate whose log ends at index and
// term.
func (t *Transport) mayVote(candidate []byte, index, term uint64) bool {
	return !t.o.IsEmpty() && t.o.Guard.MayVote(raft.ServerID(candidate), index, term)
}

// Close implements raft.WithClose. It closes every connection.
func (t *Transport) Close() error {
	t.close()
	return nil
}
