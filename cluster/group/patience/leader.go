package patience

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Lease is the leader's, as transport.Lease. Its methods may be called from any goroutine.
type Lease interface {
	// Lengthen has the follower's answers to what is sent from now on in the term count
	// for the patience to which it has agreed by that request.
	Lengthen(term uint64, peer raft.ServerID, patience time.Duration, request uint64)
	// Shorten has no answer count for more patience any longer.
	Shorten(patience time.Duration)
	// Agreed is the request that was given to Lengthen last in the term; 0 where none was,
	// or where the follower has got its vote since.
	Agreed(term uint64, peer raft.ServerID) (request uint64)
}

// Call asks another replica of the shard.
type Call func(ctx context.Context, peer string, request []byte) ([]byte, error)

// Leader asks the followers of a shard for patience. Its methods are safe for concurrent
// use.
type Leader struct {
	lease   Lease
	call    Call
	timeout time.Duration // of one question

	mu     sync.Mutex // guards the rest, and the order of what the lease is told
	now    request
	asking map[raft.ServerID]bool
}

// NewLeader makes a leader that has asked for nothing.
func NewLeader(lease Lease, call Call, timeout time.Duration) *Leader {
	return &Leader{lease: lease, call: call, timeout: timeout, asking: map[raft.ServerID]bool{}}
}

// Want says how much patience the leader of the term needs from now on. It reports
// whether that is new.
func (l *Leader) Want(term uint64, length time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term == l.now.term && length == l.now.length {
		return false
	}
	if term != l.now.term {
		l.now = request{term: term}
	}
	// Nobody hears that less is needed before the lease counts on no more.
	l.lease.Shorten(length)
	l.now.number++
	l.now.length = length
	return true
}

// Wanted is what Want has said in the term; ok is false where it has not.
func (l *Leader) Wanted(term uint64) (length time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now.length, term == l.now.term && l.now.number > 0
}

// Request asks a follower that has not agreed yet, unless it is being asked.
func (l *Leader) Request(ctx context.Context, peer raft.ServerID) {
	r, ok := l.begin(peer)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	_, err := l.call(ctx, string(peer), r.encode())
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.asking, peer)
	// What was agreed to is of no worth where less was wanted since.
	if err == nil && r == l.now {
		l.lease.Lengthen(r.term, peer, r.length, r.number)
	}
}

func (l *Leader) begin(peer raft.ServerID) (request, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asking[peer] || l.lease.Agreed(l.now.term, peer) == l.now.number {
		return request{}, false
	}
	l.asking[peer] = true
	return l.now, true
}
