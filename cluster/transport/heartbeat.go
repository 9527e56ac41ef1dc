package transport

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/goroutine"
)

const (
	// maxHeartbeats limits the heartbeats in flight to one peer.
	maxHeartbeats = maxIdle
	// heartbeatsPerLease is how many heartbeats are started within the minimum lease while none is
	// acknowledged. Contact is reported to Raft at the same rate.
	heartbeatsPerLease = 4
	// A peer's latency is the minimum of its last latencySamples responses, because some may have waited for a
	// retransmission or a new connection.
	latencySamples = 3
)

var errNoResponse = errors.New("the other node did not respond to any heartbeat")

// heartbeats tracks the heartbeats to all peers. They use separate connections, so that they do not queue
// behind entries. A lost TCP segment blocks its connection for one or more round trips, so an unacknowledged
// heartbeat is followed by another on a different connection.
type heartbeats struct {
	links   connPool
	running sync.WaitGroup // incremented under mu, and never after closed is set

	mu     sync.Mutex // guards the rest
	closed bool
	peers  map[raft.ServerID]*peerHeartbeats
}

// peerHeartbeats is the heartbeat state of one peer. It is guarded by heartbeats.mu.
type peerHeartbeats struct {
	term         uint64
	lastResponse time.Time // the last response, or the term's first heartbeat
	inFlight     int       // heartbeats in flight
	// latencies holds the latencies of the last responses, newest last; 0 means no sample.
	latencies [latencySamples]time.Duration
	sampledAt time.Time // when the newest of them arrived
}

// begin registers a heartbeat that is about to be sent. It returns false if too many are in flight or the
// transport is closed.
func (h *heartbeats) begin(peer raft.ServerID, term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peers[peer]
	if p == nil {
		p = &peerHeartbeats{}
		if h.peers == nil {
			h.peers = map[raft.ServerID]*peerHeartbeats{}
		}
		h.peers[peer] = p
	}
	if term > p.term {
		p.term = term
		p.lastResponse = time.Now()
	}
	if h.closed || p.inFlight == maxHeartbeats {
		return false
	}
	p.inFlight++
	h.running.Add(1)
	return true
}

// end unregisters a heartbeat and, if it succeeded, records its latency.
func (h *heartbeats) end(peer raft.ServerID, sent time.Time, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.running.Done()
	p := h.peers[peer]
	p.inFlight--
	if err != nil {
		return
	}
	p.lastResponse = time.Now()
	// One stall delays all heartbeats in flight. If each were a sample, it would look like a slow link.
	if !sent.Before(p.sampledAt) {
		p.sampledAt = p.lastResponse
		copy(p.latencies[:], p.latencies[1:])
		p.latencies[latencySamples-1] = max(p.lastResponse.Sub(sent), 1)
	}
}

// silence returns how long the peer has not responded. begin must have been called for it.
func (h *heartbeats) silence(peer raft.ServerID) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.peers[peer].lastResponse)
}

// close closes the idle connections and waits for all heartbeats in flight. The stream layer must already be
// closed.
func (h *heartbeats) close() {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.links.close()
	h.running.Wait()
}

// HeartbeatLatency returns how long the peer takes to acknowledge a heartbeat. ok is false if there are too few
// samples, or the peer has not responded within maxSilence.
func (t *Transport) HeartbeatLatency(peer raft.ServerID, maxSilence time.Duration) (d time.Duration, ok bool) {
	all := &t.heartbeats
	all.mu.Lock()
	defer all.mu.Unlock()
	p := all.peers[peer]
	if p == nil || p.latencies[0] == 0 || time.Since(p.lastResponse) >= maxSilence {
		return 0, false
	}
	return slices.Min(p.latencies[:]), true
}

// sendHeartbeat sends a heartbeat, and further ones while none is acknowledged. Raft makes a leader step down
// after the minimum lease without contact with a quorum, and that setting cannot be changed at run time. If
// the followers use a longer timeout, sendHeartbeat therefore reports success to Raft for the additional time
// even without a response.
func (t *Transport) sendHeartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	minimum := t.o.Lease.minDuration
	responses := make(chan heartbeatResult, maxHeartbeats+1)
	tick := time.NewTicker(minimum / heartbeatsPerLease)
	defer tick.Stop()
	deadline := time.NewTimer(ExchangeTimeout)
	defer deadline.Stop()
	inFlight := 0
	for sendAnother := true; ; {
		if sendAnother && len(responses) == 0 && inFlight < maxHeartbeats && t.heartbeats.begin(id, args.Term) {
			inFlight++
			go t.exchangeHeartbeat(id, target, *args, responses)
		}
		select {
		case result := <-responses:
			inFlight--
			if result.err == nil || inFlight == 0 {
				*resp = result.resp
				return result.err
			}
			sendAnother = false
		case <-tick.C:
			if err := t.checkMaySend(args.Term); err != nil {
				return err
			}
			if t.heartbeats.silence(id) < LeaseDuration(t.o.HeartbeatTimeout())-minimum {
				return nil
			}
			sendAnother = true
		case <-deadline.C:
			return errNoResponse
		case <-t.done:
			return raft.ErrTransportShutdown
		}
	}
}

// heartbeatResult is the response to one heartbeat, or its error.
type heartbeatResult struct {
	resp raft.AppendEntriesResponse
	err  error
}

// exchangeHeartbeat sends one heartbeat that heartbeats.begin has registered, and delivers its result.
func (t *Transport) exchangeHeartbeat(id raft.ServerID, target raft.ServerAddress, args raft.AppendEntriesRequest, responses chan<- heartbeatResult) {
	goroutine.GrowStack()
	var a heartbeatResult
	sent := time.Now()
	a.err = t.exchange(&t.heartbeats.links, target, &args, &a.resp)
	if a.err == nil {
		t.recordReply(id, &args, &a.resp, sent)
	}
	t.heartbeats.end(id, sent, a.err)
	responses <- a
}
