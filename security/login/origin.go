package login

import (
	"context"
	"strings"
)

// Origin describes how a login was authenticated, so that its mail can be replayed later. Its text is stored in
// the history: the name of the source, followed by the account name on a second line unless it equals the login,
// and by a third line if the source ignores domains.
type Origin string

// Source returns the name of the source that authenticated the login.
func (o Origin) Source() string {
	source, _, _ := strings.Cut(string(o), "\n")
	return source
}

// LoginOrigin returns the text of the Origin of a login that authenticated on this node. It returns "" unless
// exactly one of the named sources has authenticated it.
func (l *Logins) LoginOrigin(names []string, login string) string {
	by := l.records.find(login, names)
	switch {
	case len(by) != 1:
		return ""
	case by[0].ignoresDomain:
		return by[0].source + "\n" + by[0].account + "\nbare"
	case by[0].account != login:
		return by[0].source + "\n" + by[0].account
	}
	return by[0].source
}

// Assume makes l treat login as authenticated with the given origin, without a password, and forget all other
// logins. It is for the Logins of a replay, which serves no clients.
func (l *Logins) Assume(login string, o Origin) {
	lines := strings.Split(string(o), "\n")
	by := authRecord{source: lines[0], account: login, ignoresDomain: len(lines) > 2}
	if len(lines) > 1 {
		by.account = lines[1]
	}
	l.records.mu.Lock()
	defer l.records.mu.Unlock()
	l.records.byLogin = map[string][]authRecord{login: {by}}
}

// PasswordFingerprint returns the fingerprint of the login's password in the named source, or "" if it has none that
// is usable. known is false if the source does not reveal its passwords, as a directory does not.
func (l *Logins) PasswordFingerprint(ctx context.Context, source, login string) (fingerprint string, known bool, err error) {
	s := (*l.sources.Load())[source]
	if s == nil {
		return "", true, nil
	}
	f, ok := s.Backend.(fingerprinter)
	if !ok {
		return "", false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	fingerprint, err = f.Fingerprint(ctx, login)
	if fingerprint == disabledFingerprint {
		fingerprint = ""
	}
	return fingerprint, true, err
}
