package transport

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// minPipelineRTT is the round-trip time from which appends are pipelined. Below it, one at a time is
	// faster, because the entries that arrive meanwhile share the next append and its sync.
	minPipelineRTT = 2 * time.Millisecond
	// rttWindow is the length of a measurement window. A sample counts in its own window and the next.
	rttWindow = 5 * time.Second
)

// rttTracker holds the minimum recent round-trip time to each peer. The minimum reflects the network rather
// than the peer's disk.
type rttTracker struct {
	mu    sync.Mutex // guards peers
	peers map[raft.ServerID]*peerRTT
}

// peerRTT holds the minimum round-trip time in the current window and in the previous one.
type peerRTT struct {
	since             time.Time
	current, previous time.Duration
}

// record adds a round trip that ended at now.
func (t *rttTracker) record(peer raft.ServerID, latency time.Duration, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rtt := t.peers[peer]
	switch {
	case rtt == nil:
		if t.peers == nil {
			t.peers = map[raft.ServerID]*peerRTT{}
		}
		t.peers[peer] = &peerRTT{since: now, current: latency, previous: latency}
	case now.Sub(rtt.since) > rttWindow:
		rtt.since = now
		rtt.previous = rtt.current
		rtt.current = latency
	default:
		rtt.current = min(rtt.current, latency)
	}
}

// minRTT returns the minimum recent round-trip time to the peer, or 0 if there is no sample.
func (t *rttTracker) minRTT(peer raft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rtt := t.peers[peer]; rtt != nil {
		return min(rtt.current, rtt.previous)
	}
	return 0
}

// latencyTooLowToPipeline reports whether a follower's round-trip time has fallen below half of minPipelineRTT.
func (t *Transport) latencyTooLowToPipeline(peer raft.ServerID) bool {
	d := t.rtts.minRTT(peer)
	return d > 0 && d < minPipelineRTT/2
}

// RoundTrip returns the minimum time for a majority of the voters to respond to this node, excluding disk
// latency. It returns 0 if that is unknown.
func (t *Transport) RoundTrip(voters []raft.ServerID) time.Duration {
	var rtts []time.Duration
	for _, v := range voters {
		if v == t.o.Lease.self {
			continue
		}
		if d := t.rtts.minRTT(v); d > 0 {
			rtts = append(rtts, d)
		}
	}
	slices.Sort(rtts)
	if needed := len(voters) / 2; needed > 0 && len(rtts) >= needed { // this node completes the majority
		return rtts[needed-1]
	}
	return 0
}
