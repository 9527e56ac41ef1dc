package lookup

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/go-ldap/ldap/v3"
)

// DNAttribute is the pseudo-attribute that selects an entry's distinguished name.
const DNAttribute = "dn"

// ExpandDN substitutes the escaped key (RFC 4514) into a DN template, with the same placeholders as a filter.
// ok is false if the key lacks a required part. For Active Directory, the template may also be a user principal
// name or DOMAIN\user.
func ExpandDN(template, key string) (dn string, ok bool, err error) {
	if !strings.Contains(template, "=") {
		return expandAccountName(template, key)
	}
	dn, ok, err = expandPlaceholders(template, key, ldap.EscapeDN)
	if err != nil || !ok {
		return "", false, wrapError("invalid DN template "+template, err)
	}
	_, err = ldap.ParseDN(dn)
	if err != nil {
		return "", false, wrapError("invalid DN template "+template, err)
	}
	return dn, true, nil
}

// CheckPassword reports whether a bind as dn with the password succeeds. An empty password is rejected without
// a bind, because it would succeed anonymously (RFC 4513, section 5.1.2). An error is a temporary failure.
func (s *LDAPSource) CheckPassword(ctx context.Context, dn, password string) (bool, error) {
	if dn == "" || password == "" {
		return false, nil
	}
	matches, err := s.runWithFailover(ctx, func(ctx context.Context, t ldapAttempt) ([]string, error) {
		release, err := t.acquireSlot(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
		c, err := s.dial(ctx, t.url, "")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.url, err)
		}
		defer c.close()
		defer context.AfterFunc(ctx, func() { _ = c.raw.Close() })()
		c.SetTimeout(timeLeft(ctx))
		response, err := c.SimpleBind(ldap.NewSimpleBindRequest(dn, password, []ldap.Control{ldap.NewControlBeheraPasswordPolicy()}))
		if err != nil {
			return nil, classifyBindError(ctx, t.url, err)
		}
		if isAccountBlocked(response.Controls) {
			return nil, nil
		}
		return []string{dn}, nil
	})
	return len(matches) > 0, err
}

// isAccountBlocked reports whether the controls of a successful bind indicate an expired password, a required
// password change or a locked account (draft-behera-ldap-password-policy-10).
func isAccountBlocked(controls []ldap.Control) bool {
	if ldap.FindControl(controls, ldap.ControlTypeVChuPasswordMustChange) != nil {
		return true
	}
	policy, ok := ldap.FindControl(controls, ldap.ControlTypeBeheraPasswordPolicy).(*ldap.ControlBeheraPasswordPolicy)
	return ok && policy.Error >= 0
}

// inactiveAccountPattern matches messages about disabled accounts, for result codes that could also mean a server problem:
// "Account inactivated. Contact system administrator."
var inactiveAccountPattern = regexp.MustCompile(`(?i)inactiv|lock|disabl|expired|retry limit`)

// classifyBindError returns nil if err means a wrong password or a disabled account, and otherwise an error
// that names the server.
func classifyBindError(ctx context.Context, server string, err error) error {
	if ldapErr, ok := errors.AsType[*ldap.Error](err); ok {
		switch ldapErr.ResultCode {
		case ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication, ldap.LDAPResultNoSuchObject:
			return nil
		case ldap.LDAPResultConstraintViolation, ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultInsufficientAccessRights:
			if inactiveAccountPattern.MatchString(ldapErr.Err.Error()) {
				return nil
			}
		}
	}
	err = classifyLDAPError(ctx, err)
	if IsQueryError(err) {
		return fmt.Errorf("%s does not permit this type of bind: %w", server, err)
	}
	return fmt.Errorf("%s: %w", server, err)
}
