package hopcheck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/internal/goroutine"
	"quorumta/mail"
)

const (
	// startDelay lets a starting node obtain its configuration, certificates and tokens before the first check.
	startDelay = 20 * time.Second
	// roundInterval is the pause between two rounds. Each runs the checks that are due.
	roundInterval = 30 * time.Second
	// roundTask is the name of the rounds in the scheduler.
	roundTask = "checking next hops"
	// maxChecks limits concurrent checks. Further ones wait.
	maxChecks = 16
)

// check tests one configured hop, or the hops of one recipient.
type check func(context.Context) []*hop

// Run schedules the first round, and waits until ctx ends. The rounds end with the scheduler.
func (c *Checker) Run(ctx context.Context) error {
	c.o.Schedule(roundTask, startDelay, c.checkDue)
	<-ctx.Done()
	return nil
}

// checkDue is a task that runs one round.
func (c *Checker) checkDue(ctx context.Context) (again time.Duration) {
	r := run{Checker: c, Settings: c.settings.Load(), purpose: limit.WithCheckLogin()}
	reloaded := r.Settings != c.checked.Load()
	recheck := c.recheck.Swap(false)
	r.runRound(ctx, func(key string, next time.Time) bool {
		return reloaded || !time.Now().Before(next) || (recheck && len(c.failuresOf(key)) > 0)
	})
	c.checked.Store(r.Settings)
	return roundInterval
}

// wantsChecks reports whether this node checks its next hops periodically.
func (s *Settings) wantsChecks() bool {
	return s.File.NextHopCheck.Interval != 0 && !s.File.Cluster.Witness
}

// runRound runs the checks that are due, and forgets those that are not configured.
func (r *run) runRound(ctx context.Context, due func(key string, next time.Time) bool) {
	checks := r.listChecks(ctx)
	r.mu.Lock()
	for key := range r.next {
		if checks[key] == nil {
			delete(r.next, key)
			r.o.Sites.SetCheckFailures(key, nil)
		}
	}
	next := maps.Clone(r.next)
	r.mu.Unlock()
	slots := make(chan struct{}, maxChecks)
	var running sync.WaitGroup
	for key, test := range checks {
		if !due(key, next[key]) {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() {
				_ = goroutine.ReportPanic(r.o.Log, "checking a next hop", recover())
				<-slots
			}()
			if hops := test(ctx); ctx.Err() == nil {
				r.record(key, hops)
			}
		})
	}
	running.Wait()
}

// listChecks returns the configured checks by a key that survives a reload.
func (r *run) listChecks(ctx context.Context) map[string]check {
	wanted := &r.File.NextHopCheck
	if !r.wantsChecks() {
		return nil
	}
	checks := map[string]check{}
	for _, h := range r.configuredHops(ctx) {
		if !slices.Contains(wanted.Except, h.Router) { // routers that use a hop in the same way share a check
			checks[cmp.Or(h.Name, h.Router)+" "+h.Transport+" "+string(h.TLS)] = func(ctx context.Context) []*hop { return r.checkHop(ctx, h) }
		}
	}
	for _, to := range wanted.Recipients {
		checks[mail.Address(to).String()] = func(ctx context.Context) []*hop {
			hops, _ := r.testMessage(ctx, r.compose(r.defaultSender(), mail.Address(to)))
			return hops
		}
	}
	return checks
}

// checkHop opens a session with a configured hop, and offers no mail.
func (r *run) checkHop(ctx context.Context, configured route.ConfiguredHop) []*hop {
	routing, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	h := r.resolveHop(routing, configured, r.compose(r.defaultSender(), r.defaultSender()), 0)
	switch {
	case h == nil:
		return nil
	case h.target == nil:
		return []*hop{h}
	case !r.o.Sites.Verifies(*h.target):
		return nil
	}
	h.m = nil
	h.target.LookupTLSPolicy(routing, r.TLS, &mail.Envelope{})
	h.suspended = r.o.Suspensions.IsSuspended(r.o.Sites.NewTrial(*h.target))
	if w := h.target.Way; w != nil && slices.ContainsFunc(w.Logins, r.dependsOnMail) {
		// The sample was not routed here, so the credentials that it selects may belong to another server.
		h.target.Way = &egress.Config{Settings: w.Settings, Name: w.Name, From4: w.From4, From6: w.From6, Pooled: w.Pooled}
	}
	r.tryHop(ctx, h)
	return []*hop{h}
}

// dependsOnMail reports whether the choice or the content of credentials can differ between messages.
func (s *Settings) dependsOnMail(l egress.Login) bool {
	p := s.anyMail()
	if canMatch, canFail := p.Condition(l.If.String()); canMatch && canFail {
		return true
	}
	return l.Texts != nil && (!p.Determines(l.Texts.User) || !p.Determines(l.Texts.Password))
}
