package transport

import (
	"errors"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxRemoteDelay is how much longer than the round trip a follower in another zone may take to respond.
	// Beyond that, more data would only queue at a slow link, delay every later entry, and eventually time out
	// and be resent.
	maxRemoteDelay = 500 * time.Millisecond
	// maxLocalDelay is the same limit for other followers. Their delays usually come from a busy disk, which
	// may take a second each for this append and the previous one. Smaller appends would mean more syncs, and
	// the follower would never catch up.
	maxLocalDelay = 2 * time.Second
	// minWindow is the smallest send window, in bytes.
	minWindow = 64 << 10
)

// sendWindows limits the unacknowledged bytes to followers behind slow links.
type sendWindows struct {
	mu    sync.Mutex // guards peers
	peers map[raft.ServerID]int
}

// size returns the follower's send window, but at most most. An unrestricted follower gets most.
func (r *sendWindows) size(peer raft.ServerID, most int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if room, ok := r.peers[peer]; ok {
		return min(room, most)
	}
	return most
}

// recordReply adjusts the window after a response for which bytes were in flight. It shrinks the window if the
// response took longer than limit, and otherwise grows it.
func (r *sendWindows) recordReply(peer raft.ServerID, bytes int, took, limit time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	room, narrow := r.peers[peer]
	switch {
	case took > limit && bytes <= minWindow: // too little data to be the cause of the delay
	case took > limit:
		r.shrinkLocked(peer, int(float64(bytes)*limit.Seconds()/took.Seconds()))
	case narrow && bytes > room/2:
		if room += bytes / 8; room > 2*appendLimit {
			delete(r.peers, peer)
			return
		}
		r.peers[peer] = room
	}
}

// responseLimit returns how long the follower may take to respond before its send window shrinks.
func (t *Transport) responseLimit(peer raft.ServerID) time.Duration {
	if t.zoneOf(string(peer)) == "" {
		return t.rtts.minRTT(peer) + maxLocalDelay
	}
	return t.rtts.minRTT(peer) + maxRemoteDelay
}

// recordFailure shrinks the window if a large append has timed out.
func (r *sendWindows) recordFailure(peer raft.ServerID, bytes int, err error) {
	if !errors.Is(err, os.ErrDeadlineExceeded) || bytes <= minWindow {
		return // the follower is down or stalled; the link may be fine
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shrinkLocked(peer, bytes/8)
}

// shrinkLocked sets the follower's window to room, but at least minWindow.
func (r *sendWindows) shrinkLocked(peer raft.ServerID, room int) {
	if r.peers == nil {
		r.peers = map[raft.ServerID]int{}
	}
	r.peers[peer] = max(room, minWindow)
}
