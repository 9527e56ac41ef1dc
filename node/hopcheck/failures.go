package hopcheck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/delivery/site"
)

// rejectionRetryDelay is the delay before a check is repeated if the hop has answered it with an error, which tools such as
// fail2ban count. Logins have their own budget, and all other failures are checked again in the next round.
const rejectionRetryDelay = 3 * time.Minute

// recordResults stores the results of a check and schedules the next one. A failure ends only when the stage that failed has
// been passed, or when the check does not lead to its hop any more.
func (r *testRun) recordResults(key string, hops []*hop) {
	before := r.failuresOf(key)
	failing := map[string]site.CheckFailure{}
	var retryDelay time.Duration
	for _, h := range hops {
		name := h.failureName()
		old, wasFailing := before[name]
		switch {
		case h.failure != nil:
			failing[name] = r.updateFailure(name, old, h)
			// Tools such as fail2ban count rejections. Other failures are checked again in the next round.
			if h.failure.Reply.Code != 0 && h.failedStage != api.StageLogin {
				retryDelay = rejectionRetryDelay
			}
		case wasFailing && !h.hasPassed(api.TestStage(old.Stage)):
			failing[name] = old
		case h.Result == api.TestUnknown && !h.suspended:
			r.o.Log.Info("the check of a next hop is incomplete", "site", name, "reason", h.Steps[len(h.Steps)-1].Detail)
		}
	}
	for name := range before {
		if _, stillFailing := failing[name]; !stillFailing {
			r.o.Log.Info("the check of a next hop has stopped failing", "site", name)
		}
	}
	wait := time.Duration(r.File.NextHopCheck.Interval)
	if len(failing) > 0 {
		wait = min(wait, retryDelay)
	}
	r.o.Sites.SetCheckFailures(key, slices.Collect(maps.Values(failing)))
	r.alterations.recordCheck(key, r.revision, hops)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dueAt[key] = time.Now().Add(wait)
}

// failureName returns the name under which a failure of h is reported.
func (h *hop) failureName() string { return cmp.Or(h.Hop, "router "+cmp.Or(h.Router, "(none)")) }

// updateFailure returns the failure of h, given its previous one, which may be zero. A reply may contain a port or a
// session ID, so its text changes only with the stage or the codes, and an outage is one time series.
func (r *testRun) updateFailure(name string, old site.CheckFailure, h *hop) site.CheckFailure {
	f := site.CheckFailure{Failure: *h.failure, Hop: name, Key: name, Stage: string(h.failedStage), Since: cmp.Or(old.Since, time.Now())}
	if old.Stage == f.Stage && old.Kind == f.Kind && old.Reply.Code == f.Reply.Code && old.Reply.Enhanced == f.Reply.Enhanced {
		return old
	}
	if h.target != nil {
		f.Key = h.target.Key
	}
	r.o.Log.Warn("the check of a next hop has failed", "site", name, "router", h.Router, "stage", h.failedStage, "error", f.Quote())
	return f
}

// failuresOf returns the failures of one check, by the name of the hop.
func (c *Checker) failuresOf(key string) map[string]site.CheckFailure {
	own := map[string]site.CheckFailure{}
	for _, f := range c.o.Sites.CheckFailures() {
		if f.Check == key {
			own[f.Hop] = f
		}
	}
	return own
}

// failures returns the oldest failure of each hop, by name.
func (c *Checker) failures() map[string]site.CheckFailure {
	all := map[string]site.CheckFailure{}
	for _, f := range c.o.Sites.CheckFailures() {
		if other, ok := all[f.Hop]; !ok || cmp.Or(f.Since.Compare(other.Since), cmp.Compare(f.Check, other.Check)) < 0 {
			all[f.Hop] = f
		}
	}
	return all
}

// describeFailure returns the stage and the reply of f.
func describeFailure(f site.CheckFailure) string { return f.Stage + ": " + f.Quote() }

// Results returns the stage and reply of each failing hop, by name. pending is true if checks are configured but have
// not finished with the current settings.
func (c *Checker) Results() (failing map[string]string, pending bool) {
	s := c.settings.Load()
	pending = s.wantsChecks() && s != c.lastChecked.Load()
	failing = map[string]string{}
	for name, f := range c.failures() {
		failing[name] = describeFailure(f)
	}
	return failing, pending
}

// observeFailures reports how long each hop has been failing.
func (c *Checker) observeFailures(_ context.Context, o metric.Float64Observer) error {
	for name, f := range c.failures() {
		o.Observe(time.Since(f.Since).Seconds(), metric.WithAttributes(attribute.String("site", name), attribute.String("reply", describeFailure(f))))
	}
	return nil
}
