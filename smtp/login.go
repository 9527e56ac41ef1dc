package smtp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy/applications"
	"quorumta/security/credential"
)

// Logins authenticates clients and authorizes their sender addresses. It must be safe for concurrent use; a
// slow call blocks only its own session. The context ends on timeout or when the server stops.
type Logins interface {
	// Check returns the login, as the client wrote it but in lowercase, or "" if the credentials are wrong.
	// logins lists the listener's backends in order. An error is a temporary failure: the client gets 454 and
	// keeps its password. Check itself must log rejections and errors.
	Check(ctx context.Context, logins []string, name, password string) (login string, err error)
	// LoginByCertificate returns the login for the name in a client certificate that the listener trusts, or "" if none
	// of the backends uses certificates.
	LoginByCertificate(logins []string, name string) (login string)
	// MaySend reports whether a login may use an address in the envelope or in From. The null Address stands
	// for an unparsable author, which only an unrestricted login may use. An error is a temporary failure and
	// is logged.
	MaySend(ctx context.Context, logins []string, login string, a mail.Address) (bool, error)
	// IsStillValid reports whether a login made at the given time is still valid. It is not if the password has since
	// been changed or revoked.
	IsStillValid(ctx context.Context, logins []string, login string, at time.Time) bool
	// AccountNames returns all names of a login's account, the primary name first. domains are the relay's domains.
	AccountNames(logins []string, login string, domains []string) []string
	// LoginOrigin describes how a login authenticated at one of the backends, or returns "" if that is unknown.
	// It lets authenticated mail be replayed.
	LoginOrigin(logins []string, login string) string
}

const (
	// sendAsTimeout limits a lookup of a login's permitted senders.
	sendAsTimeout = 10 * time.Second
	// maxAuthors limits the From addresses in mail from an authenticated client.
	maxAuthors = 50
)

// errNoLogins means that the listener names authentication backends but the policy has none.
var errNoLogins = errors.New("no authentication backend is configured")

// checkPassword verifies an application's credential, or else passes the password to the listener's backends. It returns
// the lowercase login, or "" if the client may not log in.
func (p *endpoint) checkPassword(ctx context.Context, name, password string) (string, error) {
	v := connStateFrom(ctx)
	v.credential = credential.Ref{}
	if p.server.o.Credentials != nil && credential.IsSecret(password) {
		return p.checkCredential(ctx, v, name, strings.TrimSpace(password))
	}
	logins := p.policy().Logins
	if logins == nil {
		p.server.o.Log.Error("AUTH is enabled but no logins are configured, so every login will fail", "listener", p.Name)
		return "", errNoLogins
	}
	login, err := logins.Check(ctx, p.Logins, name, password)
	if login == "" || err != nil {
		return "", err
	}
	login = strings.ToLower(login)
	if err := p.checkBackendLogin(v, login); err != nil {
		p.logRefusedLogin(ctx, v, name, err)
		return "", nil
	}
	if p.server.o.Activity != nil {
		p.server.o.Activity.LoggedIn(name)
	}
	return login, nil
}

// certificateName returns the name in the client's verified certificate (client.certificate), or "". The error
// says why a presented certificate is not valid.
func (p *endpoint) certificateName(state *tls.ConnectionState) (string, error) {
	if p.TLSConfig == nil {
		return "", nil
	}
	clientCAs := p.TLSConfig.ClientCAs
	if p.ClientCAs != nil {
		clientCAs = p.ClientCAs()
	}
	return verifyClientCertificate(state, clientCAs, p.server.o.Now(), p.AllowServerAuth)
}

// verifyCertificate is like certificateName, but logs the error, once per connection.
func (p *endpoint) verifyCertificate(state *tls.ConnectionState, v *connState) string {
	name, err := p.certificateName(state)
	if err == nil || v.certificateIgnored {
		return name
	}
	v.certificateIgnored = true
	reason := err.Error()
	if errors.Is(err, errCertificatePurpose) {
		reason += "; set tls.allow_server_auth to accept it"
	}
	presented := state.PeerCertificates[0]
	p.server.o.Log.Info("client certificate ignored", "listener", p.Name, "client", v.addr.String(),
		"certificate", cmp.Or(append(slices.Clone(presented.DNSNames), presented.Subject.String())...), "issuer", presented.Issuer.String(), "reason", reason)
	return ""
}

// certificateLogin returns the login that the client's certificate entitles it to, or "".
func (p *endpoint) certificateLogin(state *tls.ConnectionState) string {
	logins := p.policy().Logins
	name, _ := p.certificateName(state) // the session logs the error
	if logins == nil || name == "" || p.isReservedLogin(name) {
		return ""
	}
	return strings.ToLower(logins.LoginByCertificate(p.Logins, name))
}

