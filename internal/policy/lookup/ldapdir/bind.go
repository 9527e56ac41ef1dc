package ldapdir

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/go-ldap/ldap/v3"

	"quorumta/internal/policy/lookup"
)

// EntryName stands among the attributes for the name of an entry, which is none.
const EntryName = "dn"

// Name puts a key into the template of a distinguished name, by the same signs as in a
// filter; false where the key lacks such a part. The key is escaped (RFC 4514).
func Name(template, key string) (dn string, ok bool, err error) {
	if dn, ok, err = expand(template, key, ldap.EscapeDN); err != nil || !ok {
		return "", false, wrap("dn "+template, err)
	}
	if _, err = ldap.ParseDN(dn); err != nil {
		return "", false, wrap("dn "+template, err)
	}
	return dn, true, nil
}

// Fits reports whether the directory lets an entry in with a password. The empty one is
// never asked about: it would let in anybody, as nobody (RFC 4513, section 5.1.2). An
// error means that no server can tell.
func (s *Source) Fits(ctx context.Context, dn, password string) (bool, error) {
	if dn == "" || password == "" {
		return false, nil
	}
	fits, err := s.inTurn(ctx, func(ctx context.Context, t turn) ([]string, error) {
		leave, err := t.place(ctx)
		if err != nil {
			return nil, err
		}
		defer leave()
		c, err := s.dial(ctx, t.url, "")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.url, err)
		}
		defer c.close()
		defer context.AfterFunc(ctx, func() { _ = c.raw.Close() })()
		c.SetTimeout(left(ctx))
		answer, err := c.SimpleBind(ldap.NewSimpleBindRequest(dn, password, []ldap.Control{ldap.NewControlBeheraPasswordPolicy()}))
		if err != nil {
			return nil, refusal(ctx, t.url, err)
		}
		if barred(answer.Controls) {
			return nil, nil
		}
		return []string{dn}, nil
	})
	return len(fits) > 0, err
}

// barred reports whether a directory that has taken the password says that it has expired, that it
// must be changed first, or that the account is locked (draft-behera-ldap-password-policy-10).
func barred(controls []ldap.Control) bool {
	if ldap.FindControl(controls, ldap.ControlTypeVChuPasswordMustChange) != nil {
		return true
	}
	policy, ok := ldap.FindControl(controls, ldap.ControlTypeBeheraPasswordPolicy).(*ldap.ControlBeheraPasswordPolicy)
	return ok && policy.Error >= 0
}

// inactive finds what directories say of accounts that are switched off, where their code could
// also mean that they cannot tell: "Account inactivated. Contact system administrator."
var inactive = regexp.MustCompile(`(?i)inactiv|lock|disabl|expired|retry limit`)

// refusal tells a wrong password, which is nil, and an account that is switched off from all else
// that a directory may say.
func refusal(ctx context.Context, server string, err error) error {
	var said *ldap.Error
	if errors.As(err, &said) {
		switch said.ResultCode {
		case ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication, ldap.LDAPResultNoSuchObject:
			return nil
		case ldap.LDAPResultConstraintViolation, ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultInsufficientAccessRights:
			if inactive.MatchString(said.Err.Error()) {
				return nil
			}
		}
	}
	if err = judge(ctx, err); lookup.IsRefused(err) {
		return lookup.Refused(fmt.Errorf("%s does not permit this type of bind: %w", server, err))
	}
	return fmt.Errorf("%s: %w", server, err)
}
