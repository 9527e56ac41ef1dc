package hopcheck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/admin/api"
	"quorumta/queue/event"
)

// refusedPause is the delay before a check is repeated if the hop has answered it with an error, which tools such as
// fail2ban count. Logins have their own budget, and all other failures are checked again in the next round.
const refusedPause = 3 * time.Minute

// checkState is the result of a periodic check. It is replaced, never modified.
type checkState struct {
	next time.Time
	// failing holds the failed hops by name.
	failing map[string]failure
}

// failure describes a hop whose check has failed.
type failure struct {
	since time.Time
	stage api.TestStage
	cause cause
	reply string
}

// cause is the stable part of a failure. Its text may contain a port or a session ID that changes with every check.
type cause struct {
	kind     event.ErrorKind
	code     int
	enhanced string
}

// record stores the results of a check and schedules the next one. A failure ends only when the stage that failed has
// been passed, or when the check does not lead to its hop any more.
func (r *run) record(key string, before checkState, hops []*hop) {
	failing := map[string]failure{}
	var retry time.Duration
	for _, h := range hops {
		name := cmp.Or(h.Hop, "router "+cmp.Or(h.Router, "(none)"))
		old, wasFailing := before.failing[name]
		switch {
		case h.failure != nil:
			failing[name] = r.updateFailure(name, old, h)
			if h.failure.Reply.Code != 0 && h.failedAt != api.StageLogin {
				retry = refusedPause
			}
		case wasFailing && !h.passed(old.stage):
			failing[name] = old
		case h.Result == api.TestUnknown && !h.suspended:
			r.o.Log.Info("the check of a next hop is incomplete", "site", name, "reason", h.Steps[len(h.Steps)-1].Detail)
		}
	}
	for name := range before.failing {
		if _, still := failing[name]; !still {
			r.o.Log.Info("the check of a next hop has stopped failing", "site", name)
		}
	}
	wait := time.Duration(r.File.NextHopCheck.Interval)
	if len(failing) > 0 {
		wait = min(wait, retry)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checks[key] = checkState{next: time.Now().Add(wait), failing: failing}
}

// updateFailure returns the failure of h, given its previous one, which may be zero. The text changes only with the
// cause, so that an outage is one time series.
func (r *run) updateFailure(name string, old failure, h *hop) failure {
	f := h.failure
	current := cause{f.Kind, f.Reply.Code, f.Reply.Enhanced}
	if old.stage == h.failedAt && old.cause == current {
		return old
	}
	r.o.Log.Warn("the check of a next hop has failed", "site", name, "router", h.Router, "stage", h.failedAt, "error", f.Quote())
	return failure{since: cmp.Or(old.since, time.Now()), stage: h.failedAt, cause: current, reply: string(h.failedAt) + ": " + f.Quote()}
}

// failures returns the oldest failure of each hop, by name.
func (c *Checker) failures() map[string]failure {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]failure{}
	for _, key := range slices.Sorted(maps.Keys(c.checks)) {
		for name, f := range c.checks[key].failing {
			if other, ok := all[name]; !ok || f.since.Before(other.since) {
				all[name] = f
			}
		}
	}
	return all
}

// Results returns the stage and reply of each failing hop, by name. pending is true if checks are configured but have
// not finished with the current settings.
func (c *Checker) Results() (failing map[string]string, pending bool) {
	s := c.settings.Load()
	pending = s.wantsChecks() && s != c.checked.Load()
	failing = map[string]string{}
	for name, f := range c.failures() {
		failing[name] = f.reply
	}
	return failing, pending
}

// observeFailures reports how long each hop has been failing.
func (c *Checker) observeFailures(_ context.Context, o metric.Float64Observer) error {
	for name, f := range c.failures() {
		o.Observe(time.Since(f.since).Seconds(), metric.WithAttributes(attribute.String("site", name), attribute.String("reply", f.reply)))
	}
	return nil
}
