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
	c.o.Schedule(roundTask, startDelay, c.runDueChecks)
	<-ctx.Done()
	return nil
}

// runDueChecks runs the checks that are due: all of them after a reload, and the failing ones if a recheck was
// requested. It returns the delay until the next round.
func (c *Checker) runDueChecks(ctx context.Context) (nextDelay time.Duration) {
	r := testRun{Checker: c, Settings: c.settings.Load(), purpose: limit.WithCheckLogin()}
	reloaded := r.Settings != c.lastChecked.Load()
	recheck := c.recheck.Swap(false)
	r.runRound(ctx, func(key string, next time.Time) bool {
		return reloaded || !time.Now().Before(next) || (recheck && len(c.failuresOf(key)) > 0)
	})
	c.lastChecked.Store(r.Settings)
	return roundInterval
}

// wantsChecks reports whether this node checks its next hops periodically.
func (s *Settings) wantsChecks() bool {
	return s.File.NextHopCheck.Interval != 0 && !s.File.Cluster.Witness
}

// runRound runs the checks that are due, and forgets those that are not configured.
func (r *testRun) runRound(ctx context.Context, due func(key string, next time.Time) bool) {
	checks := r.listChecks(ctx)
	r.mu.Lock()
	for key := range r.dueAt {
		if checks[key] == nil {
			delete(r.dueAt, key)
			r.o.Sites.SetCheckFailures(key, nil)
		}
	}
	next := maps.Clone(r.dueAt)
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
				r.recordResults(key, hops)
			}
		})
	}
	running.Wait()
}

// listChecks returns the configured checks by a key that survives a reload.
func (r *testRun) listChecks(ctx context.Context) map[string]check {
	wanted := &r.File.NextHopCheck
	if !r.wantsChecks() {
		return nil
	}
	checks := map[string]check{}
	for _, h := range r.checkedHops(ctx) {
		checks[checkKey(h)] = func(ctx context.Context) []*hop { return r.checkHop(ctx, h) }
	}
	for _, to := range wanted.Recipients {
		checks[mail.Address(to).String()] = func(ctx context.Context) []*hop {
			hops, _ := r.testMessage(ctx, r.compose(r.defaultSender(), mail.Address(to)))
			return hops
		}
	}
	return checks
}

// checkedHops returns the configured hops that this node checks.
func (s *Settings) checkedHops(ctx context.Context) []route.ConfiguredHop {
	if !s.wantsChecks() {
		return nil
	}
	return slices.DeleteFunc(s.configuredHops(ctx), func(h route.ConfiguredHop) bool { return slices.Contains(s.File.NextHopCheck.Except, h.Router) })
}

// checkKey returns the key of a hop's check. Routers that use a hop in the same way share it.
func checkKey(h route.ConfiguredHop) string {
	return cmp.Or(h.Name, h.Router) + " " + h.Transport + " " + string(h.TLS)
}

// checkHop opens a session with a configured hop, and offers no mail.
func (r *testRun) checkHop(ctx context.Context, configured route.ConfiguredHop) []*hop {
	routeCtx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	h := r.resolveHop(routeCtx, configured, r.compose(r.defaultSender(), r.defaultSender()), 0)
	switch {
	case h == nil:
		return nil
	case h.target == nil:
		return []*hop{h}
	case !r.o.Sites.CanVerify(*h.target):
		return nil
	}
	h.message = nil
	h.target.LookupTLSPolicy(routeCtx, r.TLS, &mail.Envelope{})
	h.suspended = r.o.Suspensions.IsSuspended(r.o.Sites.NewDiagnostic(*h.target))
	if w := h.target.Egress; w != nil && slices.ContainsFunc(w.Logins, r.dependsOnMail) {
		// The sample was not routed here, so the credentials that it selects may belong to another server.
		h.target.Egress = &egress.Config{Settings: w.Settings, HeloName: w.HeloName, Source4: w.Source4, Source6: w.Source6, PoolAddress: w.PoolAddress}
	}
	r.tryHop(ctx, h)
	return []*hop{h}
}

// dependsOnMail reports whether the choice or the content of credentials can differ between messages.
func (s *Settings) dependsOnMail(l egress.Login) bool {
	p := s.unknownMail()
	if canMatch, canFail := p.EvalCondition(l.If.String()); canMatch && canFail {
		return true
	}
	return l.Templates != nil && (!p.Determines(l.Templates.User) || !p.Determines(l.Templates.Password))
}
