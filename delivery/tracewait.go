package delivery

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/breaker"
	"quorumta/delivery/explain"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/suspension"
	"quorumta/delivery/worker"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/telemetry/mailflow"
)

// minTracedHold is the shortest wait for which the message's history is searched for a hold, and its destination
// checked for a suspension.
const minTracedHold = 500 * time.Millisecond

// traceQueueTime records how long the first due recipient has been in the queue between the last work on it and the
// time end, and why. If this leader has taken the message over in that time, the span has a takeover event.
func (p *preparation) traceQueueTime(ctx context.Context, end time.Time, groups []recipient.Group) {
	if len(p.due) == 0 || p.session != nil {
		return
	}
	n := p.due[0]
	w, since := p.explainSchedule(n)
	now := p.leader.Now().Add(-time.Since(end))
	waited := max(now.Sub(since), 0)
	if blocked, ok := p.tracedWaits.Take(p.key.ID); ok {
		w.Reason = blocked.Reason
		w.For = blocked.For
		w.Detail = blocked.Detail
	}
	if waited >= minTracedHold {
		p.explainHold(&w, n, since.Add(waited/2))
	}
	for i := range groups {
		g := &groups[i]
		if !slices.Contains(g.Recipients, n) {
			continue
		}
		// A suspension returns the jobs of its destination from the active queue, and leaves no record of that.
		if w.For == explain.ForSweep && waited >= minTracedHold && g.Upstreams == nil {
			if suspended, ok := p.explainSuspension(n, p.siteOf(*g, p.m)); ok {
				w = suspended
			}
		}
		if w.Host == "" && len(g.Target.Hosts) > 0 {
			w.Host = g.Target.Hosts[0].Name
		}
	}
	reported := waited
	if !p.leader.IsInAcceptingTrace(p.m) { // hours of waiting would dwarf the rest of a new trace
		reported = min(max(now.Sub(p.m.Recipients[n].Due), 0), waited, leader.TraceAge)
	}
	_, span := p.leader.StartSpan(ctx, p.o.Tracer, p.m, "queue.wait", trace.WithTimestamp(end.Add(-reported)))
	defer span.End(trace.WithTimestamp(end))
	w.SetAttributes(span, waited)
	if at, ok := p.leader.FailoverTime(p.m); ok && end.Sub(at) <= waited {
		span.AddEvent("takeover", trace.WithTimestamp(at), trace.WithAttributes(attribute.Int64("quorumta.term", int64(p.leader.Term()))))
	}
}

// explainSchedule returns why recipient n has waited according to its stored state, and since when.
func (p *preparation) explainSchedule(n uint32) (w worker.Wait, since time.Time) {
	r := &p.m.Recipients[n]
	switch {
	case !r.LastFailed.IsZero():
		w = worker.Wait{Reason: "retry", For: explain.ForTime, Host: r.Host, Error: quoteLastError(p.m, r)}
		if retry.ClassOf(r.Error) == retry.Host || breaker.IsAnnotated(r.ReplyWithRemark()) || p.refusedRecipients(p.m)[n] {
			w.For = explain.ForHost
			w.Detail = "the next hop has been failing"
		}
		return w, r.LastFailed
	case r.Attempt > 0 || r.Parent != 0:
		return worker.Wait{Reason: "requeued", For: explain.ForSweep}, r.Due
	case p.m.Accepted.NotBefore().After(p.m.At):
		return worker.Wait{Reason: "scheduled", For: explain.ForDate}, p.m.At
	}
	return worker.Wait{Reason: "new", For: explain.ForSweep}, p.m.At
}

// quoteLastError returns the last error of a recipient of m, without addresses and the subject.
func quoteLastError(m *state.Message, r *state.Recipient) string {
	if r.Reply.Code == 0 || (r.Error != event.ErrorContent && m.Accepted.Subject == "") {
		return breaker.Quote(r.Reply)
	}
	return breaker.Quote(mailflow.WithoutSubject(r.Reply, m.Accepted.Subject))
}

// explainHold makes a hold the reason for the wait w if the history shows that recipient n was released after the given
// time.
func (p *preparation) explainHold(w *worker.Wait, n uint32, after time.Time) {
	detail := p.m.RecipientHoldReason(n)
	for _, record := range p.o.Queue.LocalHistory(p.key.ID) {
		released := false
		switch e := record.Event.(type) {
		case *event.Held:
			if len(e.Recipients) == 0 || slices.Contains(e.Recipients, n) {
				detail = "held: " + e.Reason
			}
		case *event.InDoubt:
			detail = "held: the delivery is in doubt"
		case *event.Released:
			released = len(e.Recipients) == 0 || slices.Contains(e.Recipients, n)
		case *event.Resumed:
			detail = "restored from a backup"
			released = true
		}
		if released && record.At.After(after) {
			w.Reason = "held"
			w.For = explain.ForRelease
			w.Detail = detail
		}
	}
}

// traceSuspension remembers which suspension blocks one of the recipients, if the message is traced.
func (p *preparation) traceSuspension(recipients []uint32) {
	if p.suspendedCount == 0 || !p.span.IsSampled() {
		return
	}
	var destination suspension.Site
	if p.suspendedSite != nil {
		destination = p.suspendedSite
	}
	for _, n := range recipients {
		if w, ok := p.explainSuspension(n, destination); ok {
			p.tracedWaits.Put(p.key.ID, w)
			return
		}
	}
}

// explainSuspension returns the wait for the suspension that blocks recipient n, if any. destination may be nil.
func (p *preparation) explainSuspension(n uint32, destination suspension.Site) (worker.Wait, bool) {
	key := p.suspensions.SuspendedBy(p.m, n, destination)
	if key == "" {
		return worker.Wait{}, false
	}
	detail := "adaptive throttling has suspended the destination" // its reply may quote another message
	if _, _, byOperator := suspension.ParseKey(key); byOperator {
		detail = p.lookupSuspension(key).Describe(key)
	}
	return worker.Wait{Reason: "suspended", For: explain.ForSuspension, Detail: detail}, true
}

// traceMissingKey remembers that m waits for its encryption key, if it is traced.
func (d *Deliverer) traceMissingKey(m *state.Message) {
	if trace.TraceFlags(m.Accepted.Trace.Flags).IsSampled() {
		detail := "the node lacked the encryption key " + m.Accepted.Encryption.Key.String()
		d.tracedWaits.Put(m.Accepted.ID, worker.Wait{Reason: "missing_key", For: explain.ForKey, Detail: detail})
	}
}
