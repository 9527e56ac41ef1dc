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

// size returns the follower's send window, but at most maxWindow. An unrestricted follower gets maxWindow.
func (w *sendWindows) size(peer raft.ServerID, maxWindow int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if window, ok := w.peers[peer]; ok {
		return min(window, maxWindow)
	}
	return maxWindow
}

// recordReply adjusts the window after a response for which bytes were in flight. It shrinks the window if the
// response took longer than limit, and otherwise grows it.
func (w *sendWindows) recordReply(peer raft.ServerID, bytes int, latency, limit time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	window, limited := w.peers[peer]
	if latency > limit && bytes <= minWindow { // too little data to be the cause of the delay
		return
	}
	switch {
	case latency > limit:
		w.shrinkLocked(peer, int(float64(bytes)*limit.Seconds()/latency.Seconds()))
	case limited && bytes > window/2:
		window += bytes / 8
		if window > 2*appendLimit {
			delete(w.peers, peer)
			return
		}
		w.peers[peer] = window
	}
}

// responseLimit returns how long the follower may take to respond before its send window shrinks.
func (t *Transport) responseLimit(peer raft.ServerID) time.Duration {
	if t.remoteZoneOf(string(peer)) == "" {
		return t.rtts.minRTT(peer) + maxLocalDelay
	}
	return t.rtts.minRTT(peer) + maxRemoteDelay
}

// recordFailure shrinks the window if a large append has timed out.
func (w *sendWindows) recordFailure(peer raft.ServerID, bytes int, err error) {
	if !errors.Is(err, os.ErrDeadlineExceeded) || bytes <= minWindow {
		return // the follower is down or stalled; the link may be fine
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shrinkLocked(peer, bytes/8)
}

// shrinkLocked sets the follower's window to window, but at least minWindow.
func (w *sendWindows) shrinkLocked(peer raft.ServerID, window int) {
	if w.peers == nil {
		w.peers = map[raft.ServerID]int{}
	}
	w.peers[peer] = max(window, minWindow)
}
