package office

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/queue/attempt"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// patience is how long a process may be silent about its claims before
	// they are in doubt.
	patience = time.Second
	// askTime is how long one question waits, and retryTime how long until the
	// next one to a process that did not answer.
	askTime   = 450 * time.Millisecond
	retryTime = 100 * time.Millisecond
	// waitTime is how often a process is asked again that has sent a final dot and will
	// report the outcome. idleTime is how often a leader looks for claims that nobody
	// works on.
	waitTime = time.Second
	idleTime = 5 * time.Second
)

// settling is what an office remembers between two calls of Settle. Only the goroutine that calls
// Settle uses it.
type settling struct {
	// silent is since when a process has not answered.
	silent map[event.Process]time.Time
}

// settle settles claims until the office ends.
func (o *Office) settle(ctx context.Context) {
	for ctx.Err() == nil {
		if !clock.Pause(ctx, o.Settle(ctx)) {
			return
		}
	}
}

// Settle ends claims that nobody works on any more: above all those of earlier leaders, whose
// nodes may be dead. It asks each process that has made some what became of them, and records
// what is certain (PROTOCOL 33). It returns how long to wait before the next call. New claims go
// on meanwhile, for recipients that are in flight cannot be claimed. Run calls it, from one
// goroutine.
func (o *Office) Settle(ctx context.Context) time.Duration {
	wait := idleTime
	for p, claims := range o.oldClaims() {
		wait = min(wait, o.settleProcess(ctx, p, claims))
	}
	return wait
}

// oldClaims lists the claims to be settled, by the process that made them: those of earlier
// terms, and those of this term that this process does not know of.
func (o *Office) oldClaims() map[event.Process][]state.Claim {
	old := map[event.Process][]state.Claim{}
	o.view(func(r state.Reader) {
		state.Claims(r, func(c state.Claim) bool {
			ours := c.Term >= o.term
			if ours && (o.overlay.has(c.ID) || o.opt.Attempts.Has(attempt.Key{ID: c.ID, Number: c.Number})) {
				return true
			}
			old[c.By] = append(old[c.By], c)
			return true
		})
	})
	return old
}

// settleProcess asks a process about its claims, and records what became of them as far as
// that is certain. It returns how long to wait before the next try.
func (o *Office) settleProcess(ctx context.Context, p event.Process, claims []state.Claim) time.Duration {
	known, answered := o.queryProcess(ctx, p, claims)
	if ctx.Err() != nil {
		return 0
	}
	if !answered && o.settling.silence(p) < patience {
		return retryTime
	}
	if answered {
		delete(o.settling.silent, p)
	}
	wait := idleTime
	var groups []event.Group
	for i, c := range claims {
		k := attempt.Lost
		if known != nil {
			k = known[i]
		}
		if k == attempt.Waiting {
			wait = waitTime
			continue
		}
		groups = append(groups, event.Group{ID: c.ID, Events: []event.Event{o.verdict(c, k)}})
	}
	for some := range slices.Chunk(groups, batch.MostGroups) {
		for _, v := range o.Propose(ctx, some) {
			if !v.Definite() {
				wait = min(wait, retryTime)
			}
		}
	}
	return wait
}

// silence is for how long a process has not answered.
func (s *settling) silence(p event.Process) time.Duration {
	since, before := s.silent[p]
	if before {
		return time.Since(since)
	}
	if s.silent == nil {
		s.silent = map[event.Process]time.Time{}
	}
	s.silent[p] = time.Now()
	return 0
}

// verdict is what becomes of a claim that nobody will resolve.
func (o *Office) verdict(c state.Claim, k attempt.Knowledge) event.Event {
	if k == attempt.Unsent {
		return &event.Returned{Number: c.Number, Recipients: c.Recipients, Why: "the leader changed before it was sent"}
	}
	return &event.Doubted{
		Number: c.Number, Recipients: c.Recipients, By: c.By, Term: c.Term, Hold: o.opt.HoldDoubts,
	}
}

// queryProcess asks the process. answered is false if its node is silent; known is nil
// if the process is no more.
func (o *Office) queryProcess(ctx context.Context, p event.Process, claims []state.Claim) (known []attempt.Knowledge, answered bool) {
	ask := attempt.Question{Boot: p.Boot}
	for _, c := range claims {
		ask.Attempts = append(ask.Attempts, attempt.Named{ID: c.ID, Number: c.Number})
	}
	if p.Node == o.opt.Self.Node {
		return o.opt.Attempts.Reply(o.opt.Self.Boot, ask).Known, true
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	return attempt.AskProcess(ctx, o.opt.Members.Call, p, ask)
}

// Run settles old claims and deletes what is too old, until ctx ends.
func (o *Office) Run(ctx context.Context) {
	o.opt.Log.Info("became the active leader of the shard", "shard", o.shard, "term", o.term)
	var tasks sync.WaitGroup
	tasks.Go(func() { o.settle(ctx) })
	tasks.Go(func() { o.sweep(ctx) })
	tasks.Go(func() { o.saveTimeline(ctx) })
	tasks.Wait()
	o.opt.Log.Info("no longer the active leader of the shard", "shard", o.shard, "term", o.term)
}
