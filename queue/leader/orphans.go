package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxUnresponsiveTime is how long a process may fail to respond before its claims are marked in doubt.
	maxUnresponsiveTime = time.Second
	// attemptQueryTimeout limits one query to a process, and retryInterval is the delay after a failed one.
	attemptQueryTimeout = 450 * time.Millisecond
	retryInterval       = 100 * time.Millisecond
	// pollInterval is how often to query a process that has sent a final dot and will report the outcome.
	// idleInterval is how often a leader checks for orphaned claims.
	pollInterval = time.Second
	idleInterval = 5 * time.Second
)

// orphanResolution is the state kept between calls of ResolveOrphanedClaims. The goroutine that calls ResolveOrphanedClaims owns it.
type orphanResolution struct {
	// unresponsiveSince records when each process first failed to respond.
	unresponsiveSince map[event.Process]time.Time
	// exclusive is set once all earlier leases are known to have ended.
	exclusive bool
}

// resolveOrphansLoop calls ResolveOrphanedClaims until ctx ends.
func (l *Leader) resolveOrphansLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if !timeutil.Sleep(ctx, l.ResolveOrphanedClaims(ctx)) {
			return
		}
	}
}

// ResolveOrphanedClaims resolves orphaned claims, mainly those of earlier leaders that may have crashed. It asks each
// claiming process for their status and records the result (PROTOCOL 33). It returns how long to wait before
// the next call. New claims can proceed meanwhile, because recipients in flight cannot be claimed. It must be
// called from one goroutine, as Run does.
func (l *Leader) ResolveOrphanedClaims(ctx context.Context) time.Duration {
	wait := idleInterval
	for p, claims := range l.orphanedClaims() {
		wait = min(wait, l.resolveProcessClaims(ctx, p, claims))
	}
	return wait
}

// orphanedClaims returns, by process, the claims of earlier terms and those of this term that this process is
// not working on.
func (l *Leader) orphanedClaims() map[event.Process][]state.Claim {
	byProcess := map[event.Process][]state.Claim{}
	l.view(func(r state.Reader) {
		state.EachClaim(r, func(c state.Claim) bool {
			ownTerm := c.Term >= l.term
			if ownTerm && (l.proposedClaims.has(c.ID) || l.opt.Attempts.Has(AttemptKey{ID: c.ID, Number: c.Number})) {
				return true
			}
			byProcess[c.By] = append(byProcess[c.By], c)
			return true
		})
	})
	return byProcess
}

// resolveProcessClaims asks a process about its claims and resolves those that it will not report itself. It returns
// how long to wait before the next try.
func (l *Leader) resolveProcessClaims(ctx context.Context, p event.Process, claims []state.Claim) time.Duration {
	statuses, responded := l.queryProcess(ctx, p, claims)
	if ctx.Err() != nil {
		return 0
	}
	// While its lease is valid, an earlier leader can still begin an attempt whose claim it did not yet know to
	// be committed. Its "not sent" is final only if the query was made after that lease had ended.
	if slices.Contains(statuses, AttemptUnsent) && l.opt.AwaitExclusive != nil && !l.orphanResolution.exclusive {
		if l.opt.AwaitExclusive(ctx, l.shard, l.term) != nil {
			return retryInterval
		}
		l.orphanResolution.exclusive = true
		return l.resolveProcessClaims(ctx, p, claims)
	}
	if !responded && l.orphanResolution.unresponsiveFor(p) < maxUnresponsiveTime {
		return retryInterval
	}
	if responded {
		delete(l.orphanResolution.unresponsiveSince, p)
	}
	wait := idleInterval
	var groups []event.Group
	var ended []state.Claim
	for i, c := range claims {
		status := AttemptLost
		if statuses != nil {
			status = statuses[i]
		}
		if status == AttemptAwaitingOutcome {
			wait = pollInterval
			continue
		}
		groups = append(groups, event.Group{ID: c.ID, Events: []event.Event{l.resolutionEvent(c, status)}})
		ended = append(ended, c)
	}
	if statuses == nil {
		l.penalizeCrash(groups, p)
	}
	for chunk := range slices.Chunk(groups, batch.MaxGroups) {
		for _, v := range l.proposeResolutions(ctx, chunk, ended) {
			if !v.IsDefinite() {
				wait = min(wait, retryInterval)
			}
		}
		ended = ended[len(chunk):]
	}
	return wait
}

// unresponsiveFor returns how long a process has failed to respond. The first call starts the timer.
func (s *orphanResolution) unresponsiveFor(p event.Process) time.Duration {
	since, found := s.unresponsiveSince[p]
	if found {
		return time.Since(since)
	}
	if s.unresponsiveSince == nil {
		s.unresponsiveSince = map[event.Process]time.Time{}
	}
	s.unresponsiveSince[p] = time.Now()
	return 0
}

// resolutionEvent returns the event that ends an orphaned claim: Returned if no final dot was sent, and
// otherwise InDoubt.
func (l *Leader) resolutionEvent(c state.Claim, status AttemptStatus) event.Event {
	if status == AttemptUnsent {
		return &event.Returned{Number: c.Number, Recipients: c.Recipients, Reason: "the leader changed before it was sent"}
	}
	return &event.InDoubt{
		Number: c.Number, Recipients: c.Recipients, By: c.By, Term: c.Term, Hold: l.opt.HoldInDoubt, Cause: event.DoubtCrash,
	}
}

// queryProcess asks a process for the status of its claims. responded is false if its node does not respond;
// statuses is nil if the process has exited.
func (l *Leader) queryProcess(ctx context.Context, p event.Process, claims []state.Claim) (statuses []AttemptStatus, responded bool) {
	query := AttemptsRequest{Boot: p.Boot}
	for _, c := range claims {
		query.Attempts = append(query.Attempts, AttemptRef{ID: c.ID, Number: c.Number})
	}
	if p.Node == l.opt.Self.Node {
		return l.opt.Attempts.Respond(l.opt.Self.Boot, query).Statuses, true
	}
	ctx, cancel := context.WithTimeout(ctx, attemptQueryTimeout)
	defer cancel()
	return queryAttemptStatuses(ctx, l.opt.Members.Call, p, query)
}

// Run resolves orphaned claims, deletes expired data and saves the timeline until ctx ends.
func (l *Leader) Run(ctx context.Context) {
	l.opt.Log.Info("became the active leader of the shard", "shard", l.shard, "term", l.term)
	var tasks sync.WaitGroup
	tasks.Go(func() { l.resolveOrphansLoop(ctx) })
	tasks.Go(func() { l.sweepLoop(ctx) })
	tasks.Go(func() { l.saveTimeline(ctx) })
	tasks.Go(func() { l.findQuarantined(ctx) })
	tasks.Wait()
	l.opt.Log.Info("no longer the active leader of the shard", "shard", l.shard, "term", l.term)
}
