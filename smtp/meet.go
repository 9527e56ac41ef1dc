package smtp

import (
	"context"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// meet asks the stage for connections how a client is met. What it says of the client's mail
// holds for all of the connection.
func (p *port) meet(c *wire.Conn) wire.Greeting {
	if p.server.policy.Load().Connect == nil {
		return wire.Greeting{}
	}
	silence, refused := newSession(p, c, visitOf(c.Context())).greet()
	if refused != nil {
		p.server.metrics.Refused(c.Context(), refused.reason)
		return wire.Greeting{Refuse: refused.SMTPError}
	}
	return wire.Greeting{Silence: silence}
}

// greet has the stage decide about the session's client, and returns for how long that is to wait.
func (s *session) greet() (time.Duration, *refusedBy) {
	p, v := s.server.policy.Load(), s.visit
	if p.Connect == nil {
		return 0, nil
	}
	// The client is not greeted yet, and waits for that: there is no reply to wait for.
	s.tx = &transaction{policy: p, ruled: ruled{delayed: rules.MostDelay, inquiry: s.inquire(p)}}
	d, refused := s.runStage(stageConnect, p.Connect, &Mail{Facts: s.facts(mail.Address{}), Envelope: &s.tx.envelope, visit: v})
	if v.inputs = s.tx.inquiry.AddAnswers("", manyAnswers); s.reversed {
		v.inputs = v.inputs.With(inName, s.client.Name)
	}
	v.said, v.vars, v.met = d.Said, d.Vars, d.Decision
	return d.Delay, refused
}

// inquire begins to remember what conditions ask for. Several may have to be asked while the
// client waits, so that each gets at most the time of the client's name.
func (s *session) inquire(p *Policy) *policy.Inquiry {
	sources := p.Sources
	sources.Name = func(context.Context) (string, error) { return s.clientName() }
	if s.tx != nil && s.tx.vouched != nil {
		sources.SPF = func(ctx context.Context, _ *policy.Facts) (string, error) { return s.tx.vouched.SPF(ctx), nil }
	}
	return policy.NewInquiry(s.conn.Context(), min(p.StageTime, reverseTime), &sources)
}
