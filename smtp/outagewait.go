package smtp

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
	"quorumta/smtp/wire"
)

// waitResult says how a wait for the queue has ended. It is a metric label.
type waitResult string

const (
	waitResumed      waitResult = "resumed"      // the queue is available again
	waitExpired      waitResult = "expired"      // the time is up, or the node is short of memory or file descriptors
	waitDisconnected waitResult = "disconnected" // the client has left
	waitStopping     waitResult = "stopping"     // the node is shutting down
	waitEvicted      waitResult = "connections"  // its connection was needed
)

// outageWait lets one of our own clients wait for the queue at one step of its session, since many of them never retry.
// It implements intake.OutageWaiter. Only the connection's goroutine uses it, and must call finish.
type outageWait struct {
	endpoint *endpoint
	conn     *wire.Conn
	// stage is connect, auth, mail or data.
	stage string
	// isOwn reports whether the client is known to be ours. It is called only during an outage.
	isOwn func() bool
	// lookedUp is set once ownByLookup holds the result of isOwnAfterLookups.
	lookedUp, ownByLookup bool

	// startedAt and endedAt enclose all calls of Wait that blocked. They are zero if there was none.
	startedAt, endedAt time.Time
	result             waitResult
}

// newOutageWait returns the wait for a step of the session.
func (s *session) newOutageWait(stage string) *outageWait {
	return &outageWait{endpoint: s.endpoint, conn: s.conn, stage: stage, isOwn: s.IsOwnClient}
}

// allowance returns the channel and the limit of Options.Outage, or a limit of 0 if this client does not wait. Other mail
// servers retry, local programs have a spool, the clients in FallbackQueue need no quorum, and those in NoWait have other
// nodes to try.
func (w *outageWait) allowance() (changed <-chan struct{}, limit time.Duration) {
	outage := w.endpoint.server.o.Outage
	v := connStateFrom(w.conn.Context())
	overNetwork := v.server.IsValid()
	if outage == nil || !overNetwork || w.endpoint.isInNetwork(v.addr, w.endpoint.Options.NoWait) || w.endpoint.mayFallBack(v) {
		return nil, 0
	}
	changed, limit = outage()
	if limit == 0 || !w.isTrusted(v) {
		return nil, 0
	}
	return changed, limit
}

// isTrusted reports whether the client is ours. If that is not known yet, it waits once for the lookups of the rules.
func (w *outageWait) isTrusted(v *connState) bool {
	if w.isOwn() {
		return true
	}
	if !w.lookedUp {
		w.lookedUp = true
		w.ownByLookup = w.endpoint.isOwnAfterLookups(w.conn.Context(), v, w.endpoint.verifyCertificate(w.conn.TLS(), v))
	}
	return w.ownByLookup
}

// MayWait implements intake.OutageWaiter.
func (w *outageWait) MayWait() bool {
	_, limit := w.allowance()
	return limit > 0 && w.endpoint.server.hasWaitCapacity()
}

// Wait implements intake.OutageWaiter. A zero deadline means none.
func (w *outageWait) Wait(deadline time.Time) bool {
	server := w.endpoint.server
	changed, limit := w.allowance()
	if limit == 0 || !server.beginWait() {
		return false
	}
	defer server.endWait()
	if w.startedAt.IsZero() {
		w.startedAt = time.Now()
	}
	// An outage that ends only for a moment does not renew the limit.
	if end := w.startedAt.Add(limit); deadline.IsZero() || end.Before(deadline) {
		deadline = end
	}
	w.result = w.block(changed, deadline)
	w.endedAt = time.Now()
	return w.result == waitResumed
}

// block waits until changed is closed or the wait must end.
func (w *outageWait) block(changed <-chan struct{}, deadline time.Time) waitResult {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	for {
		gone, resume := w.conn.Suspend(connStateFrom(w.conn.Context()).transport)
		result := w.awaitEvent(changed, gone, timer.C)
		if !resume() { // checked last, so that the message of a client that has given up is not queued
			return waitDisconnected
		}
		if result != waitDisconnected { // otherwise a script has only closed its sending side
			return result
		}
	}
}

// awaitEvent returns the result for the first event that can end the wait.
func (w *outageWait) awaitEvent(changed, gone <-chan struct{}, expired <-chan time.Time) waitResult {
	server := w.endpoint.server
	select {
	case <-changed:
		if _, limit := server.o.Outage(); limit > 0 {
			return waitResumed
		}
		return waitExpired
	case <-expired:
		return waitExpired
	case <-gone:
		return waitDisconnected
	case <-server.stopping:
		return waitStopping
	case <-server.evictions:
		return waitEvicted
	}
}

// finish logs and measures the wait, if there was one.
func (w *outageWait) finish() {
	if w.startedAt.IsZero() {
		return
	}
	ctx := context.WithoutCancel(w.conn.Context())
	server := w.endpoint.server
	elapsed := w.endedAt.Sub(w.startedAt)
	server.metrics.recordWait(ctx, elapsed, w.result)
	server.o.Log.InfoContext(ctx, "waited for the queue", "client", connStateFrom(ctx).addr.String(), "listener", w.endpoint.Name,
		"stage", w.stage, "duration", elapsed.Round(time.Millisecond).String(), "outcome", string(w.result))
}

// addSpan records the wait, if there was one, as a step of the transaction whose span is in ctx.
func (w *outageWait) addSpan(ctx context.Context) {
	if w == nil || w.startedAt.IsZero() {
		return
	}
	_, span := tracing.StartAt(ctx, "smtp.await_queue", w.startedAt)
	span.SetAttributes(attribute.String("stage", w.stage), attribute.String("result", string(w.result)))
	span.End(trace.WithTimestamp(w.endedAt))
}

// hasWaitCapacity reports whether one more client may wait.
func (s *Server) hasWaitCapacity() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hasWaitCapacityLocked()
}

// hasWaitCapacityLocked is hasWaitCapacity. Half of the connections are left to the clients that do not wait.
func (s *Server) hasWaitCapacityLocked() bool {
	return !s.draining && s.waitingClients < s.limits.Load().Connections/2
}

// beginWait counts a waiting client, if there is room for it. If it succeeds, endWait must follow.
func (s *Server) beginWait() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasWaitCapacityLocked() {
		return false
	}
	s.waitingClients++
	s.metrics.addWaitingClients(1)
	return true
}

// endWait undoes beginWait.
func (s *Server) endWait() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waitingClients--
	s.metrics.addWaitingClients(-1)
}

// evictWaitingClientLocked ends the wait of one client if nine tenths of the connections are in use.
func (s *Server) evictWaitingClientLocked() {
	if 10*s.openConns < 9*s.limits.Load().Connections {
		return
	}
	select {
	case s.evictions <- struct{}{}:
	default: // no client is waiting
	}
}
