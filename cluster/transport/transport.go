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
	// Timeout bounds one exchange between two replicas.
	Timeout = 3 * time.Second
	// appendLimit cuts an append, bytes (PROTOCOL 12).
	appendLimit = 4 << 20
	// entryOverhead is about what an entry costs on the wire besides its data.
	entryOverhead = 96
)

var (
	errSilent   = errors.New("request not sent: this node's disk is slow")
	errPassive  = errors.New("request not sent: this node is not accepting leadership")
	errResigned = errors.New("request not sent: this node has offered leadership to another")
)

// Stream connects the replicas of a shard. Closing it closes its connections.
type Stream interface {
	raft.StreamLayer
	// DialAppends and AcceptAppends are Dial and Accept for connections that carry
	// appends alone, and that the other two have nothing to do with.
	DialAppends(address raft.ServerAddress, timeout time.Duration) (net.Conn, error)
	AcceptAppends() (net.Conn, error)
}

// Options says what a transport is; every field is needed.
type Options struct {
	Stream Stream
	// Framed reports whether every member understands appends in frames of ours.
	Framed func() bool
	Lease  *Lease
	// Term is the replica's current term.
	Term func() uint64
	// Silent and Passive tell whether the node keeps quiet as a leader, and
	// does not want to become one.
	Silent, Passive func() bool
	// Patience is for how long the replica waits for a silent leader, and has its
	// followers wait where it leads.
	Patience func() time.Duration
	// Ahead reports whether a log that ends there lacks what this replica alone may have:
	// then a passive one stands for the office after all. Nil: never.
	Ahead func(term, index uint64) bool
	// Grace is until when no vote is given: before this restart the node may
	// have promised a leader its patience (PROTOCOL 25).
	Grace time.Time
	// Blank tells whether the replica has nothing yet: it knows no
	// configuration to judge a candidate by, and gives no vote.
	Blank func() bool
	// NewVoter reports whether a candidate, whose log ends there, may have got its vote by entries that
	// this replica lacks. Nil: never.
	NewVoter func(candidate raft.ServerID, term, index uint64) bool
	// Member reports whether the peer is in the shard's newest configuration.
	Member func(peer raft.ServerID) bool
	// Holds reports whether the replica's log has the entry, or its snapshot
	// ends there.
	Holds func(index, term uint64) bool
	// Snapshot is the index at which the replica's newest snapshot ends; 0 if it has none.
	Snapshot func() uint64
	// Synced is the index up to which the replica's log is synced, which may end
	// behind that while it leads; Settle waits until all of it is, or never will be,
	// or stop is closed.
	Synced func() uint64
	Settle func(stop <-chan struct{}) error
	// Committed is the index up to which Raft has found a majority.
	Committed func() uint64
	// Entry reads an entry of the log.
	Entry func(index uint64, entry *raft.Log) error
	// Zones knows who is in another zone; nil: nobody is.
	Zones Zones
	// Send is called before a snapshot is sent, and returns what is sent in place
	// of data, with the length in args; it may be a Standing.
	Send func(peer raft.ServerID, args *raft.InstallSnapshotRequest, data io.Reader) (io.Reader, error)
	// Traced is told of the entries that a leader has sent, and returns what is called
	// when it gets its answer; nil: nothing.
	Traced func(entries []*raft.Log) (answered func(raft.RPCResponse))
	Log    hclog.Logger
}

// Transport is Raft's network transport with our guards around it.
type Transport struct {
	*raft.NetworkTransport
	o         Options
	modesty   modesty
	contacts  contacts
	campaigns campaigns
	resigned  atomic.Uint64 // the newest term that Resign gave up

	ways
	pulses  pulses        // of those we append to
	links   links         // to those we append to
	appends chan raft.RPC // from those who append to us
	rpcs    chan raft.RPC
	done    chan struct{}
	relay   sync.WaitGroup
	ending  sync.Mutex // held while done is closed, and while something joins relay
	close   func()
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New opens a transport, which is closed by Close.
func New(o Options) *Transport {
	t := &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Logger:  o.Log,
			Stream:  o.Stream,
			MaxPool: mostIdle,
			Timeout: Timeout,
		}),
		o:         o,
		campaigns: campaigns{offers: make(chan offer)},
		appends:   make(chan raft.RPC),
		rpcs:      make(chan raft.RPC),
		done:      make(chan struct{}),
	}
	t.close = sync.OnceFunc(func() {
		t.ending.Lock()
		close(t.done)
		t.ending.Unlock()
		_ = t.NetworkTransport.Close()
		t.CloseStreams()
		t.pulses.close()
		t.relay.Wait()
	})
	t.relay.Go(t.pass)
	t.relay.Go(t.listen)
	return t
}

// SetHeartbeatHandler does nothing: a heartbeat that is handled beside the
// main loop can raise the term under a leader that is about to append, which
// then writes an entry of a term it does not lead (hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.mute(args.Term); err != nil {
		return err
	}
	offered := len(args.Entries)
	size := trim(args, t.rooms.of(id, appendLimit))
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, t.o.Synced()) // Raft counts us before we may be
	t.contacts.acts(args.Term)
	if beats(args) {
		return t.beat(id, target, args, resp)
	}
	sent := time.Now()
	if err := t.exchange(&t.links, id, target, args, resp); err != nil {
		t.rooms.failed(id, size, err)
		t.hold(id, args.Term)
		return err
	}
	t.rooms.noteReply(id, size, time.Since(sent), t.mayTake(id))
	t.noteReply(id, args, resp, sent)
	if resp.Success && len(args.Entries) == offered {
		t.spare(id, args, size)
	}
	return nil
}

