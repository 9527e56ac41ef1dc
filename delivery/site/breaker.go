package site

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
)

// envelopeProbeTimeout limits all probes after one transaction, whose outcome is not recorded until they end.
const envelopeProbeTimeout = 20 * time.Second

// Breaker returns the destination's circuit breaker, or nil unless a router has named its hosts.
func (s *Site) Breaker() *breaker.Breaker { return s.breaker.Load() }

// UsesBreaker reports whether transactions with the destination must be passed to Judge.
func (s *Site) UsesBreaker() bool {
	m := s.matcher.Load()
	return m.configured && m.table.CircuitBreakerEnabled()
}

// signalBreakerOpened signals the BreakerOpened channel without blocking.
func (s *Set) signalBreakerOpened(*Site) {
	select {
	case s.breakerOpened <- struct{}{}:
	default:
	}
}

// Judge passes a transaction over conn to the circuit breaker. Its probes use the same session if that is still
// open, and may close it.
func (s *Site) Judge(ctx context.Context, conn transport.Conn, t *breaker.Transaction) {
	var deadline time.Time
	s.Breaker().Judge(t, func(e breaker.Envelope) mail.Reply {
		if deadline.IsZero() {
			deadline = time.Now().Add(envelopeProbeTimeout)
		}
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if reply := offerEnvelope(ctx, conn, e); reply.Code != 0 || ctx.Err() != nil {
			return reply
		}
		// Some hosts disconnect after every rejection.
		newConn, failure := s.Connect(ctx, nil)
		if failure != nil {
			return mail.Reply{}
		}
		defer newConn.Close(ctx)
		return offerEnvelope(ctx, newConn, e)
	})
	if c, ok := conn.(*session); ok && slices.ContainsFunc(t.Results, hasRefusedContent) {
		c.retired = true
	}
}

// hasRefusedContent reports whether a recipient waits because of the reply to its content.
func hasRefusedContent(r breaker.Result) bool { return r.MustWait && r.Kind == event.ErrorContent }

// Accepts reports whether the destination accepts an envelope from this node. It sends no message.
func (s *Site) Accepts(ctx context.Context, e breaker.Envelope) bool {
	return s.ReplyTo(ctx, e).Positive()
}

// ReplyTo returns the destination's reply to an envelope, or the zero Reply if there is none. It sends no message.
func (s *Site) ReplyTo(ctx context.Context, e breaker.Envelope) mail.Reply {
	if !s.acquireSlot(true) && !s.AcquireSlot() {
		return mail.Reply{}
	}
	defer s.ReleaseSlot()
	ctx, cancel := context.WithTimeout(ctx, envelopeProbeTimeout)
	defer cancel()
	conn, failure := s.Connect(ctx, nil)
	if failure != nil {
		return mail.Reply{}
	}
	defer conn.Close(ctx)
	return offerEnvelope(ctx, conn, e)
}

// offerEnvelope implements breaker.Probe over conn. If there is no reply, conn is closed.
func offerEnvelope(ctx context.Context, conn transport.Conn, e breaker.Envelope) mail.Reply {
	s, ok := conn.(*session)
	if !ok {
		return mail.Reply{}
	}
	if s.Closed() {
		s.Quit(ctx)
		return mail.Reply{}
	}
	s.messages++
	res, err := s.ProbeEnvelope(ctx, e.From, e.To)
	switch {
	case err != nil:
		return mail.Reply{}
	case res.Mail.Code != 0 && !res.Mail.Positive():
		return res.Mail
	}
	return res.Rcpts[0]
}
