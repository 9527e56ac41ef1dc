package transport

import (
	"errors"
	"math"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/errutil"
)

const (
	// maxInFlight limits the unacknowledged appends to one follower.
	maxInFlight = 64
	// pipelineRate is the assumed bandwidth in bytes per second. The bytes in flight are limited to one round
	// trip's worth, or two full appends if that is more.
	pipelineRate = 128 << 20
	// minTransferRate is the rate, in bytes per second, below which an exchange times out.
	minTransferRate = 1 << 20
)

var (
	errPipelineEnded = errors.New("an earlier attempt to replicate log entries failed")
	errLowLatency    = errutil.Mark(errors.New("pipelined replication is no longer needed because the latency to the follower is now low"), net.ErrClosed) // wraps net.ErrClosed so that it is logged as routine
)

// pipeline sends appends to a distant follower without waiting for earlier responses. The follower processes
// and acknowledges them in order.
//
// Raft ends a pipeline at the first failed append, and continues with single appends from the follower's
// position. Its own transport then deadlocks if other appends are waiting (hashicorp/raft#612). This one first
// closes the connection and releases blocked senders, and only then reports the failure to Raft.
type pipeline struct {
	t         *Transport
	peer      raft.ServerID
	link      *appendConn
	inFlight  chan *pendingAppend
	responses chan raft.AppendFuture

	broken, closed        chan struct{}
	abort, closeResponses func()

	mu    sync.Mutex
	bytes int           // unacknowledged bytes
	acked chan struct{} // signaled when a response arrives
}

// pendingAppend is an append in flight. It also serves as Raft's future.
type pendingAppend struct {
	args          *raft.AppendEntriesRequest
	resp          *raft.AppendEntriesResponse
	sentAt        time.Time
	size          int
	inFlightBytes int  // unacknowledged bytes when it was sent, including its own
	partial       bool // a non-final part of a split append; reported only on failure
	err           error
}

// Error implements raft.Future. Raft calls it only after the response has arrived.
func (p *pendingAppend) Error() error { return p.err }

// Start implements raft.AppendFuture.
func (p *pendingAppend) Start() time.Time { return p.sentAt }

// Request implements raft.AppendFuture.
func (p *pendingAppend) Request() *raft.AppendEntriesRequest { return p.args }

// Response implements raft.AppendFuture.
func (p *pendingAppend) Response() *raft.AppendEntriesResponse { return p.resp }

// AppendEntriesPipeline implements raft.Transport. Raft calls it after each successful single append. Only
// distant followers get a pipeline.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	// A new leader's first responses include the follower's disk latency, and a pipeline lasts until something
	// fails. So wait for a few heartbeats, which involve no sync.
	if d, known := t.HeartbeatLatency(id, t.o.HeartbeatTimeout()); !known || min(d, t.rtts.minRTT(id)) < minPipelineRTT {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	conn, err := t.o.Stream.DialAppends(target, ExchangeTimeout)
	if err != nil {
		return nil, err
	}
	p := &pipeline{
		t: t, peer: id, link: t.newAppendConn(conn, target),
		inFlight: make(chan *pendingAppend, maxInFlight), responses: make(chan raft.AppendFuture),
		broken: make(chan struct{}), closed: make(chan struct{}), acked: make(chan struct{}, 1),
	}
	p.abort = sync.OnceFunc(func() {
		close(p.broken)
		_ = conn.Close()
	})
	p.closeResponses = sync.OnceFunc(func() { close(p.closed) })
	if !t.startReader(p) {
		_ = p.Close()
		return nil, raft.ErrTransportShutdown
	}
	return p, nil
}

// startReader starts the goroutine that reads a pipeline's responses. It returns false if the transport is
// closed.
func (t *Transport) startReader(p *pipeline) bool {
	t.closeMu.Lock()
	defer t.closeMu.Unlock()
	select {
	case <-t.done:
		return false
	default:
	}
	t.running.Go(p.readLoop)
	return true
}

