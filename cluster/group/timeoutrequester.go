package group

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// adjustableLease is the leader's lease, implemented by transport.Lease. It must be safe for concurrent use.
type adjustableLease interface {
	// Lengthen records that the follower has agreed to a timeout in the numbered request. Its responses to
	// anything sent from now on in the term count for that timeout.
	Lengthen(term uint64, peer raft.ServerID, heartbeatTimeout time.Duration, request uint64)
	// Shorten caps the timeout for which any response counts.
	Shorten(heartbeatTimeout time.Duration)
	// Agreed returns the request number last passed to Lengthen for the follower in the term. It returns 0 if
	// there is none, or if the follower has become a voter since.
	Agreed(term uint64, peer raft.ServerID) (request uint64)
}

// peerCallFunc sends a request to another replica of the shard.
type peerCallFunc func(ctx context.Context, peer string, request []byte) ([]byte, error)

// timeoutRequester requests heartbeat timeouts from a shard's followers. It is safe for concurrent use.
type timeoutRequester struct {
	lease       adjustableLease
	call        peerCallFunc
	callTimeout time.Duration // limits one request

	mu       sync.Mutex // guards the rest, and orders the updates of the lease
	current  timeoutRequest
	inFlight map[raft.ServerID]bool
}

// newTimeoutRequester returns a timeoutRequester that has not requested anything yet.
func newTimeoutRequester(lease adjustableLease, call peerCallFunc, timeout time.Duration) *timeoutRequester {
	return &timeoutRequester{lease: lease, call: call, callTimeout: timeout, inFlight: map[raft.ServerID]bool{}}
}

// SetWanted sets the timeout that the leader of the term needs from now on, and reports whether it has changed.
func (l *timeoutRequester) SetWanted(term uint64, timeout time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term == l.current.term && timeout == l.current.timeout {
		return false
	}
	if term != l.current.term {
		l.current = timeoutRequest{term: term}
	}
	// Shorten the lease before any follower learns of the shorter timeout.
	l.lease.Shorten(timeout)
	l.current.number++
	l.current.timeout = timeout
	return true
}

// Wanted returns the timeout set by SetWanted; ok is false if none was set in the term.
func (l *timeoutRequester) Wanted(term uint64) (timeout time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current.timeout, term == l.current.term && l.current.number > 0
}

// Request sends the wanted timeout to a follower, unless it has already agreed or a request is in flight. If
// the follower agrees, the lease is lengthened.
func (l *timeoutRequester) Request(ctx context.Context, peer raft.ServerID) {
	r, ok := l.beginRequest(peer)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.callTimeout)
	defer cancel()
	_, err := l.call(ctx, string(peer), r.encode())
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.inFlight, peer)
	// The agreement is void if the wanted timeout has changed since.
	if err == nil && r == l.current {
		l.lease.Lengthen(r.term, peer, r.timeout, r.number)
	}
}

// beginRequest marks a request to the peer as in flight and returns it. It returns false if none should be
// sent.
func (l *timeoutRequester) beginRequest(peer raft.ServerID) (timeoutRequest, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inFlight[peer] || l.lease.Agreed(l.current.term, peer) == l.current.number {
		return timeoutRequest{}, false
	}
	l.inFlight[peer] = true
	return l.current, true
}
