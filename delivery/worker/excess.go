package worker

import (
	"context"

	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/delivery/window"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
)

// providerAction returns the action that the provider profiles prescribe if the host deferred all recipients,
// and "" otherwise.
func (w *worker) providerAction(verdicts []outcome.Verdict) providers.Action {
	for i := range verdicts {
		if verdicts[i].What != outcome.Deferred {
			return ""
		}
	}
	return w.lane.Site.Match(verdicts[0].Reply).Do
}

// isOneTooMany reports whether the host complained about too many connections while more than one was open, so
// that another connection may succeed.
func isOneTooMany(do providers.Action, open int) bool {
	return (do == providers.FewerConnections || do == providers.FewerOrNextHost) && open > 1
}

// slowDown makes the destination back off if the provider action indicates throttling.
func (w *worker) slowDown(do providers.Action, a *Attempt, refused outcome.Verdict) {
	if do.Slows() || do == providers.FewerConnections || do == providers.FewerOrNextHost {
		w.lane.Site.Slow(site.Failure{Kind: refused.Kind, Host: a.Host, IP: a.IP, Reply: refused.Reply})
	}
}

// dropExcessConnection closes a connection that exceeds the host's limit, lowers the destination's concurrency
// and returns the recipients to the queue.
func (w *worker) dropExcessConnection(ctx context.Context, a *Attempt, j *window.Job, verdicts []outcome.Verdict, open int, failed bool) {
	if from, ok := site.HostOf(w.conn); ok && failed {
		w.lane.Site.Avoid(from)
	}
	w.disconnect()
	w.lane.Site.Fewer(open)
	for i := range verdicts {
		verdicts[i].What = outcome.Returned
	}
	a.traceOutcome(ctx, verdicts)
	w.recordAsync(a, j, verdicts)
}

// learnFrom feeds the replies of an attempt into the metrics, IP warm-up and adaptive throttling.
func (w *worker) learnFrom(verdicts []outcome.Verdict) {
	s, delivered, blamed := w.lane.Site, 0, 0
	var refusals []mail.Reply
	for i := range verdicts {
		v := &verdicts[i]
		if v.What == outcome.Delivered {
			delivered++
		}
		if v.Reply.Code < 400 {
			continue
		}
		refusals = append(refusals, v.Reply)
		means := s.Match(v.Reply).Means
		w.o.Meters.Refused(s.Provider(), means)
		if means.Blames() {
			blamed++
		}
	}
	s.CountReplies(delivered, blamed)
	w.o.Suspensions.Heed(s, refusals...)
	if delivered > 0 {
		w.o.Suspensions.Delivered(s)
	}
}
