package transport

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Lease tracks how long no later leader can deliver mail (PROTOCOL 25). A follower that acknowledged an append
// sent at time t upholds that for 80% of its heartbeat timeout from t, and somewhat longer to allow for clock
// drift. The lease counts from the send time on the monotonic clock, so a response that was buffered while the
// process was paused renews nothing. It is safe for concurrent use.
type Lease struct {
	minDuration time.Duration // the lease duration that every follower grants
	self        raft.ServerID

	mu        sync.Mutex // guards the rest
	term      uint64
	peers     map[raft.ServerID]followerLease // for the current term
	endedTerm uint64                          // the newest term whose lease was given up
	// configurations lists the voters of every configuration under which a leader could be elected. There are
	// two during a change.
	configurations [][]raft.ServerID

	// Progress tracks the followers' replication progress.
	Progress Progress
}

// LeaseDuration returns the lease duration granted by a follower with the given heartbeat timeout: 80% of it, to
// allow for clock drift.
func LeaseDuration(timeout time.Duration) time.Duration { return timeout * 4 / 5 }

// followerLease is one follower's contribution to the lease in a term.
type followerLease struct {
	sentAt        time.Time     // the send time of the acknowledged append that counts longest
	validFor      time.Duration // how long that append counts after sent
	agreedTimeout time.Duration // the timeout that it has agreed to, or less; 0 if none
	request       uint64        // the number of the request that it agreed to; 0 if none
	agreedAt      time.Time     // when it agreed; earlier appends count only for the minimum
}

// NewLease returns a lease, which cannot be valid until SetVoters is called. minimum is the duration that every
// follower grants.
func NewLease(minimum time.Duration, self raft.ServerID) *Lease {
	return &Lease{minDuration: minimum, self: self, peers: map[raft.ServerID]followerLease{}}
}

// SetVoters sets the voters, including this replica, of each configuration under which a leader could be
// elected. These are the current one and, from before a change is proposed until its outcome is known, the
// next one. The lease needs a majority of each. A new voter may have been rebuilt, so its earlier timeout
// agreement is discarded.
func (l *Lease) SetVoters(configurations ...[]raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := slices.Concat(l.configurations...)
	for id, p := range l.peers {
		if !slices.Contains(before, id) {
			p.validFor = min(p.validFor, l.minDuration)
			p.agreedTimeout = 0
			p.request = 0
			l.peers[id] = p
		}
	}
	l.configurations = configurations
}

// confirm records that the peer has acknowledged an append that was sent at the given time.
func (l *Lease) confirm(term uint64, peer raft.ServerID, sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.advanceTermLocked(term) {
		return
	}
	p := l.peers[peer]
	validFor := l.minDuration
	if p.agreedTimeout != 0 && !sent.Before(p.agreedAt) {
		validFor = l.durationFor(p.agreedTimeout)
	}
	if sent.Add(validFor).After(p.sentAt.Add(p.validFor)) {
		p.sentAt = sent
		p.validFor = validFor
	}
	l.peers[peer] = p
}

// advanceTermLocked resets the followers if term is new, and reports whether term is the current one.
func (l *Lease) advanceTermLocked(term uint64) bool {
	if term > l.term {
		l.term = term
		clear(l.peers)
	}
	return term == l.term
}

// durationFor returns the lease duration for a heartbeat timeout, but at least the minimum.
func (l *Lease) durationFor(timeout time.Duration) time.Duration {
	return max(LeaseDuration(timeout), l.minDuration)
}

// Lengthen records that the peer has agreed to a heartbeat timeout in the numbered request. Its responses to
// anything sent from now on count for that timeout.
func (l *Lease) Lengthen(term uint64, peer raft.ServerID, timeout time.Duration, request uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.advanceTermLocked(term) {
		return
	}
	p := l.peers[peer]
	p.agreedTimeout = timeout
	p.request = request
	p.agreedAt = time.Now()
	l.peers[peer] = p
}

// Shorten caps the timeout for which any response counts, including those already received. It must be called
// before a shorter timeout is requested from any follower.
func (l *Lease) Shorten(timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, p := range l.peers {
		p.validFor = min(p.validFor, l.durationFor(timeout))
		p.agreedTimeout = min(p.agreedTimeout, timeout)
		l.peers[id] = p
	}
}

// Agreed returns the number of the last request of the term to which the peer has agreed. It returns 0 if
// there is none, or if the peer has become a voter since.
func (l *Lease) Agreed(term uint64, peer raft.ServerID) (request uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term != l.term {
		return 0
	}
	return l.peers[peer].request
}

// End permanently gives up the lease for the term, because leadership is being offered to another node.
func (l *Lease) End(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endedTerm = max(l.endedTerm, term)
}

// Ended reports whether End has given up the lease for the term.
func (l *Lease) Ended(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return term <= l.endedTerm
}

// IsValid reports whether the lease for the term is valid at now.
func (l *Lease) IsValid(term uint64, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term <= l.endedTerm {
		return false
	}
	for _, voters := range l.configurations {
		if !l.hasQuorumLocked(term, now, voters) {
			return false
		}
	}
	return len(l.configurations) > 0
}

// hasQuorumLocked reports whether a majority of the voters are still bound to this leader at now.
func (l *Lease) hasQuorumLocked(term uint64, now time.Time, voters []raft.ServerID) bool {
	needed := len(voters)/2 + 1
	for _, v := range voters {
		p := l.peers[v]
		if v == l.self || (term == l.term && now.Before(p.sentAt.Add(p.validFor))) {
			needed--
		}
	}
	return needed <= 0
}

// Contacts returns, for each peer, the send time of the last append that renewed the lease in the term.
func (l *Lease) Contacts(term uint64) map[raft.ServerID]time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[raft.ServerID]time.Time{}
	if term == l.term {
		for id, p := range l.peers {
			if !p.sentAt.IsZero() {
				all[id] = p.sentAt
			}
		}
	}
	return all
}
