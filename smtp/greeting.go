package smtp

import (
	"context"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// chooseGreeting runs the connect stage and returns how to greet the client. The stage's effects apply to all
// mail on the connection.
//
// A node that cannot accept mail replies 421 (RFC 5321, section 3.8), so that load balancers and mail servers
// move on. Our own clients first wait for a brief outage to end. Local programs and the API have no other node to
// try, and get the error in reply to MAIL.
func (p *endpoint) chooseGreeting(c *wire.Conn) wire.Greeting {
	if p.rejectsConnection(c) && !p.awaitReadiness(c) {
		p.server.metrics.countRejection(c.Context(), "unavailable")
		return wire.Greeting{Rejection: &gosmtp.SMTPError{
			Code: 421, EnhancedCode: gosmtp.EnhancedCode{4, 3, 2}, Message: p.server.o.Hostname + " cannot accept mail now, try another server",
		}}
	}
	if p.policy().Connect == nil {
		return wire.Greeting{}
	}
	greetingDelay, rejected := newSession(p, c, connStateFrom(c.Context())).runConnectStage()
	if rejected != nil {
		p.server.metrics.countRejection(c.Context(), rejected.reason)
		return wire.Greeting{Rejection: rejected.SMTPError}
	}
	return wire.Greeting{Delay: greetingDelay}
}

// awaitReadiness lets a new client wait, and reports whether this node can then accept its mail. The client has seen no
// greeting meanwhile, so a health check fails and a client with a list of servers can move on.
func (p *endpoint) awaitReadiness(c *wire.Conn) bool {
	v := connStateFrom(c.Context())
	w := &outageWait{endpoint: p, conn: c, stage: stageConnect, isOwn: func() bool {
		return p.expectsLogin(v) || p.isOwnConnection(v, p.verifyCertificate(c.TLS(), v))
	}}
	defer w.finish()
	v.greetingWait = w
	for w.Wait(time.Time{}) {
		if !p.rejectsConnection(c) {
			return true
		}
	}
	return !w.startedAt.IsZero() && p.isSurviving() && !p.rejectsConnection(c) // survival mode ends all waiting
}

// expectsLogin reports whether the listener is a submission port for this client, which cannot log in before the greeting.
func (p *endpoint) expectsLogin(v *connState) bool {
	const submissionPort = 587 // RFC 6409
	return len(p.Logins) > 0 && (p.submissionRules(v.addr, false) != nil || p.TLS == TLSImplicit || v.server.Port() == submissionPort)
}

// runConnectStage runs the connect stage, stores its effects in the connection state and returns the greeting
// delay.
func (s *session) runConnectStage() (time.Duration, *rejection) {
	p := s.endpoint.policy()
	v := s.state
	if p.Connect == nil {
		return 0, nil
	}
	// The delay is applied before the greeting, so runStage must not wait.
	s.tx = &transaction{policy: p, totalDelay: rules.MaxDelay, lookups: s.newQueryCache(p)}
	d, rejected := s.runStage(stageConnect, p.Connect, &StageInput{Input: s.policyVariables(mail.Address{}), Envelope: &s.tx.envelope, conn: v})
	v.inputs = s.tx.lookups.AddResults("", maxLookups)
	if s.nameResolved {
		v.inputs = v.inputs.With(inputClientName, s.client.Name)
	}
	v.lookups = s.tx.lookups
	v.classification = classification{} // the lookups may change it
	v.effects = d.Effects
	v.vars = d.Vars
	v.connectDecision = d.Decision
	return d.Delay, rejected
}

// newQueryCache returns a cache for the lookups of rule conditions. The client may have to wait for several, so
// each is limited to reverseTimeout at most.
func (s *session) newQueryCache(p *Policy) *policy.QueryCache {
	sources := p.Sources
	sources.ClientName = func(context.Context) (string, error) { return s.clientName() }
	if s.tx != nil && s.tx.senderAuth != nil {
		sources.SPF = func(ctx context.Context, _ *policy.Input) (string, error) { return s.tx.senderAuth.SPF(ctx), nil }
	}
	return policy.NewQueryCache(s.tracedContext(), min(p.StageTimeout, reverseTimeout), &sources)
}
