package login

import (
	"context"
	"fmt"
	"strings"

	"quorumta/internal/policy/lookup/ldapdir"
	"quorumta/mail"
)

// LDAP is a backend that checks a password by binding as the user's directory entry.
type LDAP struct {
	source *ldapdir.Source
	// name is the DN template, or "" if the entry is found by a search.
	name string
}

// NewLDAP returns an LDAP backend that takes ownership of source. name is a DN template such as
// "uid=%u,ou=people,dc=corp,dc=example". If it is empty, the source's search must return one DN per login.
func NewLDAP(source *ldapdir.Source, name string) *LDAP { return &LDAP{source, name} }

// Close implements Backend.
func (l *LDAP) Close() error { return l.source.Close() }

// Check implements Backend. It normalizes the name as the directory does (RFC 4518).
func (l *LDAP) Check(ctx context.Context, a Attempt) (Result, error) {
	a.Login = mail.CleanLogin(a.Login)
	entry, err := l.findDN(ctx, a.Login)
	if err != nil || entry == "" {
		return Result{Reason: "user not found in the directory"}, err
	}
	matches, err := l.source.CheckPassword(ctx, entry, a.Password)
	if err != nil || !matches {
		return Result{}, err
	}
	return resolveAccount(a.Login, func(name string) (bool, error) {
		other, err := l.findDN(ctx, name)
		return strings.EqualFold(other, entry), err
	})
}

// findDN returns the DN of the login's entry, or "" if there is none.
func (l *LDAP) findDN(ctx context.Context, login string) (string, error) {
	if l.name != "" {
		dn, ok, err := ldapdir.ExpandDN(l.name, login)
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
