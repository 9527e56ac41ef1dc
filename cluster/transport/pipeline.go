package transport

import (
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// mostFlying is how many appends to a follower wait for their answers at most.
	mostFlying = 64
	// flyingRate is for how many bytes a second there is room on the way: so many of
	// them wait for answers as fit into a round trip, and at least two appends.
	flyingRate = 128 << 20
	// slowest is the rate, bytes a second, at which a follower must take what is sent.
	slowest = 1 << 20
)

var (
	errPipelineEnded = errors.New("an earlier append failed")
	errNear          = fmt.Errorf("%w: the follower's latency is now too low for pipelining", net.ErrClosed) // nothing to be told
)

// pipeline is how a leader appends to a follower that is far away: the next append goes
// out while the answers to those before it are on their way back. The follower takes them
// one after the other, and answers in that order.
//
// Raft ends a pipeline with the first append that fails, and goes on with single ones from
// where the follower is. Its own transport stands still there for ever when others wait
// behind that one (hashicorp/raft#612). Here the failure ends the connection first, and
// whoever waits to send, and is told to Raft then.
type pipeline struct {
	t        *Transport
	peer     raft.ServerID
	link     *link
	flying   chan *flight
	answered chan raft.AppendFuture

	broken, closed           chan struct{}
	breakOff, closeAnswering func()

	mu    sync.Mutex
	bytes int           // that wait for answers
	room  chan struct{} // holds one when an answer has come
}

// flight is an append on its way, and Raft's future of it.
type flight struct {
	args *raft.AppendEntriesRequest
	resp *raft.AppendEntriesResponse
	sent time.Time
	size int
	all  int  // bytes that waited for answers then, with these
	part bool // of a longer one, whose last part is told
	err  error
}

// Error implements raft.Future. Raft asks when the answer has come.
func (f *flight) Error() error { return f.err }

// Start implements raft.AppendFuture.
func (f *flight) Start() time.Time { return f.sent }

// Request implements raft.AppendFuture.
func (f *flight) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *flight) Response() *raft.AppendEntriesResponse { return f.resp }

// AppendEntriesPipeline implements raft.Transport. Raft asks after each single append that
// has succeeded.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	// The first answers of a leader have waited for the follower's disk, and a pipeline stays for
	// as long as nothing fails. So some heartbeats, which have nothing to sync, are awaited.
	if d, known := t.Distance(id, t.o.Patience()); !known || min(d, t.distances.to(id)) < far || !t.o.Framed() {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	conn, err := t.o.Stream.DialAppends(target, Timeout)
	if err != nil {
		return nil, err
	}
	p := &pipeline{
		t: t, peer: id, link: t.newLink(conn, target),
		flying: make(chan *flight, mostFlying), answered: make(chan raft.AppendFuture),
		broken: make(chan struct{}), closed: make(chan struct{}), room: make(chan struct{}, 1),
	}
	p.breakOff = sync.OnceFunc(func() {
		close(p.broken)
		_ = conn.Close()
	})
	p.closeAnswering = sync.OnceFunc(func() { close(p.closed) })
	if !t.keeps(p) {
		_ = p.Close()
		return nil, raft.ErrTransportShutdown
	}
	return p, nil
}

// keeps has the answers of a pipeline read until that or the transport is closed; false
// where the transport is closed already.
func (t *Transport) keeps(p *pipeline) bool {
	t.ending.Lock()
	defer t.ending.Unlock()
	select {
	case <-t.done:
		return false
	default:
	}
	t.relay.Go(p.read)
	return true
}

