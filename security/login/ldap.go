package login

import (
	"context"
	"fmt"
	"strings"

	"quorumta/mail"
	"quorumta/policy/lookup"
)

// LDAP is a backend that checks a password by binding as the user's directory entry.
type LDAP struct {
	source *lookup.LDAPSource
	o      LDAPOptions
}

// LDAPOptions configures an LDAP backend. All fields are optional.
type LDAPOptions struct {
	// DN is a template such as "uid=%u,ou=people,dc=corp,dc=example". If it is empty, the source's search must
	// return one DN per login.
	DN string
	// LoginAttribute is the attribute that holds the account name, if the search finds an entry by several names.
	LoginAttribute string
	// WindowsDomain is the DOMAIN that is removed from a login of the form DOMAIN\user.
	WindowsDomain string
}

// NewLDAP returns an LDAP backend that takes ownership of source.
func NewLDAP(source *lookup.LDAPSource, o LDAPOptions) *LDAP { return &LDAP{source, o} }

// Close implements Backend.
func (l *LDAP) Close() error { return l.source.Close() }

// Check implements Backend. It normalizes the name as the directory does (RFC 4518).
func (l *LDAP) Check(ctx context.Context, a Attempt) (Result, error) {
	a.Login = mail.CleanLogin(a.Login)
	if l.o.WindowsDomain != "" {
		a.Login = strings.TrimPrefix(a.Login, mail.CleanLogin(l.o.WindowsDomain)+`\`)
	}
	entry, err := l.findDN(ctx, a.Login)
	if err != nil || entry == "" {
		return Result{Reason: "user not found in the directory"}, err
	}
	matches, err := l.source.CheckPassword(ctx, entry, a.Password)
	if err != nil || !matches {
		return Result{}, err
	}
	if account, err := l.findAccountName(ctx, a.Login, entry); err != nil || account != "" {
		return Result{Login: account}, err
	}
	return resolveAccount(a.Login, func(name string) (bool, error) {
		other, err := l.findDN(ctx, name)
		return strings.EqualFold(other, entry), err
	})
}

// findAccountName returns the LoginAttribute of the login's entry, or "" if it has none or none is configured.
func (l *LDAP) findAccountName(ctx context.Context, login, entry string) (string, error) {
	if l.o.LoginAttribute == "" {
		return "", nil
	}
	// The values are the entry's DN, followed by those of the attribute.
	values, err := l.source.WithAttributes(lookup.DNAttribute, l.o.LoginAttribute).Lookup(ctx, login)
	switch {
	case err != nil:
		return "", err
	case len(values) == 0 || !strings.EqualFold(values[0], entry):
		return "", fmt.Errorf("the LDAP entry %s changed while its password was being checked", entry)
	case len(values) > 2:
		return "", fmt.Errorf("the LDAP entry %s has several values of %s; set login_attribute to an attribute with one value", entry, l.o.LoginAttribute)
	case len(values) == 1:
		return "", nil
	}
	return values[1], nil
}

// findDN returns the DN of the login's entry, or "" if there is none.
func (l *LDAP) findDN(ctx context.Context, login string) (string, error) {
	if login == "" {
		return "", nil
	}
	if l.o.DN != "" {
		dn, ok, err := lookup.ExpandDN(l.o.DN, login)
		if err != nil || !ok {
			return "", err
		}
		return dn, nil
	}
	names, err := l.source.Lookup(ctx, login)
	switch {
	case err != nil || len(names) == 0:
		return "", err
	case len(names) > 1:
		return "", fmt.Errorf("the LDAP filter matches %d entries for one login; make it more specific", len(names))
	}
	return names[0], nil
}
