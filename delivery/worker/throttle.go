package worker

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
)

// widestDeferral returns the deferral that affects the most mail: the first that is about all mail for the
// destination, or else the first. It is zero if there is none. all reports whether every recipient was deferred.
func widestDeferral(verdicts []outcome.Verdict) (widest outcome.Verdict, all bool) {
	all = true
	for i := range verdicts {
		switch v := &verdicts[i]; {
		case v.Outcome != outcome.Deferred:
			all = false
		case widest.Outcome == 0 || (affectsSite(v.Class) && !affectsSite(widest.Class)):
			widest = *v
		}
	}
	return widest, all
}

// affectsSite reports whether a reply calls for an action on the connection or the destination.
func affectsSite(c providers.Class) bool { return c.IsDestinationLimit() || c.Action.ReducesRate() }

// blamesHost reports whether a session that ended with a reply of class c, or with none, counts as a failure of
// the host. It does not if the reply is handled otherwise.
func blamesHost(c providers.Class) bool {
	return !c.Action.SkipsOtherHosts() && c.Scope != providers.ScopeSender && c.Scope != providers.ScopeRecipient && c.Meaning != providers.TooManyRecipients
}

// adjustPace reports a transaction that began at the given time to adaptive throttling. The destination slows down if
// the deferral indicates throttling.
func (w *worker) adjustPace(a *Attempt, x *transaction, began time.Time) {
	s := w.destQueue.Site
	refused := &x.widest
	failure := site.Failure{Kind: refused.Kind, Host: a.Host, IP: a.IP, Reply: refused.Reply}
	delivered := x.result.AnyDelivered()
	if delivered {
		s.RecordPace(began)
	}
	switch action := refused.Class.Action; {
	case action.ReducesRate() || action == providers.FewerConnections || action == providers.FewerOrNextHost:
		s.RecordThrottling(failure, began)
	case refused.Class.Scope == providers.ScopeSender && refused.Class.Meaning == providers.TooFast:
		s.RecordSenderLimit(failure, began)
	case !delivered && w.sent:
		s.ReleasePace()
	}
}

// retrySoonIfFallback marks deferred recipients for an early retry if they can be sent from another source address.
func (w *worker) retrySoonIfFallback(verdicts []outcome.Verdict) {
	for i := range verdicts {
		if v := &verdicts[i]; v.Outcome == outcome.Deferred && !v.Class.Scope.IsNarrow() && w.destQueue.Site.HasFallback() {
			v.RetrySoon = true
		}
	}
}

// dropExcessConnection closes a connection that exceeds the host's limit, lowers the destination's concurrency
// and returns the recipients to the queue.
func (w *worker) dropExcessConnection(ctx context.Context, a *Attempt, j *activequeue.Job, x *transaction) {
	if from, ok := site.HostOf(w.conn); ok && x.err != nil {
		w.destQueue.Site.Avoid(from)
	}
	w.disconnect()
	w.destQueue.Site.LowerConnectionLimit(x.try.OpenConnections)
	for i := range x.verdicts {
		x.verdicts[i].Outcome = outcome.Returned
	}
	a.traceOutcome(ctx, x.verdicts)
	w.recordAsync(a, j, x.verdicts, failover.ShedConnection)
}

// FreeConnectionsPrefix starts the announcement that a node has stopped using the connections of a host that limits
// them. The host's name follows.
const FreeConnectionsPrefix = "connections/"

// announceFreeConnections tells the other nodes if this one has closed the last of the connections that they may be
// waiting for.
func (p *Pool) announceFreeConnections(s *site.Site) {
	if !s.HandOverConnections() {
		return
	}
	if hosts := s.Hosts(); len(hosts) > 0 {
		p.o.Failures.Announce(FreeConnectionsPrefix + hosts[0].Name)
	}
}

// observeReplies feeds the replies of an attempt into the metrics, IP warm-up and adaptive throttling.
func (w *worker) observeReplies(verdicts []outcome.Verdict) {
	s := w.destQueue.Site
	delivered := 0
	rejected := 0
	var last mail.Reply
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Delivered {
			delivered++
		}
		if v.Reply.Code < 400 {
			continue
		}
		w.o.Meters.CountRefusal(s.Provider(), v.Class.Meaning)
		if v.Class.BlamesUs() {
			rejected++
		}
		if v.Reply != last {
			last = v.Reply
			w.o.Suspensions.ApplyThrottling(s, v.Reply, v.Class)
		}
	}
	s.CountReplies(delivered, rejected)
	if delivered > 0 {
		w.o.Suspensions.RecordDelivery(s)
	}
}

// uniformVerdicts returns an identical verdict for each recipient.
func uniformVerdicts(recipients []uint32, kind outcome.Result, cause site.Failure) []outcome.Verdict {
	verdicts := make([]outcome.Verdict, len(recipients))
	for i, n := range recipients {
		verdicts[i] = outcome.Verdict{Recipient: n, Outcome: kind, Kind: cause.Kind, Reply: cause.Reply}
	}
	return verdicts
}

// siteVerdicts is like uniformVerdicts for a failure of the destination s, and classifies the reply.
func siteVerdicts(s *site.Site, recipients []uint32, kind outcome.Result, cause site.Failure) []outcome.Verdict {
	verdicts := uniformVerdicts(recipients, kind, cause)
	class := s.Classify(cause.Kind, cause.Reply)
	for i := range verdicts {
		verdicts[i].Class = class
		verdicts[i].RetrySoon = class.IsDestinationLimit()
	}
	return verdicts
}

// endsSession reports whether the host said that the session has reached a limit.
func endsSession(verdicts []outcome.Verdict) bool {
	return slices.ContainsFunc(verdicts, func(v outcome.Verdict) bool { return v.Class.Action == providers.NewConnection })
}
