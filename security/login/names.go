package login

import (
	"context"
	"strings"
	"sync"
	"time"
)

const (
	// probeDomain and probeDetail are a domain and an address extension that no real login has.
	probeDomain = "no-such-domain.invalid"
	probeDetail = "no-such-detail"
)

// resolveAccount strips the parts of login that the backend ignores: the domain of bob@anything, or the
// extension of bob+news. Otherwise a user could evade a rule about bob by varying the name. same reports
// whether another name leads to the same account.
func resolveAccount(login string, same func(name string) (bool, error)) (Result, error) {
	at := strings.LastIndexByte(login, '@')
	if at <= 0 {
		at = len(login)
	}
	bare, err := same(login[:at] + "@" + probeDomain)
	if err != nil && at < len(login) {
		return Result{}, err
	}
	if bare {
		login = login[:at]
	}
	if plus := strings.IndexByte(login[:at], '+'); plus > 0 {
		ignored, err := same(login[:plus+1] + probeDetail + login[at:])
		if err != nil {
			return Result{}, err
		}
		if ignored {
			login = login[:plus] + login[at:]
		}
	}
	return Result{Login: login, IgnoresDomain: bare}, nil
}

// sameAccount reports whether login is the account in x, apart from an extension or a domain that the backend
// ignores.
func sameAccount(login string, x Result) bool {
	name, domain, _ := strings.Cut(login, "@")
	account, at, _ := strings.Cut(x.Login, "@")
	plain, _, _ := strings.Cut(name, "+")
	return (name == account || plain == account) && (x.IgnoresDomain || domain == at)
}

// probeCache remembers which parts of a name a backend ignores, for backends that can only be probed with a
// password. The zero value is ready, and it is safe for concurrent use.
type probeCache struct {
	mu sync.Mutex
	// ignores holds the probe results, keyed by probeDomain or probeDetail.
	ignores map[string]probeResult
}

type probeResult struct {
	ignored bool
	until   time.Time
}

// probeTTL is how long a probe result is cached. It expires because the backend's configuration can change.
const probeTTL = time.Hour

// resolveAccount returns the account name of a login that check has accepted, probing with check unless the
// result is cached. Probes omit the client address, so that their failures do not count against the client.
func (c *probeCache) resolveAccount(ctx context.Context, a Attempt, login string, check func(context.Context, Attempt) (Result, error)) (Result, error) {
	if a.Exact {
		return Result{Login: login}, nil
	}
	return resolveAccount(login, func(name string) (bool, error) {
		probe := probeDomain
		if !strings.HasSuffix(name, probeDomain) {
			probe = probeDetail
		}
		c.mu.Lock()
		known, ok := c.ignores[probe]
		c.mu.Unlock()
		if ok && time.Now().Before(known.until) {
			return known.ignored, nil
		}
		result, err := check(ctx, Attempt{Login: name, Password: a.Password})
		if err != nil {
			return false, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.ignores == nil {
			c.ignores = map[string]probeResult{}
		}
		c.ignores[probe] = probeResult{result.Login != "", time.Now().Add(probeTTL)}
		return result.Login != "", nil
	})
}
