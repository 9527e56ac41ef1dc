package worker

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/site"
	"quorumta/internal/tracing"
	"quorumta/queue/leader"
)

// minJobWait is the shortest wait for a destination that gets a span.
const minJobWait = 5 * time.Millisecond

// traceJobWait records the time that a job has spent in the active queue, waiting for a connection, a rate
// limit or the end of a backoff. The attempt must have its span.
func (a *Attempt) traceJobWait(ctx context.Context, j *activequeue.Job) {
	waited := time.Since(j.Routed.At)
	if !a.spanContext.IsSampled() || j.Routed.At.IsZero() || waited < minJobWait {
		return
	}
	if !a.routeSpan.IsValid() {
		a.routeSpan = a.spanContext // the attempt may have started a new trace
	}
	_, span := a.startMessageSpan(ctx, "delivery.wait", trace.WithTimestamp(time.Now().Add(-min(waited, leader.TraceAge))))
	a.pool.explainWait(j, waited).SetAttributes(span, waited)
	span.End()
	j.Routed.At = time.Now() // the job may have to wait again
}

// traceWait records that a task has just waited for a connection, after its attempt began.
func (t task) traceWait(waited time.Duration) {
	if !t.span.IsRecording() || waited < minJobWait {
		return
	}
	_, span := tracing.StartAt(trace.ContextWithSpan(context.Background(), t.span), "delivery.wait", time.Now().Add(-waited))
	t.attempt.pool.explainWait(t.job, waited).SetAttributes(span, waited)
	span.End()
}

// explainWait returns why a job has just waited in the active queue.
func (p *Pool) explainWait(j *activequeue.Job, waited time.Duration) Wait {
	if t, ok := j.Ticket.(*Ticket); ok {
		return Wait{Reason: "delegated", For: waitForConnection, Detail: t.Subject + " fails on the shard's leader", Error: t.Summary}
	}
	w, specific := p.explainWaitAt(j.Queue.Site, waited)
	if specific || j.Upstreams == nil {
		return w
	}
	for _, s := range j.Upstreams.Sites { // the job may have been diverted from a better upstream
		if s == j.Queue.Site {
			break
		}
		if earlier, specific := p.explainWaitAt(s, waited); specific {
			return earlier
		}
	}
	return w
}

// explainWaitAt returns why mail has just waited for s. specific is set for an outage or a rate limit, which must have
// lasted into the second half of the wait.
func (p *Pool) explainWaitAt(s *site.Site, waited time.Duration) (w Wait, specific bool) {
	w.Host = s.BaseKey()
	if hosts := s.Hosts(); len(hosts) > 0 {
		w.Host = hosts[0].Name
	}
	now := p.o.Now()
	w.Error, _ = s.DelaysSince(now.Add(-waited))
	lateError, rule := s.DelaysSince(now.Add(-waited / 2))
	w.For = waitForConnection
	switch {
	case lateError != "":
		w.Reason = "outage"
		w.For = waitForSite
		w.Detail = "the destination was backing off after failures"
	case rule != "":
		w.Reason = "rate_limit"
		w.Detail = "the rate limit of the site rule " + rule + " had been reached"
	default:
		w.Reason = "connection_limit"
		w.Detail = "other mail was ahead of it, or the connection limit had been reached"
	}
	return w, lateError != "" || rule != ""
}
