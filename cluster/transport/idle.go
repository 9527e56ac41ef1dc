package transport

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/errutil"
)

const (
	// An idle follower is contacted contactsPerLease times within the minimum lease, which is once in a tenth of the
	// heartbeat timeout, and at least every maxContactInterval. Raft's own timers leave gaps of that length too.
	contactsPerLease   = 8
	maxContactInterval = 100 * time.Millisecond
)

// errTermEnded wraps net.ErrClosed so that it is logged as routine.
var errTermEnded = errutil.Mark(errors.New("the Raft request was not sent because its term has ended"), net.ErrClosed)

// idlePacer paces the requests to followers that have the whole log and know that it is committed (PROTOCOL 26).
//
// Raft sends them heartbeats and empty appends on two random timers, and each request wakes both processes. The pacer
// lets one request through at each multiple of the contact interval, so that all groups share their wakeups. It only
// delays requests: every response that Raft and the lease see is a real one.
type idlePacer struct {
	mu        sync.Mutex // guards the rest
	lastIndex uint64     // the end of the log
	followers map[raft.ServerID]*idleFollower
}

// idleFollower is a follower that has nothing to learn. It is guarded by idlePacer.mu.
type idleFollower struct {
	term uint64
	// sentAt is when the last request to it was started.
	sentAt time.Time
	// heartbeatWaits is set while a heartbeat is delayed. It goes first, because heartbeats also measure the latency.
	heartbeatWaits bool
	// ended is closed when the follower ceases to be idle.
	ended chan struct{}
}

// isEmptyAtEndLocked reports whether an append only says that the whole log is committed.
func (p *idlePacer) isEmptyAtEndLocked(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == p.lastIndex && args.LeaderCommitIndex == p.lastIndex
}

// recordAppend records the result of an append other than a heartbeat.
func (p *idlePacer) recordAppend(peer raft.ServerID, args *raft.AppendEntriesRequest, sent time.Time, accepted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := accepted && p.isEmptyAtEndLocked(args)
	if f := p.followers[peer]; f != nil {
		if idle && f.term == args.Term {
			return
		}
		close(f.ended)
		delete(p.followers, peer)
	}
	if !idle {
		return
	}
	if p.followers == nil {
		p.followers = map[raft.ServerID]*idleFollower{}
	}
	p.followers[peer] = &idleFollower{term: args.Term, sentAt: sent, ended: make(chan struct{})}
}

// takeTurn returns 0 if a request may be sent now. Otherwise the caller must ask again after wait, or when ended is
// closed.
func (p *idlePacer) takeTurn(peer raft.ServerID, args *raft.AppendEntriesRequest, interval time.Duration) (wait time.Duration, ended <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.followers[peer]
	heartbeat := isHeartbeat(args)
	if f == nil || f.term != args.Term || (!heartbeat && !p.isEmptyAtEndLocked(args)) {
		return 0, nil
	}
	now := time.Now()
	wait = nextTick(f.sentAt, interval).Sub(now)
	switch {
	case heartbeat:
		f.heartbeatWaits = wait > 0
	case f.heartbeatWaits && wait <= 0:
		wait = nextTick(now, interval).Sub(now)
	}
	if wait > 0 {
		return wait, f.ended
	}
	f.sentAt = now
	return 0, nil
}

// nextTick returns when the clock first reaches a multiple of interval after t. The result has t's monotonic reading,
// so it is at most one interval later, whatever happens to the wall clock.
func nextTick(t time.Time, interval time.Duration) time.Time {
	return t.Add(interval - t.Sub(t.Truncate(interval)))
}

// RecordStored records the new end of the log. It releases the delayed requests, behind which Raft would otherwise
// hold back the new entries.
func (t *Transport) RecordStored(lastIndex uint64) {
	p := &t.idle
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastIndex = lastIndex
	for _, f := range p.followers {
		close(f.ended)
	}
	clear(p.followers)
}

// awaitTurn delays a request to an idle follower until it is due. It fails if the request is obsolete by then.
func (t *Transport) awaitTurn(peer raft.ServerID, args *raft.AppendEntriesRequest) error {
	interval := min(t.o.Lease.minDuration/contactsPerLease, maxContactInterval)
	for {
		wait, ended := t.idle.takeTurn(peer, args, interval)
		if wait == 0 {
			return nil
		}
		select {
		case <-time.After(wait):
		case <-ended:
		case <-t.done:
			return errutil.Mark(raft.ErrTransportShutdown, net.ErrClosed) // routine, like errTermEnded
		}
		if t.o.Term() > args.Term {
			return errTermEnded
		}
	}
}
