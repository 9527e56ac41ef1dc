package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Progress tracks how much of the leader's log each follower has acknowledged. The zero value is ready to use,
// and it is safe for concurrent use.
type Progress struct {
	mu      sync.Mutex // guards the rest
	term    uint64
	since   time.Time // when the first follower responded in the term
	peers   map[raft.ServerID]followerProgress
	changed chan struct{} // closed when a follower advances; nil if nobody is waiting
}

// followerProgress is the last entry that a follower has synced, and the time of its last response.
type followerProgress struct {
	index uint64
	at    time.Time
}

// recordAccepted records that a follower has accepted an append, which means that it has synced all entries up
// to its end. A heartbeat shows only that the follower is alive.
func (p *Progress) recordAccepted(peer raft.ServerID, a *raft.AppendEntriesRequest, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Term < p.term {
		return
	}
	if a.Term > p.term {
		p.term = a.Term
		p.since = now
		p.peers = map[raft.ServerID]followerProgress{}
	}
	f := p.peers[peer]
	lastIndex := a.PrevLogEntry + uint64(len(a.Entries))
	if lastIndex > f.index && p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
	p.peers[peer] = followerProgress{max(f.index, lastIndex), now}
}

// Changed returns a channel that is closed when any follower next advances.
func (p *Progress) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

// AnyAcknowledged reports whether any of the followers has acknowledged all entries up to index in the term.
func (p *Progress) AnyAcknowledged(term, index uint64, followers []raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range followers {
		if p.term == term && p.peers[id].index >= index {
			return true
		}
	}
	return false
}

// AnyKeepingUp reports whether any of the followers is keeping up: it has responded within timeout and is at most
// maxLag entries behind index. At the start of a term, when that is not known yet, it assumes so.
func (p *Progress) AnyKeepingUp(term, index uint64, followers []raft.ServerID, now time.Time, timeout time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(followers) > 0 && (p.term != term || now.Sub(p.since) < timeout) {
		return true
	}
	for _, id := range followers {
		if f := p.peers[id]; now.Sub(f.at) < timeout && f.index+maxLag >= index {
			return true
		}
	}
	return false
}

// maxLag is how many entries a follower may be behind and still count as keeping up.
const maxLag = 1024