// setLogin stores the client's login and the other names of its account.
func (s *session) setLogin(login string) {
	s.client.Login = login
	s.logins = nil
	s.client.Credential = ""
	if _, ok := applications.CredentialOwner(login); ok {
		s.client.Credential = s.state.credential.ID
	} else if accounts := s.endpoint.policy().Logins; accounts != nil && login != "" {
		s.logins = accounts.AccountNames(s.endpoint.Logins, login, s.relayDomains())
	}
}

// relayDomains returns the domains that a login without a domain may belong to.
func (s *session) relayDomains() []string {
	list := mail.RelayDomains(s.server.o.Hostname)
	if s.submission != nil && s.submission.Domain != "" {
		list = append(list, s.submission.Domain)
	}
	return list
}

// checkLoginValid returns a 421 reply if the client's login was revoked during the connection.
func (s *session) checkLoginValid() error {
	if s.client.Credential != "" {
		return recheckCredential(s, stageMail)
	}
	at := s.conn.LoginTime()
	accounts := s.tx.policy.Logins
	if at.IsZero() || accounts == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.tracedContext(), sendAsTimeout)
	defer cancel()
	if accounts.IsStillValid(ctx, s.endpoint.Logins, s.client.Login, at) {
		return nil
	}
	s.server.o.Log.Info("login is no longer valid; closing the session", "client", s.client.IP, "login", s.client.Login, "since", at)
	s.server.metrics.countRejection(s.conn.Context(), "login")
	return rejectAuthExpired.reply()
}

// authorizeSender returns a rejection if the client's login may not use the envelope sender. The null sender
// is always allowed, since mail clients use it for read receipts (RFC 8098).
func (s *session) authorizeSender(from mail.Address) error {
	if from.IsNull() {
		return nil
	}
	if rejected := s.authorizeAddresses(rejectUnauthorizedSender, from); rejected != nil {
		s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
		return rejected
	}
	return nil
}

// authorizeAddresses returns a rejection if the client's login may not use one of the addresses. It returns
// nil for clients that did not authenticate with one of the listener's backends.
func (s *session) authorizeAddresses(cause rejectCode, addresses ...mail.Address) *rejection {
	logins := s.tx.policy.Logins
	login, isCredential := applications.CredentialOwner(s.client.Login) // api.senders knows an application by its name
	if login == "" || logins == nil || len(s.endpoint.Logins) == 0 || (isCredential && !s.endpoint.IsAPI) {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.tracedContext(), sendAsTimeout)
	defer cancel()
	for _, a := range addresses {
		allowed, err := logins.MaySend(ctx, s.endpoint.Logins, login, a)
		if err != nil {
			level, _ := logLevelFor(err, slog.LevelError)
			s.server.o.Log.Log(ctx, level, "failed to check whether the login may use the sender address", "login", s.client.Login,
				"address", a.String(), "error", err)
			return s.deferForError(err)
		}
		if !allowed {
			s.server.o.Log.Info("refused", "stage", "login", "client", s.client.IP, "login", s.client.Login,
				"from", s.tx.envelope.From.String(), "address", a.String(), "reply", cause.reply().Message)
			return &rejection{cause.reply(), "policy"}
		}
	}
	return nil
}

// authorizeAuthors checks that an authenticated client may use the addresses in the From header.
func (s *session) authorizeAuthors(readHeader func() (header.Header, error)) error {
	if s.client.Login == "" || len(s.endpoint.Logins) == 0 {
		return nil
	}
	h, err := readHeader()
	switch {
	case errors.Is(err, header.ErrTooLong):
		return rejectLongHeader.reply()
	case err != nil:
		return fmt.Errorf("cannot read the From header: %w", err)
	}
	list := fromAddresses(h)
	if len(list) > maxAuthors {
		return rejectTooManyAuthors.reply()
	}
	if rejected := s.authorizeAddresses(rejectUnauthorizedAuthor, list...); rejected != nil {
		return rejected
	}
	return nil
}

// fromAddresses returns the distinct addresses in From, at most maxAuthors+1. The null Address stands for an
// unparsable one.
func fromAddresses(h header.Header) []mail.Address {
	var list []mail.Address
	for _, f := range h.All("From") {
		value := f.Value()
		found := header.Mailboxes(value)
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
			if len(list) > maxAuthors {
				return list
			}
		}
	}
	return list
}

// firstAuthor returns the first parsable address in From. Failing that, it returns an Address with only a
// domain, if one can be found.
func firstAuthor(h header.Header) mail.Address {
	for _, a := range fromAddresses(h) {
		if a.Domain != "" {
			return a
		}
	}
	for _, f := range h.All("From") {
		for domain := range header.AuthorDomains(f.Value()) {
			if domain != "" {
				return mail.Address{Domain: domain}
			}
		}
	}
	return mail.Address{}
}
