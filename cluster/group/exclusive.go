package group

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
	"quorumta/internal/timeutil"
)

// A leader can be elected while the lease of an earlier one is still valid. It commits entries at once, which
// Raft alone makes safe, but it is exclusive only when all earlier leases have ended. PROTOCOL 25 has the
// safety argument.

const (
	// promisePercent is the percentage of its heartbeat timeout for which a follower assumes that an append
	// sustains a lease. The leader counts on less (transport.LeaseDuration), which allows for clock drift.
	promisePercent = 90
	// promisesPause separates two requests to a voter that has not reached the new term or did not respond.
	promisesPause = 20 * time.Millisecond
)

// Promises is a replica's report of the earlier leases that it may still sustain.
type Promises struct {
	// Final is set if the replica has reached the caller's term, and therefore sustains no earlier lease for
	// longer than it reports.
	Final bool `json:"final"`
	// Remaining is how long it may still sustain the lease of each leader. The key "" stands for any leader
	// that it followed before it was opened.
	Remaining map[raft.ServerID]time.Duration `json:"remaining"`
}

// promiseLedger records until when this replica may sustain each leader's lease. It is safe for concurrent use.
type promiseLedger struct {
	mu    sync.Mutex // guards until
	until map[raft.ServerID]time.Time
}

// extend records that the leader's lease may last until the given time.
func (l *promiseLedger) extend(leader raft.ServerID, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until == nil {
		l.until = map[raft.ServerID]time.Time{}
	}
	if until.After(l.until[leader]) {
		l.until[leader] = until
	}
}

// remaining returns the time left of each promise, and deletes those that have expired.
func (l *promiseLedger) remaining(now time.Time) map[raft.ServerID]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.until, func(_ raft.ServerID, until time.Time) bool { return !until.After(now) })
	all := map[raft.ServerID]time.Duration{}
	for leader, until := range l.until {
		all[leader] = until.Sub(now)
	}
	return all
}

// recordPromise must be called before an append from the leader is acknowledged.
func (r *replica) recordPromise(leader raft.ServerID) {
	r.promises.extend(leader, time.Now().Add(r.percentOfTimeout(promisePercent)))
}

// Promises permanently ends this replica's own leases of terms before term, and reports the leases of others
// that it may still sustain.
func (g *Group) Promises(term uint64) (Promises, error) {
	r, err := g.replica()
	if err != nil {
		return Promises{}, err
	}
	return r.reportPromises(term), nil
}

// reportPromises implements Group.Promises.
func (r *replica) reportPromises(term uint64) Promises {
	r.lease.End(max(term, 1) - 1)
	final := r.raft.CurrentTerm() >= term // read first, so that no earlier leader can add to the ledger unseen
	return Promises{Final: final, Remaining: r.promises.remaining(time.Now())}
}

// exclusivity tracks whether the leases of all leaders before term have ended.
type exclusivity struct {
	term    uint64
	reached chan struct{} // closed when they have
	cancel  context.CancelFunc
	done    <-chan struct{} // closed by cancel
}

// startExclusivity starts to wait for the leases before term, unless that is already under way. Only
// leadershipLoop calls it.
func (r *replica) startExclusivity(ctx context.Context, term uint64) {
	if e := r.exclusivity.Load(); e != nil && e.term == term {
		return
	}
	r.endExclusivity()
	ctx, cancel := context.WithCancel(ctx)
	e := &exclusivity{term: term, reached: make(chan struct{}), cancel: cancel, done: ctx.Done()}
	r.exclusivity.Store(e)
	voters := r.voters()
	if len(voters) == 1 { // a leader never removes itself, so a sole voter has no predecessor left
		close(e.reached)
		return
	}
	r.helpers.Go(func() {
		if r.awaitEarlierLeases(ctx, term, voters) {
			close(e.reached)
		}
	})
}

// endExclusivity abandons the current term's exclusivity. Only leadershipLoop calls it.
func (r *replica) endExclusivity() {
	if e := r.exclusivity.Swap(nil); e != nil {
		e.cancel()
	}
}

// isExclusive reports whether the leases of all leaders before term have ended.
func (r *replica) isExclusive(term uint64) bool {
	e := r.exclusivity.Load()
	if e == nil || e.term != term {
		return false
	}
	select {
	case <-e.reached:
		return true
	default:
		return false
	}
}

// AwaitExclusive waits until the leases of all leaders before term have ended. It returns ErrNotLeader if this
// node does not lead in term, or ctx is done first.
func (g *Group) AwaitExclusive(ctx context.Context, term uint64) error {
	r, err := g.replica()
	if err != nil {
		return ErrNotLeader
	}
	e := r.exclusivity.Load()
	if e == nil || e.term != term {
		return ErrNotLeader
	}
	select {
	case <-e.reached:
		return nil
	case <-e.done:
	case <-ctx.Done():
	}
	return ErrNotLeader
}

// promiseReport is a voter's Promises and when they were received.
type promiseReport struct {
	Promises
	at time.Time
}

// awaitEarlierLeases collects the voters' promises and waits until those of a majority have expired. It returns
// false if ctx is done first.
func (r *replica) awaitEarlierLeases(ctx context.Context, term uint64, voters []raft.ServerID) bool {
	type response struct {
		from raft.ServerID
		promiseReport
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan response)
	for _, id := range voters {
		r.helpers.Go(func() {
			for {
				p, err := r.requestPromises(ctx, id, term)
				if err == nil {
					select {
					case responses <- response{id, promiseReport{p, time.Now()}}:
					case <-ctx.Done():
					}
				}
				if (err == nil && p.Final) || !timeutil.Sleep(ctx, promisesPause) {
					return
				}
			}
		})
	}
	reports := map[raft.ServerID]promiseReport{}
	var expired <-chan time.Time
	for {
		select {
		case got := <-responses:
			reports[got.from] = got.promiseReport
			if end, known := leasesEnd(reports, len(voters)); known {
				expired = time.After(time.Until(end))
			}
		case <-expired:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// requestPromises returns the promises of a voter, which may be this replica.
func (r *replica) requestPromises(ctx context.Context, voter raft.ServerID, term uint64) (Promises, error) {
	if voter == r.g.o.Self {
		return r.reportPromises(term), nil
	}
	ctx, cancel := context.WithTimeout(ctx, transport.ExchangeTimeout)
	defer cancel()
	return r.g.o.Promises(ctx, voter, term)
}

// leasesEnd returns the time by which every earlier lease has ended; known is false until a majority of the
// voters has sent a final report. A lease needs the promises of a majority, so it ends once those of a majority have
// expired. Promises to a leader that has itself reported do not count, because it has ended its lease.
func leasesEnd(reports map[raft.ServerID]promiseReport, voters int) (end time.Time, known bool) {
	var ends []time.Time
	for _, report := range reports {
		var longest time.Duration
		for leader, remaining := range report.Remaining {
			if _, ended := reports[leader]; !ended {
				longest = max(longest, remaining)
			}
		}
		if report.Final {
			ends = append(ends, report.at.Add(longest))
		}
	}
	if len(ends) <= voters/2 {
		return time.Time{}, false
	}
	slices.SortFunc(ends, time.Time.Compare)
	return ends[voters/2], true
}