// AppendEntries implements raft.AppendPipeline. A long append goes in parts, for Raft
// sends nothing more before there is something new.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.t.contacts.acts(args.Term)
	if p.t.near(p.peer) {
		_, _ = p.wait(math.MaxInt32) // for all answers: there is never room for so much
		p.breakOff()                 // Raft goes on with single appends
		return nil, errNear
	}
	synced := p.t.o.Synced()
	for {
		one := *args
		f := &flight{args: &one, resp: resp}
		f.size = trim(&one, p.t.rooms.of(p.peer, 2*appendLimit)/2)
		one.LeaderCommitIndex = min(one.LeaderCommitIndex, synced)
		rest := args.Entries[len(one.Entries):]
		f.part = len(rest) > 0
		if err := p.send(f); err != nil {
			p.breakOff()
			return nil, err
		}
		if !f.part {
			return f, nil
		}
		last := one.Entries[len(one.Entries)-1]
		next := *args
		next.PrevLogEntry, next.PrevLogTerm, next.Entries = last.Index, last.Term, rest
		args = &next
	}
}

// send sends an append when there is room for it on the way.
func (p *pipeline) send(f *flight) (err error) {
	if f.all, err = p.wait(f.size); err != nil {
		return err
	}
	if err := p.t.mute(f.args.Term); err != nil { // it may have resigned meanwhile
		return err
	}
	f.sent = time.Now()
	select {
	case p.flying <- f:
	case <-p.broken:
		return errPipelineEnded
	case <-p.t.done:
		return raft.ErrTransportShutdown
	}
	_ = p.link.SetWriteDeadline(f.sent.Add(patienceFor(p.outstanding())))
	return p.link.send(f.args)
}

// wait waits until so many bytes more may be on their way, and returns how many are then.
func (p *pipeline) wait(size int) (all int, err error) {
	for {
		most := p.t.rooms.of(p.peer, max(2*appendLimit, int(p.t.distances.to(p.peer).Seconds()*flyingRate)))
		p.mu.Lock()
		free := p.bytes == 0 || p.bytes+size <= most
		if free {
			p.bytes += size
			all = p.bytes
		}
		p.mu.Unlock()
		if free {
			return all, nil
		}
		select {
		case <-p.room:
		case <-p.broken:
			return 0, errPipelineEnded
		case <-p.t.done:
			return 0, raft.ErrTransportShutdown
		}
	}
}

// outstanding is how many bytes wait for answers.
func (p *pipeline) outstanding() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// patienceFor is how long the exchange of so many bytes may take.
func patienceFor(bytes int) time.Duration {
	return Timeout + time.Duration(bytes)*time.Second/slowest
}

// read reads the answers, and tells Raft of them, until the first that is no success.
func (p *pipeline) read() {
	defer p.breakOff()
	for {
		var f *flight
		select {
		case f = <-p.flying:
		case <-p.broken: // who sends has told Raft
			return
		case <-p.t.done:
			return
		}
		ok := p.awaitReply(f)
		if !ok {
			p.breakOff()
		}
		if !ok || !f.part {
			if !p.deliver(f) || !ok {
				return
			}
		}
	}
}

// deliver gives Raft an answer, and reports whether it wants more.
func (p *pipeline) deliver(f *flight) bool {
	select {
	case p.answered <- f:
		return true
	case <-p.closed:
	case <-p.t.done:
	}
	return false
}

// awaitReply waits for the answer to an append, and reports whether the follower has taken it.
func (p *pipeline) awaitReply(f *flight) bool {
	_ = p.link.SetReadDeadline(time.Now().Add(patienceFor(p.outstanding())))
	frame, err := readFrame(p.link)
	var resp raft.AppendEntriesResponse
	if err == nil {
		var said error
		said, err = answerOf(frame, &resp)
		err = errors.Join(err, said)
	}
	p.mu.Lock()
	p.bytes -= f.size
	p.mu.Unlock()
	select {
	case p.room <- struct{}{}:
	default:
	}
	if err != nil {
		p.t.rooms.failed(p.peer, f.all, err)
		f.err, resp = err, raft.AppendEntriesResponse{}
	}
	if *f.resp = resp; !resp.Success || resp.Term != f.args.Term {
		return false
	}
	p.t.rooms.noteReply(p.peer, f.all, time.Since(f.sent), p.t.mayTake(p.peer))
	p.t.noteReply(p.peer, f.args, &resp, f.sent)
	return true
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answered }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.closeAnswering()
	p.breakOff()
	return nil
}
