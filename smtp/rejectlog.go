package smtp

import (
	"cmp"
	"fmt"
	"net"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
	"quorumta/telemetry/transcript"
)

// Rejection describes a reply that rejected or deferred a client's mail.
type Rejection struct {
	// Stage is connect, ehlo, auth, mail, rcpt or data.
	Stage  string
	Client event.Client
	// OwnClient is set if the client is ours, as rules.Clients defines it.
	OwnClient bool
	// App is the API application that sent the message, or "" for an SMTP client.
	App string
	// Assigned is the declared application, or the name that rules had assigned by then, or "".
	Assigned string
	// User is the user name of a failed login. Unlike Client.Login, it has not been verified.
	User string
	// From is "<>" for the null sender and "" before MAIL. To lists the first recipients.
	From string
	To   []string
	// Rule is the rule that decided, if any.
	Rule  string
	Reply string
	// RateLimited is set if that rule is a rate limit.
	RateLimited bool
	// Repeated is set if the message has been rejected as a whole, which was reported with an earlier recipient.
	Repeated bool
	// Service names the filter, lookup or policy service whose failure has caused the reply, if any.
	Service string
	// Inputs is the data that rules saw. It is empty if no configuration could change the reply.
	Inputs policy.RecordedInput
}

// reportRejection passes a rejection to Options.OnRejected.
func (p *endpoint) reportRejection(c *wire.Conn, rejected wire.Rejection) {
	r, delayed := p.sessionOf(c).delayed.recordFor(rejected)
	if !delayed {
		r = p.registerRejection(c, rejected)
	}
	p.server.o.OnRejected(r)
}

// registerRejection adds a rejection to the transaction and the mail flow statistics, and returns its description.
func (p *endpoint) registerRejection(c *wire.Conn, rejected wire.Rejection) Rejection {
	s := p.sessionOf(c)
	r := p.describeRejection(c, rejected)
	r.Service = s.failedService(&r)
	r.RateLimited = s.state.rejectedByLimit
	if s.tx != nil {
		s.tx.recordRejection(&r)
	}
	s.recordFlowRejection(&r)
	s.state.rejectedByLimit = false
	return r
}

// sessionOf returns the session of a connection, or an empty one before EHLO.
func (p *endpoint) sessionOf(c *wire.Conn) *session {
	if s, ok := c.Session().(*session); ok {
		return s
	}
	return newSession(p, c, connStateFrom(c.Context()))
}

// reportFailure passes a failed session to Options.Failed.
func (p *endpoint) reportFailure(c *wire.Conn, failure wire.Rejection) {
	if p.server.o.OnSessionFailed != nil {
		p.server.o.OnSessionFailed(p.describeRejection(c, failure))
	}
}

// reportMissingProxyHeader reports a connection from the load balancers' network that lacks a valid PROXY header.
func (p *endpoint) reportMissingProxyHeader(conn net.Conn) {
	cause := "No valid PROXY header, which listeners[].proxy requires from the clients in nets." + p.Proxy
	addr := clientAddr(conn)
	p.openTranscript(addr).Add(transcript.Note, "connection closed: "+cause)
	if p.server.o.OnSessionFailed != nil {
		p.server.o.OnSessionFailed(Rejection{Stage: "session", Client: event.Client{IP: addr.String(), Listener: p.Name}, Reply: cause})
	}
}

// describeRejection adds the details of the session to a rejection or failure.
func (p *endpoint) describeRejection(c *wire.Conn, rejected wire.Rejection) Rejection {
	v := connStateFrom(c.Context())
	r := Rejection{Stage: rejected.Stage, Reply: rejected.Reply, App: v.app.Event().Name, Rule: v.rejectedBy, User: rejected.User}
	r.Assigned = cmp.Or(rules.FirstApplication(v.effects), v.rejectedApplication)
	if r.User != "" && v.credential.ID != "" {
		r.User = applications.CredentialLogin(v.credential.Application)
	}
	defer func() {
		v.rejectedBy = ""
		v.rejectedApplication = ""
	}()
	s := p.sessionOf(c)
	r.Client = s.client
	r.OwnClient = s.IsOwnClient()
	r.Reply = s.redactSubject(r.Reply)
	r.Client.Login = c.Login()
	r.Inputs = s.rejectionInputs(&rejected, r.Rule)
	if s.tx != nil {
		r.From = cmp.Or(s.tx.originalSender.String(), "<>")
		r.Assigned = cmp.Or(s.tx.application, r.Assigned)
	} else if e := p.policy().Applications.Identify(applications.Client{APIKey: r.App, Login: c.Login(), Aliases: s.logins, Addr: v.addr}); e != nil {
		r.Assigned = e.Name
	}
	switch {
	case rejected.Stage == "mail":
		r.From = rejected.Address
		if v.app != nil {
			r.To = v.app.Recipients[:min(len(v.app.Recipients), loggedRecipients)]
		}
	case rejected.Stage == "rcpt":
		r.To = []string{rejected.Address}
	case (rejected.Stage == "data" || rejected.Stage == "session") && s.tx != nil:
		recipients := s.tx.envelope.Recipients
		for i := range recipients[:min(len(recipients), loggedRecipients)] {
			r.To = append(r.To, recipients[i].Address.String())
		}
	}
	return r
}

// reportRejectedConnection passes a connection that is not served to Options.OnRejected.
func (p *endpoint) reportRejectedConnection(conn net.Conn, code gosmtp.EnhancedCode, cause error) {
	r := Rejection{Stage: "connect", Client: event.Client{Listener: p.Name}, Reply: fmt.Sprintf("421 %d.%d.%d %v", code[0], code[1], code[2], cause)}
	if addr := clientAddr(conn); addr.IsValid() {
		r.Client.IP = addr.String()
	}
	r.OwnClient = p.isOwnConnection(&connState{addr: clientAddr(conn), account: peerAccount(conn)}, "")
	p.openTranscript(clientAddr(conn)).Add(transcript.Server, r.Reply)
	p.server.o.OnRejected(r)
}
