package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// delayPollInterval is how often a delayed append checks whether it is still needed.
const delayPollInterval = 250 * time.Millisecond

// contacts delays the failure of appends and snapshots to an unresponsive peer. Raft doubles its backoff after
// each failure, up to ten seconds, and heartbeats do not reset it, so a follower that came back would sustain
// the leader but receive no entries. A repeated failure is therefore returned only once the peer has
// acknowledged a heartbeat.
type contacts struct {
	newestTerm atomic.Uint64 // the newest term in which this node was leader or candidate

	mu           sync.Mutex                      // guards unresponsive
	unresponsive map[raft.ServerID]chan struct{} // peers whose last append failed; closed when they respond
}

// recordTerm records that this node is acting as leader or candidate in term.
func (c *contacts) recordTerm(term uint64) {
	for {
		old := c.newestTerm.Load()
		if term <= old || c.newestTerm.CompareAndSwap(old, term) {
			return
		}
	}
}

// recordReply records that the peer has responded, which releases its delayed requests.
func (c *contacts) recordReply(peer raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if waitCh := c.unresponsive[peer]; waitCh != nil {
		close(waitCh)
		delete(c.unresponsive, peer)
	}
}

// recordFailure records a failed append. repeated is true if the previous one failed too. responded is closed when
// the peer responds.
func (c *contacts) recordFailure(peer raft.ServerID) (responded <-chan struct{}, repeated bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	waitCh, repeated := c.unresponsive[peer]
	if repeated {
		return waitCh, true
	}
	if c.unresponsive == nil {
		c.unresponsive = map[raft.ServerID]chan struct{}{}
	}
	c.unresponsive[peer] = make(chan struct{})
	return c.unresponsive[peer], false
}

// delayFailure records a failed append. After a repeated failure it blocks until the peer responds, needed
// returns false, this node acts in a later term, or done is closed.
func (c *contacts) delayFailure(peer raft.ServerID, term uint64, needed func() bool, done <-chan struct{}) {
	responded, repeated := c.recordFailure(peer)
	if !repeated {
		return
	}
	tick := time.NewTicker(delayPollInterval)
	defer tick.Stop()
	for c.newestTerm.Load() <= term && needed() {
		select {
		case <-responded:
			return
		case <-done:
			return
		case <-tick.C:
		}
	}
}
