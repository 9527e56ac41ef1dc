package smtp

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/security/credential"
)

// confirmInterval separates the attempts to confirm a credential while its client waits out an outage.
const confirmInterval = 100 * time.Millisecond

// Reasons for refusing a login whose password may be right.
var (
	errOtherUser     = errors.New("the user name must be that of the credential's application")
	errNoEntry       = errors.New("the credential's application has no entry")
	errReservedLogin = errors.New("the login is reserved for the credentials of an application")
	errOutdated      = errors.New("this node is fetching the cluster's configuration")
)

// checkCredential is checkPassword for a password that has the form of a credential's secret. No backend sees it, and
// since it cannot be guessed, it neither causes nor obeys a lockout.
func (p *endpoint) checkCredential(ctx context.Context, v *connState, name, secret string) (string, error) {
	o := &p.server.o
	v.credential, _ = credential.ParseSecret(secret)
	login := applications.CredentialLogin(v.credential.Application)
	err := errOtherUser
	if mail.FoldLogin(name) == v.credential.Application {
		err = p.awaitConfirmation(ctx, v, "auth", o.Credentials.Verify(ctx, secret))
	}
	if err == nil && o.AwaitPolicy != nil && !o.AwaitPolicy() {
		err = errOutdated
	}
	if err == nil {
		err = checkEntryAllows(p.policy().Applications, applications.Client{Login: login, Addr: v.addr})
	}
	switch {
	case errors.Is(err, credential.ErrUnknown), err == errOutdated:
		o.Log.InfoContext(ctx, "login not checked: returning a temporary failure", "login", login, "client", v.addr, "by", "credential", "error", err)
		return "", err
	case err != nil:
		p.logRefusedLogin(ctx, v, name, err)
		return "", nil
	}
	o.Credentials.RecordUse(v.credential, v.addr)
	if o.Activity != nil {
		o.Activity.LoggedIn(login)
	}
	return login, nil
}

// awaitConfirmation returns err, the result of verifying the client's credential, unless that is ErrUnconfirmed. The
// credential is then valid for a client of the fallback queue, and any other client may wait out the outage (PROTOCOL 80).
func (p *endpoint) awaitConfirmation(ctx context.Context, v *connState, stage string, err error) error {
	if !errors.Is(err, credential.ErrUnconfirmed) {
		return err
	}
	w := &outageWait{endpoint: p, conn: v.conn, stage: stage, isOwn: func() bool { return true }}
	defer w.finish()
	for errors.Is(err, credential.ErrUnconfirmed) {
		if p.mayFallBack(v) || p.isSurviving() {
			return nil
		}
		if !w.Wait(time.Time{}) || !timeutil.Sleep(ctx, confirmInterval) {
			break
		}
		err = p.server.o.Credentials.Recheck(ctx, v.credential)
	}
	return err
}

// checkEntryAllows returns why the entries do not allow a client's login, or nil.
func checkEntryAllows(entries *applications.Set, c applications.Client) error {
	if name, isCredential := applications.CredentialOwner(c.Login); isCredential && entries.ByName(name) == nil {
		return errNoEntry
	}
	if e := entries.ForbiddingEntry(c); e != nil {
		return fmt.Errorf("application %s may not log in from this address", e.Name)
	}
	return nil
}

// isReservedLogin reports whether a name from a backend or a certificate would pass for the login of a credential. A test
// session has no credentials, and may assume such a login.
func (p *endpoint) isReservedLogin(name string) bool {
	_, reserved := applications.CredentialOwner(mail.FoldLogin(name))
	return reserved && p.server.o.Credentials != nil
}

// checkBackendLogin returns why a client may not use the login that a backend has given it, or nil.
func (p *endpoint) checkBackendLogin(v *connState, login string) error {
	current := p.policy()
	if p.isReservedLogin(login) {
		return errReservedLogin
	}
	if current.Applications == nil {
		return nil
	}
	aliases := current.Logins.AccountNames(p.Logins, login, mail.RelayDomains(p.server.o.Hostname))
	return checkEntryAllows(current.Applications, applications.Client{Login: login, Aliases: aliases, Addr: v.addr})
}

// logRefusedLogin logs a refusal that no backend has logged, in the same form.
func (p *endpoint) logRefusedLogin(ctx context.Context, v *connState, name string, reason error) {
	source := "applications"
	if v.credential.ID != "" {
		source = "credential " + v.credential.ID
	}
	p.server.o.Log.InfoContext(ctx, "login refused", "login", mail.CleanLogin(name), "client", v.addr, "by", source, "reason", reason.Error())
}

// recheckCredential returns a temporary rejection unless the credential of a session, if it has one, is still valid.
func recheckCredential(s *session, stage string) error {
	if s.client.Credential == "" {
		return nil
	}
	ctx := s.conn.Context()
	o := &s.server.o
	ref := s.state.credential
	err := s.endpoint.awaitConfirmation(ctx, s.state, stage, o.Credentials.Recheck(ctx, ref))
	if err == nil && s.endpoint.policy().Applications.ByName(ref.Application) == nil {
		err = errNoEntry
	}
	if err == nil {
		o.Credentials.RecordUse(ref, s.state.addr)
		return nil
	}
	rejected := &rejection{rejectAuthExpired.reply(), "login"}
	if errors.Is(err, credential.ErrUnknown) {
		rejected = &rejection{rejectUnavailable.reply(), "unavailable"}
	}
	o.Log.InfoContext(ctx, "refused", "stage", "login", "client", s.client.IP, "login", s.client.Login, "credential", ref.ID, "error", err)
	if stage != stageMail {
		return rejected // rejectMessage counts it
	}
	s.server.metrics.countRejection(ctx, rejected.reason)
	return rejected.SMTPError // unlike a rejection, it is not delayed until RCPT
}

// checkLoginSource returns a rejection if the transaction's entries do not allow the client's login. AUTH has checked
// that too, unless the client has a certificate, is replayed, or logged in under another configuration.
func checkLoginSource(s *session) error {
	if s.client.Login == "" {
		return nil
	}
	entries := s.tx.policy.Applications
	client := applications.Client{APIKey: s.apiKey(), Login: s.client.Login, Aliases: s.logins, Addr: s.state.addr}
	err := checkEntryAllows(entries, client)
	if err == nil {
		return nil
	}
	d := &policy.Decision{Rule: s.client.Login, Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Access denied: " + err.Error()}}
	if e := entries.ForbiddingEntry(client); e != nil {
		d.Rule = e.RuleName()
	}
	rejected := s.rejectByRule(stageMail, d, "")
	s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
	return rejected
}
