package worker

import (
	"context"

	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/delivery/window"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
)

// actionAfter is what the table of known sites asks for where a host has deferred the message
// for all recipients; otherwise "".
func (w *worker) actionAfter(verdicts []outcome.Verdict) providers.Action {
	for i := range verdicts {
		if verdicts[i].What != outcome.Deferred {
			return ""
		}
	}
	return w.lane.Site.Match(verdicts[0].Reply).Do
}

// isOneTooMany reports whether the host may take the message over another connection: it had so
// many while the message was sent.
func isOneTooMany(do providers.Action, open int) bool {
	return (do == providers.FewerConnections || do == providers.FewerOrNextHost) && open > 1
}

// slowDown has the site rest where a host of it says that it gets too much.
func (w *worker) slowDown(do providers.Action, a *Attempt, refused outcome.Verdict) {
	if do.Slows() || do == providers.FewerConnections || do == providers.FewerOrNextHost {
		w.lane.Site.Slow(site.Failure{Kind: refused.Kind, Host: a.Host, IP: a.IP, Reply: refused.Reply})
	}
}

// giveWay ends a connection that is one too many for the host: the message waits for one
// of the others.
func (w *worker) giveWay(ctx context.Context, a *Attempt, j *window.Job, verdicts []outcome.Verdict, open int, failed bool) {
	if from, ok := site.HostOf(w.conn); ok && failed {
		w.lane.Site.Avoid(from)
	}
	w.disconnect()
	w.lane.Site.Fewer(open)
	for i := range verdicts {
		verdicts[i].What = outcome.Returned
	}
	a.traceOutcome(ctx, verdicts)
	w.recordSoon(a, j, verdicts)
}

// learnFrom counts the replies of an attempt, and has all nodes learn from them.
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
