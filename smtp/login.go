package smtp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	fields "quorumta/mail/header"
	"quorumta/smtp/caller"
)

// Logins know who may log in at a listener, and what a login may send as. They are
// called by many sessions at once; each waits for its answer, and nobody else does. The
// context ends with the client's patience, or when the server stops.
type Logins interface {
	// Check returns who that is, in lower case and as the client writes it; "" where name and password do not fit.
	// logins are those that the listener names, in their order. An error means that
	// nobody can tell: the client is told 454 and keeps its password. The log hears of
	// refusals and errors from Check alone.
	Check(ctx context.Context, logins []string, name, password string) (login string, err error)
	// Certified returns who a client is by the name in its certificate, which somebody whom
	// the listener trusts vouches for; "" where none of these logins goes by certificates.
	Certified(logins []string, name string) (login string)
	// MaySend reports whether a login of one of these may use an address, in the
	// envelope or in From. The null Address stands for an author that cannot be read,
	// which only a login that is bound to no address may use. An error means that nobody
	// can tell, and stands in the log.
	MaySend(ctx context.Context, logins []string, login string, a mail.Address) (bool, error)
}

const (
	// sendAsTime is how long a table of senders may take.
	sendAsTime = 10 * time.Second
	// mostAuthors is how many a message of a login may have.
	mostAuthors = 50
)

// errNoLogins: the listener names logins, and the policy has none.
var errNoLogins = errors.New("no authentication backend is configured")

// logIn has a login of the port checked.
func (p *port) logIn(ctx context.Context, name, password string) (string, error) {
	known := p.server.policy.Load().Logins
	if known == nil {
		p.server.o.Log.Error("AUTH is enabled but no logins are configured, so every login will fail", "listener", p.Name)
		return "", errNoLogins
	}
	login, err := known.Check(ctx, p.Logins, name, password)
	return strings.ToLower(login), err
}

// certificate is who a client is by its certificate: client.certificate.
func (p *port) certificate(state *tls.ConnectionState) string {
	if p.Config == nil {
		return ""
	}
	vouch := p.Config.ClientCAs
	if p.Clients != nil {
		vouch = p.Clients()
	}
	return caller.Certificate(state, vouch, p.server.o.Now())
}

// certified is whom a client can log in as by its certificate.
func (p *port) certified(state *tls.ConnectionState) string {
	known, name := p.server.policy.Load().Logins, p.certificate(state)
	if known == nil || name == "" {
		return ""
	}
	return strings.ToLower(known.Certified(p.Logins, name))
}

// Accounts is implemented by Logins that know more of a login than that its password was right.
type Accounts interface {
	// Holds reports whether a login goes on that was made at some time: not when the password was
	// changed or taken away since.
	Holds(ctx context.Context, logins []string, login string, at time.Time) bool
	// Names are all names of a login's account, the account's own first. domains are the relay's.
	Names(logins []string, login string, domains []string) []string
}

// logIn notes who the client is.
func (s *session) logIn(login string) {
	s.client.Login, s.logins = login, nil
	if known, ok := s.server.policy.Load().Logins.(Accounts); ok && login != "" {
		s.logins = known.Names(s.port.Logins, login, s.domains())
	}
}

// domains are those of the relay, in which a login without one may be.
func (s *session) domains() []string {
	list := mail.RelayDomains(s.server.o.Hostname)
	if s.submission != nil && s.submission.Domain != "" {
		list = append(list, s.submission.Domain)
	}
	return list
}

// stillIn returns what the client is told whose login has ended while it was connected.
func (s *session) stillIn() error {
	at := s.conn.LoggedIn()
	known, ok := s.tx.policy.Logins.(Accounts)
	if at.IsZero() || !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.conn.Context(), sendAsTime)
	defer cancel()
	if known.Holds(ctx, s.port.Logins, s.client.Login, at) {
		return nil
	}
	s.server.o.Log.Info("login is no longer valid; closing the session", "client", s.client.IP, "login", s.client.Login, "since", at)
	s.server.metrics.Refused(s.conn.Context(), "login")
	return loggedOut.reply()
}

// maySend returns what the client is told where its login may not send from an address.
// Reports have none, and are sent by programs of their readers too (RFC 8098).
func (s *session) maySend(from mail.Address) error {
	if from.IsNull() {
		return nil
	}
	if refused := s.mayUse(foreignSender, from); refused != nil {
		s.server.metrics.Refused(s.conn.Context(), refused.reason)
		return refused
	}
	return nil
}

// mayUse is why the client's login may not use the addresses; nil where it may, and for
// clients without a login of the port.
func (s *session) mayUse(why refusal, addresses ...mail.Address) *refusedBy {
	known := s.tx.policy.Logins
	if s.client.Login == "" || known == nil || len(s.port.Logins) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.conn.Context(), sendAsTime)
	defer cancel()
	for _, a := range addresses {
		may, err := known.MaySend(ctx, s.port.Logins, s.client.Login, a)
		if err != nil {
			level, _ := blame(err, slog.LevelError)
			s.server.o.Log.Log(ctx, level, "failed to check whether the login may use the sender address", "login", s.client.Login, "address", a.String(), "error", err)
			return &refusedBy{policyFailed.reply(), "policy_error"}
		}
		if !may {
			s.server.o.Log.Info("refused", "stage", "login", "client", s.client.IP, "login", s.client.Login,
				"from", s.tx.envelope.From.String(), "address", a.String(), "reply", why.reply().Message)
			return &refusedBy{why.reply(), "policy"}
		}
	}
	return nil
}

// authored is mayUse for those whom the message names as its authors.
func (s *session) authored(m *Mail) error {
	if s.client.Login == "" || len(s.port.Logins) == 0 {
		return nil
	}
	h, err := m.Header()
	switch {
	case errors.Is(err, fields.ErrTooLong):
		return longHeader.reply()
	case err != nil:
		return fmt.Errorf("read From: %w", err)
	}
	list := authors(h)
	if len(list) > mostAuthors {
		return manyAuthors.reply()
	}
	if refused := s.mayUse(foreignAuthor, list...); refused != nil {
		return refused
	}
	return nil
}

// authors are the addresses in From, each once, and no more than one above mostAuthors; the null
// Address for a field where none can be read.
func authors(h fields.Header) []mail.Address {
	var list []mail.Address
	for _, f := range h.All("From") {
		value := f.Value()
		found := fields.Mailboxes(value)
		if len(found) == 0 {
			list = append(list, mail.Address{})
		}
		for _, m := range found {
			a, err := mail.ParseAddress(m.Address(value))
			if err != nil {
				a = mail.Address{}
			}
			if !slices.Contains(list, a) {
				list = append(list, a)
			}
			if len(list) > mostAuthors {
				return list
			}
		}
	}
	return list
}

// author is the first in From whose address can be read; else the domain of one is there, if it
// has any.
func author(h fields.Header) mail.Address {
	for _, a := range authors(h) {
		if a.Domain != "" {
			return a
		}
	}
	for _, f := range h.All("From") {
		for domain := range fields.Domains(f.Value()) {
			if domain != "" {
				return mail.Address{Domain: domain}
			}
		}
	}
	return mail.Address{}
}
