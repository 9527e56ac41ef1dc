package smtp

import (
	"cmp"
	"fmt"
	"net"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/policy"
	"quorumta/queue/event"
	"quorumta/smtp/caller"
	"quorumta/smtp/wire"
)

// Refusal is a reply that has kept a client from handing in mail.
type Refusal struct {
	// Stage is what was refused: connect, ehlo, auth, mail, rcpt or data.
	Stage  string
	Client event.Client
	// App is the application whose message it was; "" for a client of SMTP.
	App string
	// From is "<>" for the null sender, and "" before MAIL. To are the first recipients of a message.
	From string
	To   []string
	// Rule is the one that has decided, if one has.
	Rule  string
	Reply string
	// Inputs are what rules were shown; none where no other configuration would change the reply.
	Inputs policy.Inputs
}

// refused tells Options.Refused of a reply.
func (p *port) refused(c *wire.Conn, told wire.Refusal) {
	v := visitOf(c.Context())
	r := Refusal{Stage: told.Stage, Reply: told.Reply, App: v.app.Event().Name, Rule: v.refusedBy}
	v.refusedBy = ""
	s, ok := c.Session().(*session)
	if !ok {
		s = newSession(p, c, v)
	}
	r.Client = s.client
	r.Client.Login, r.Inputs = c.Login(), s.refusedInputs(&told, r.Rule)
	if s.tx != nil {
		r.From = cmp.Or(s.tx.given.String(), "<>")
	}
	switch {
	case told.Stage == "mail":
		r.From = told.Address
	case told.Stage == "rcpt":
		r.To = []string{told.Address}
	case told.Stage == "data" && s.tx != nil:
		recipients := s.tx.envelope.Recipients
		for i := range recipients[:min(len(recipients), loggedRecipients)] {
			r.To = append(r.To, recipients[i].Address.String())
		}
	}
	p.server.o.Refused(r)
}

// turnedAway tells Options.Refused of a connection that is not served.
func (p *port) turnedAway(conn net.Conn, code gosmtp.EnhancedCode, why error) {
	r := Refusal{Stage: "connect", Client: event.Client{Listener: p.Name}, Reply: fmt.Sprintf("421 %d.%d.%d %v", code[0], code[1], code[2], why)}
	if addr := caller.Addr(conn); addr.IsValid() {
		r.Client.IP = addr.String()
	}
	p.server.o.Refused(r)
}