// AppendEntries implements raft.AppendPipeline. It splits a large append into parts instead of truncating it,
// because Raft would not send the rest until there are new entries.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.t.contacts.recordTerm(args.Term)
	if p.t.latencyTooLowToPipeline(p.peer) {
		_, _ = p.reserve(math.MaxInt32) // this never fits, so it waits for all responses
		p.abort()                       // Raft continues with single appends
		return nil, errLowLatency
	}
	synced := p.t.o.SyncedIndex()
	for {
		part := *args
		f := &pendingAppend{args: &part, resp: resp}
		f.size = truncateAppend(&part, p.t.windows.size(p.peer, 2*appendLimit)/2)
		part.LeaderCommitIndex = min(part.LeaderCommitIndex, synced)
		rest := args.Entries[len(part.Entries):]
		f.partial = len(rest) > 0
		if err := p.send(f); err != nil {
			p.abort()
			return nil, err
		}
		if !f.partial {
			return f, nil
		}
		last := part.Entries[len(part.Entries)-1]
		next := *args
		next.PrevLogEntry = last.Index
		next.PrevLogTerm = last.Term
		next.Entries = rest
		args = &next
	}
}

// send writes an append once it fits into the send window.
func (p *pipeline) send(f *pendingAppend) (err error) {
	f.inFlightBytes, err = p.reserve(f.size)
	if err != nil {
		return err
	}
	if err := p.t.checkMaySend(f.args.Term); err != nil { // this node may have resigned while waiting
		return err
	}
	f.sentAt = time.Now()
	select {
	case p.inFlight <- f:
	case <-p.broken:
		return errPipelineEnded
	case <-p.t.done:
		return raft.ErrTransportShutdown
	}
	_ = p.link.SetWriteDeadline(f.sentAt.Add(exchangeTimeout(p.outstanding())))
	return p.link.send(f.args)
}

// reserve waits until size more bytes fit into the send window, reserves them, and returns the total in
// flight.
func (p *pipeline) reserve(size int) (inFlightBytes int, err error) {
	for {
		maxWindow := p.t.windows.size(p.peer, max(2*appendLimit, int(p.t.rtts.minRTT(p.peer).Seconds()*pipelineRate)))
		p.mu.Lock()
		fits := p.bytes == 0 || p.bytes+size <= maxWindow
		if fits {
			p.bytes += size
			inFlightBytes = p.bytes
		}
		p.mu.Unlock()
		if fits {
			return inFlightBytes, nil
		}
		select {
		case <-p.acked:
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
func exchangeTimeout(bytes int) time.Duration {
	return ExchangeTimeout + time.Duration(bytes)*time.Second/minTransferRate
}

// readLoop reads responses and passes them to Raft, up to and including the first failure.
func (p *pipeline) readLoop() {
	defer p.abort()
	for {
		var f *pendingAppend
		select {
		case f = <-p.inFlight:
		case <-p.broken: // the sender has reported the error to Raft
			return
		case <-p.t.done:
			return
		}
		ok := p.awaitReply(f)
		if !ok {
			p.abort()
		}
		if !ok || !f.partial {
			if !p.deliver(f) || !ok {
				return
			}
		}
	}
}

// deliver passes a completed append to Raft. It returns false if the pipeline or transport has been closed.
func (p *pipeline) deliver(f *pendingAppend) bool {
	select {
	case p.responses <- f:
		return true
	case <-p.closed:
	case <-p.t.done:
	}
	return false
}

// awaitReply reads the response to an append, and reports whether the follower accepted it.
func (p *pipeline) awaitReply(f *pendingAppend) bool {
	_ = p.link.SetReadDeadline(time.Now().Add(exchangeTimeout(p.outstanding())))
	frame, err := readFrame(p.link)
	var resp raft.AppendEntriesResponse
	if err == nil {
		var remoteErr error
		remoteErr, err = decodeResponse(frame, &resp)
		err = errors.Join(err, remoteErr)
	}
	p.mu.Lock()
	p.bytes -= f.size
	p.mu.Unlock()
	select {
	case p.acked <- struct{}{}:
	default:
	}
	if err != nil {
		p.t.windows.recordFailure(p.peer, f.inFlightBytes, err)
		f.err = err
		resp = raft.AppendEntriesResponse{}
	}
	*f.resp = resp
	if !resp.Success || resp.Term != f.args.Term {
		return false
	}
	p.t.windows.recordReply(p.peer, f.inFlightBytes, time.Since(f.sentAt), p.t.responseLimit(p.peer))
	p.t.recordReply(p.peer, f.args, &resp, f.sentAt)
	return true
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.closeResponses()
	p.abort()
	return nil
}
