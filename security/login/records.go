package login

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
)

const (
	// maxRecordedLogins limits the number of logins whose authenticating sources are remembered.
	maxRecordedLogins = 100_000
	// loginLifetime is how long a login stays valid if its password cannot be rechecked. The user must then
	// authenticate again.
	loginLifetime = time.Hour
)

// disabledFingerprint is the fingerprint of a disabled account.
const disabledFingerprint = "barred"

// authRecord records that a source authenticated a login.
type authRecord struct {
	source string
	// account is the login without the parts that the source ignores. ignoresDomain is set if it ignores the domain.
	account       string
	ignoresDomain bool
	// fingerprint identifies the stored password, or is "" if unavailable. since is when it was first seen.
	fingerprint string
	since       time.Time
}

// fingerprinter is a backend that can detect password changes.
type fingerprinter interface {
	// Fingerprint returns a value that changes with the login's stored password, or "" if none is stored.
	Fingerprint(ctx context.Context, login string) (string, error)
}

// authRecords remembers which sources authenticated each login, because one source's sender rules do not apply
// to the users of another. The zero value is ready, and it is safe for concurrent use.
type authRecords struct {
	mu      sync.Mutex
	byLogin map[string][]authRecord
}

// add stores a record for login, replacing any from the same source. It evicts an arbitrary login if the table
// is full.
func (r *authRecords) add(login string, record authRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byLogin == nil {
		r.byLogin = map[string][]authRecord{}
	}
	known, ok := r.byLogin[login]
	if i := slices.IndexFunc(known, func(x authRecord) bool { return x.source == record.source }); i >= 0 {
		if known[i].fingerprint == record.fingerprint {
			record.since = known[i].since
		}
		known = slices.Clone(known)
		known[i] = record
		r.byLogin[login] = known
		return
	}
	for old := range r.byLogin { // map order is random
		if ok || len(r.byLogin) < maxRecordedLogins {
			break
		}
		delete(r.byLogin, old)
	}
	r.byLogin[login] = append(slices.Clip(known), record)
}

// find returns the records for login that come from the named sources.
func (r *authRecords) find(login string, names []string) []authRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	var by []authRecord
	for _, x := range r.byLogin[login] {
		if slices.Contains(names, x.source) {
			by = append(by, x)
		}
	}
	return by
}

// recordSuccess records that a source accepted the credentials and returns the login. That is the normalized
// name that the client sent, unless the source is exact or mapped it to a different account.
func (l *Logins) recordSuccess(ctx context.Context, x sourceResult, clientName string) (login string) {
	login = mail.FoldLogin(clientName)
	if x.Exact || !sameAccount(login, x.Result) {
		login = x.Login
	}
	by := authRecord{source: x.Name, account: x.Login, ignoresDomain: x.IgnoresDomain, since: time.Now()}
	if m, ok := x.Backend.(fingerprinter); ok {
		by.fingerprint, _ = m.Fingerprint(ctx, login) // on error, the login expires after loginLifetime
	}
	l.records.add(login, by)
	return login
}

// AccountNames returns all names of the account that login authenticated to at the named sources, the account name
// first. If a source ignores domains, this includes the account at each of the relay's domains.
func (l *Logins) AccountNames(names []string, login string, domains []string) []string {
	var all []string
	add := func(name string) {
		name = mail.FoldLogin(name)
		if name != "" && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	_, written, _ := strings.Cut(login, "@")
	for _, by := range l.records.find(login, names) {
		add(by.account)
		if by.ignoresDomain {
			for _, domain := range append([]string{written}, domains...) {
				add(by.account + "@" + domain)
			}
		}
	}
	add(login)
	return all
}

// Proof returns the source and password fingerprint of a login that authenticated on this node, for use with
// VerifyProof. It returns "" if none of the named sources recorded a fingerprint.
func (l *Logins) Proof(names []string, login string) string {
	for _, x := range l.records.find(login, names) {
		if x.fingerprint != "" {
			return x.source + " " + hex.EncodeToString([]byte(x.fingerprint))
		}
	}
	return ""
}

// VerifyProof reports whether a Proof, possibly from another node, is still valid, meaning that the password has
// not been changed or removed. It returns true if the backend is temporarily failing.
func (l *Logins) VerifyProof(ctx context.Context, names []string, login, proof string) bool {
	source, fingerprint, _ := strings.Cut(proof, " ")
	s := (*l.sources.Load())[source]
	if s == nil || !slices.Contains(names, source) {
		return false
	}
	m, ok := s.Backend.(fingerprinter)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	now, err := m.Fingerprint(ctx, login)
	return err != nil || hex.EncodeToString([]byte(now)) == fingerprint
}

// AllAccountNames is like AccountNames, but considers all sources.
func (l *Logins) AllAccountNames(login string, domains []string) []string {
	return l.AccountNames(slices.Collect(maps.Keys(*l.sources.Load())), mail.FoldLogin(login), domains)
}

// IsStillValid reports whether a login that authenticated at the given time is still valid. It is not if the
// password has been changed or removed or, for a backend that cannot detect that, after loginLifetime. It
// returns true if the backend is temporarily failing.
func (l *Logins) IsStillValid(ctx context.Context, names []string, login string, at time.Time) bool {
	recent := time.Since(at) < loginLifetime
	authRecords := l.records.find(login, names)
	for _, record := range authRecords {
		s := (*l.sources.Load())[record.source]
		if s == nil {
			continue
		}
		m, ok := s.Backend.(fingerprinter)
		if !ok || record.fingerprint == "" {
			if recent {
				return true
			}
			continue
		}
		checkCtx, cancel := context.WithTimeout(ctx, s.Timeout)
		fingerprint, err := m.Fingerprint(checkCtx, login)
		cancel()
		if err != nil || (fingerprint == record.fingerprint && !at.Before(record.since)) {
			return true
		}
	}
	return len(authRecords) == 0 && recent
}
