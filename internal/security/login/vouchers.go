package login

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// mostVouched is how many logins are remembered with who has let them in.
	mostVouched = 100_000
	// loginLasts is how long somebody stays logged in whose password cannot be looked at again: then
	// they show it anew.
	loginLasts = time.Hour
)

// voucher is a source that has let a login in.
type voucher struct {
	source string
	// account is the login without what the source does not look at. bare: that is a domain.
	account string
	bare    bool
	// mark is that of what was stored then, "" where nobody can tell; since is when it came there.
	mark  string
	since time.Time
}

// marker is a back end that can say whether a password is still the same.
type marker interface {
	// Mark tells apart what is stored for a login at different times; "" where nothing is.
	Mark(ctx context.Context, login string) (string, error)
}

// vouchers remember which sources have let a login in: what one of them says of senders
// does not hold for the logins of another. The zero value is ready; safe for concurrent
// use.
type vouchers struct {
	mu sync.Mutex
	by map[string][]voucher
}

func (v *vouchers) note(login string, by voucher) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.by == nil {
		v.by = map[string][]voucher{}
	}
	known, ok := v.by[login]
	if i := slices.IndexFunc(known, func(x voucher) bool { return x.source == by.source }); i >= 0 {
		if known[i].mark == by.mark {
			by.since = known[i].since
		}
		known = slices.Clone(known)
		known[i] = by
		v.by[login] = known
		return
	}
	for old := range v.by { // any: their order is random
		if ok || len(v.by) < mostVouched {
			break
		}
		delete(v.by, old)
	}
	v.by[login] = append(slices.Clip(known), by)
}

// who are those of the sources that have let the login in.
func (v *vouchers) who(login string, names []string) []voucher {
	v.mu.Lock()
	defer v.mu.Unlock()
	var by []voucher
	for _, x := range v.by[login] {
		if slices.Contains(names, x.source) {
			by = append(by, x)
		}
	}
	return by
}

// vouch notes that a source has let somebody in, and returns the login: what the client has written,
// unless the source knows it by another name.
func (l *Logins) vouch(ctx context.Context, x said, written string) (login string) {
	login = Fold(written)
	if !sameAccount(login, x.Answer) {
		login = x.Login
	}
	by := voucher{source: x.Name, account: x.Login, bare: x.Bare, since: time.Now()}
	if m, ok := x.BackEnd.(marker); ok {
		by.mark, _ = m.Mark(ctx, login) // who cannot tell now has them show the password again later
	}
	l.vouched.note(login, by)
	return login
}

// Names are those of the account that somebody has logged in to at one of the sources, the account's own
// first. domains are the relay's: where a source looks at the name alone, bob is bob@corp.example, too.
func (l *Logins) Names(names []string, login string, domains []string) []string {
	var all []string
	add := func(name string) {
		if name = Fold(name); name != "" && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	_, written, _ := strings.Cut(login, "@")
	for _, by := range l.vouched.who(login, names) {
		add(by.account)
		if by.bare {
			for _, domain := range append([]string{written}, domains...) {
				add(by.account + "@" + domain)
			}
		}
	}
	add(login)
	return all
}

// Proof tells what was stored for somebody whom one of the sources has let in here; "" where nobody
// can look at that again.
func (l *Logins) Proof(names []string, login string) string {
	for _, x := range l.vouched.who(login, names) {
		if x.mark != "" {
			return x.source + " " + hex.EncodeToString([]byte(x.mark))
		}
	}
	return ""
}

// Proven reports whether a Proof, which may be another node's, still holds: not when the password was
// changed or taken away. While nobody can tell it does.
func (l *Logins) Proven(ctx context.Context, names []string, login, proof string) bool {
	source, mark, _ := strings.Cut(proof, " ")
	s := (*l.sources.Load())[source]
	if s == nil || !slices.Contains(names, source) {
		return false
	}
	m, ok := s.BackEnd.(marker)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	now, err := m.Mark(ctx, login)
	return err != nil || hex.EncodeToString([]byte(now)) == mark
}

// Accounts are the Names of a login at any source.
func (l *Logins) Accounts(login string, domains []string) []string {
	return l.Names(slices.Collect(maps.Keys(*l.sources.Load())), Fold(login), domains)
}

// Holds reports whether somebody is still logged in who has shown a password of one of the sources
// at some time: not when the password was changed or taken away, nor for ever. While nobody can tell
// they are.
func (l *Logins) Holds(ctx context.Context, names []string, login string, at time.Time) bool {
	recent := time.Since(at) < loginLasts
	by := l.vouched.who(login, names)
	for _, x := range by {
		s := (*l.sources.Load())[x.source]
		if s == nil {
			continue
		}
		m, ok := s.BackEnd.(marker)
		if !ok || x.mark == "" {
			if recent {
				return true
			}
			continue
		}
		asking, cancel := context.WithTimeout(ctx, s.Timeout)
		mark, err := m.Mark(asking, login)
		cancel()
		if err != nil || mark == x.mark && !at.Before(x.since) {
			return true
		}
	}
	return len(by) == 0 && recent
}