// noteReply notes that the peer has answered what was sent then.
func (t *Transport) noteReply(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, sent time.Time) {
	now := time.Now()
	t.distances.measured(id, now.Sub(sent), now)
	t.contacts.noteReply(id)
	if resp.Success && resp.Term == args.Term {
		t.o.Lease.confirm(args.Term, id, sent)
		t.o.Lease.Progress.accepted(id, args, now)
	}
}

// hold keeps a request that failed until it may be tried again.
func (t *Transport) hold(id raft.ServerID, term uint64) {
	t.contacts.hold(id, term, func() bool { return t.o.Term() <= term && t.o.Member(id) }, t.done)
}

// mute is why nothing is sent as the leader of the term, or nil. A leader that
// has resigned has no lease any more, and is not to be followed; Raft steps down
// when nobody answers it.
func (t *Transport) mute(term uint64) error {
	switch {
	case t.o.Silent():
		return errSilent
	case term <= t.resigned.Load():
		return errResigned
	}
	return nil
}

// Resign ends the lease of the term for good and sends nothing more as its
// leader: the office is about to be offered to others.
func (t *Transport) Resign(term uint64) {
	t.o.Lease.End(term)
	for old := t.resigned.Load(); old < term && !t.resigned.CompareAndSwap(old, term); {
		old = t.resigned.Load()
	}
}

// beats reports whether the append is a heartbeat, which Raft sends beside the
// others and paces better.
func beats(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0
}

// trim cuts an append to most bytes, in place, because Raft takes the end of
// the same slice for what was stored; and it commits nothing that the append
// does not vouch for: what a follower has beyond it may be another leader's.
// It returns how many bytes are left, which are more where one entry has more.
func trim(args *raft.AppendEntriesRequest, most int) (size int) {
	for i, e := range args.Entries {
		more := len(e.Data) + len(e.Extensions) + entryOverhead
		if size+more > most && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
		size += more
	}
	covered := args.PrevLogEntry + uint64(len(args.Entries))
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, covered)
	return size
}

// TimeoutNow implements raft.Transport. From here on the target may be elected
// at any moment.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	t.o.Lease.End(t.o.Term())
	return afresh(func() error { return t.NetworkTransport.TimeoutNow(id, target, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.o.Silent() || (t.o.Passive() && t.modesty.holds(time.Now(), 3*t.o.Patience())) {
		return errPassive
	}
	t.contacts.acts(args.Term)
	return afresh(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// modesty is how a node that drains leaves the office to others: for a while.
// Its log may be the only one that can win, and then it must, to hand over.
type modesty struct {
	mu    sync.Mutex // guards the rest
	since time.Time  // the first of these attempts
	last  time.Time
}

// holds reports whether an attempt to become leader is to be dropped. length is for how
// long others come first.
func (m *modesty) holds(now time.Time, length time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.last) > length {
		m.since = now
	}
	m.last = now
	return now.Sub(m.since) < length
}

// end ends the modesty for the attempts to come, until there are none for a while.
func (m *modesty) end(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.since, m.last = time.Time{}, now
}

// Stand has a passive node stand for the office without leaving it to others: they cannot
// win.
func (t *Transport) Stand() { t.modesty.end(time.Now()) }

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.rpcs }

// pass hands on what comes in, one after the other.
func (t *Transport) pass() {
	for {
		select {
		case rpc := <-t.appends:
			t.guard(rpc)
		case rpc := <-t.NetworkTransport.Consumer():
			t.guard(rpc)
		case o := <-t.campaigns.offers:
			t.campaign(o)
		case <-t.done:
			return
		}
	}
}

// guard hands a request on, but for votes that must not be given, snapshots that are
// here already, and appends that cannot be answered.
func (t *Transport) guard(rpc raft.RPC) {
	if t.withhold(rpc) || t.settled(rpc) || !t.sound(rpc) {
		return
	}
	t.note(rpc)
	t.introduce(rpc)
	t.give(t.behindSnapshot(rpc))
}

// sound reports whether the log is synced when an append comes, which may say of
// entries that are there already that they are: those of a leader that is none any
// more. If it never will be, there is no answer.
func (t *Transport) sound(rpc raft.RPC) bool {
	if _, ok := rpc.Command.(*raft.AppendEntriesRequest); !ok {
		return true
	}
	err := t.o.Settle(t.done)
	if err != nil {
		rpc.Respond(nil, err)
	}
	return err == nil
}

// give waits until Raft's main loop has taken the request; false when the
// transport is closed.
func (t *Transport) give(rpc raft.RPC) bool {
	select {
	case t.rpcs <- rpc:
		return true
	case <-t.done:
		return false
	}
}

// header is that of what this node says.
func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.LocalAddr()), Addr: []byte(t.LocalAddr())}
}

// withhold answers a request for a vote with no, within the grace and while
// the replica is blank.
func (t *Transport) withhold(rpc raft.RPC) bool {
	grace := time.Now().Before(t.o.Grace)
	switch req := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		// In a transfer the leader itself gives up our promise.
		if grace = grace && !req.LeadershipTransfer; !grace && !t.o.Blank() {
			return false
		}
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: t.header(), Term: req.Term}, nil)
	case *raft.RequestPreVoteRequest:
		if !grace && !t.o.Blank() {
			return false
		}
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: t.header(), Term: req.Term}, nil)
	default:
		return false
	}
	return true
}

// Close implements raft.WithClose: it ends every connection.
func (t *Transport) Close() error {
	t.close()
	return nil
}
