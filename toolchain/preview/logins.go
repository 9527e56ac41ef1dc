package preview

import (
	"context"
	"slices"

	"quorumta/config/value"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
)

// The history has no passwords, so a replay cannot authenticate. It assumes that a login still works if its
// backend and its stored password are the same as in the configuration that handled the mail. If only
// the stored password differs, a preview reports the changes that follow if the login works, but never that
// nothing changes.

// recordedLogin is what the configuration that handled a message knows about its login.
type recordedLogin struct {
	// origin is "" if the backend cannot be determined.
	origin login.Origin
	// password is the fingerprint of the stored password, if the backend reveals it.
	password string
	// assumed is set if the proposed configuration was replayed as if the client knew its new password.
	assumed bool
}

// unknownPasswordReason is the missing information if a login might fail.
const unknownPasswordReason = "the client's password, which the changed authentication backend would have to check"

// authenticate prepares the login of m for the replay. It returns nil if the login works or there is none, and
// otherwise the outcome for all recipients.
func (s *configReplayer) authenticate(ctx context.Context, m *recordedMail) *smtp.ReplayedRecipient {
	name := m.Client.Login
	backends := s.backends[m.Client.Listener]
	if name == "" || len(backends) == 0 {
		return nil
	}
	if application, ok := applications.CredentialOwner(name); ok { // no backend checks a credential
		s.config.Logins.Assume(application, compile.ApplicationLoginPrefix)
		return nil
	}
	// The configuration that handled the mail is replayed first, and records the login's origin and password in m.
	if s.isOriginal {
		m.login.origin = login.Origin(m.LoginOrigin())
		if m.login.origin == "" {
			m.login.origin = s.inferOrigin(ctx, name, backends)
		}
	}
	if m.login.origin == "" {
		return &smtp.ReplayedRecipient{MissingInput: "which authentication backend accepted the login"}
	}
	source := m.login.origin.Source()
	fingerprint, known, err := s.config.Logins.PasswordFingerprint(ctx, source, name)
	if s.isOriginal {
		m.login.password = fingerprint
	}
	removed := known && fingerprint == ""
	changed := fingerprint != m.login.password
	switch {
	case err != nil:
		return &smtp.ReplayedRecipient{MissingInput: "the stored password, and backend " + source + " cannot look it up now"}
	case removed && len(s.possibleBackends(ctx, name, backends)) == 0:
		failed := &smtp.ReplayedRecipient{Verdict: policy.Reject, Rule: "logins." + source}
		failed.Reply.Code = 535
		failed.Reply.Enhanced = "5.7.8"
		failed.Reply.Text = "Authentication failed"
		return failed
	case s.assumesNewPasswords && fingerprint != "" && changed && !s.backendChanged(source):
		m.login.assumed = true
	case removed, changed, !s.isOriginal && s.backendChanged(source):
		return &smtp.ReplayedRecipient{MissingInput: unknownPasswordReason}
	}
	s.config.Logins.Assume(name, m.login.origin)
	return nil
}

// backendChanged reports whether the configurations differ in how the named backend checks passwords, other than
// in where it looks them up.
func (s *configReplayer) backendChanged(source string) bool {
	return slices.ContainsFunc(s.changes, func(c compile.Setting) bool {
		return c.IsWithin("logins["+source+"]") && !slices.Contains([]string{"logins.password", "logins.senders", "logins.timeout"}, c.Key)
	})
}

// possibleBackends returns the backends that might accept a login.
func (s *configReplayer) possibleBackends(ctx context.Context, name string, backends []string) []string {
	return slices.DeleteFunc(slices.Clone(backends), func(source string) bool {
		password, known, err := s.config.Logins.PasswordFingerprint(ctx, source, name)
		return err == nil && known && password == ""
	})
}

// inferOrigin returns the origin of a login for which none was recorded, or "" if several backends are possible
// and the choice matters.
func (s *configReplayer) inferOrigin(ctx context.Context, name string, backends []string) login.Origin {
	possible := s.possibleBackends(ctx, name, backends)
	restricts := func(l value.Login) bool { return l.Senders != "" && slices.Contains(possible, l.Name) }
	if len(possible) == 0 || (len(possible) > 1 && (s.changes.affectAny("logins") || slices.ContainsFunc(s.config.File.Logins, restricts))) {
		return ""
	}
	return login.Origin(possible[0])
}
