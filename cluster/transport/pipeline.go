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
	// maxInFlight limits the unacknowledged appends to one follower.
	mostFlying = 64
	// pipelineRate is the assumed bandwidth in bytes per second. The bytes in flight are limited to one round
	// trip's worth, or two full appends if that is more.
	flyingRate = 128 << 20
	// minTransferRate is the rate, in bytes per second, below which an exchange times out.
	slowest = 1 << 20
)

var (
	errPipelineEnded = errors.New("an earlier append failed")
	errNear          = fmt.Errorf("%w: the follower's latency is now too low for pipelining", net.ErrClosed) // wraps net.ErrClosed so that it is logged as routine
)

// pipeline sends appends to a distant follower without waiting for earlier responses. The follower processes
// and acknowledges them in order.
//
// Raft ends a pipeline at the first failed append, and continues with single appends from the follower's
// position. Its own transport then deadlocks if other appends are waiting (hashicorp/raft#612). This one first
// closes the connection and releases blocked senders, and only then reports the failure to Raft.
type pipeline struct {
	t        *Transport
	peer     raft.ServerID
	link     *link
	flying   chan *flight
	answered chan raft.AppendFuture

	broken, closed           chan struct{}
	breakOff, closeAnswering func()

	mu    sync.Mutex
	bytes int           // unacknowledged bytes
	room  chan struct{} // signaled when a response arrives
}

// pendingAppend is an append in flight. It also serves as Raft's future.
type flight struct {
	args *raft.AppendEntriesRequest
	resp *raft.AppendEntriesResponse
	sent time.Time
	size int
	all  int  // unacknowledged bytes when it was sent, including its own
	part bool // a non-final part of a split append; reported only on failure
	err  error
}

// Error implements raft.Future. Raft calls it only after the response has arrived.
func (f *flight) Error() error { return f.err }

// Start implements raft.AppendFuture.
func (f *flight) Start() time.Time { return f.sent }

// Request implements raft.AppendFuture.
func (f *flight) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *flight) Response() *raft.AppendEntriesResponse { return f.resp }

// AppendEntriesPipeline implements raft.Transport. Raft calls it after each successful single append. Only
// distant followers get a pipeline.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	// A new leader's first responses include the follower's disk latency, and a pipeline lasts until something
	// fails. So wait for a few heartbeats, which involve no sync.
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

// startReader starts the goroutine that reads a pipeline's responses. It returns false if the transport is
// closed.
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

// AppendEntries implements raft.AppendPipeline. It splits a large append into parts instead of truncating it,
// because Raft would not send the rest until there are new entries.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.t.contacts.acts(args.Term)
	if p.t.near(p.peer) {
		_, _ = p.wait(math.MaxInt32) // this never fits, so it waits for all responses
		p.breakOff()                 // Raft continues with single appends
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

// send writes an append once it fits into the send window.
func (p *pipeline) send(f *flight) (err error) {
	if f.all, err = p.wait(f.size); err != nil {
		return err
	}
	if err := p.t.mute(f.args.Term); err != nil { // this node may have resigned while waiting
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

// reserve waits until size more bytes fit into the send window, reserves them, and returns the total in
// flight.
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

// outstanding returns the number of unacknowledged bytes.
func (p *pipeline) outstanding() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// exchangeTimeout returns the timeout for sending the given number of bytes and receiving the response.
func patienceFor(bytes int) time.Duration {
	return Timeout + time.Duration(bytes)*time.Second/slowest
}

// readLoop reads responses and passes them to Raft, up to and including the first failure.
func (p *pipeline) read() {
	defer p.breakOff()
	for {
		var f *flight
		select {
		case f = <-p.flying:
		case <-p.broken: // the sender has reported the error to Raft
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

// deliver passes a completed append to Raft. It returns false if the pipeline or transport has been closed.
func (p *pipeline) deliver(f *flight) bool {
	select {
	case p.answered <- f:
		return true
	case <-p.closed:
	case <-p.t.done:
	}
	return false
}

// awaitReply reads the response to an append, and reports whether the follower accepted it.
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
