package mtasts

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/idna"

	"quorumta/internal/tracing"
)

const (
	// fetchBackoff is how long to wait before fetching the same policy ID after a failure (RFC 8461, section
	// 3.3).
	fetchBackoff = 5 * time.Minute
	// refreshAfter is the age at which a policy is fetched again even if its ID is unchanged (RFC 8461,
	// section 3.3).
	refreshAfter = 24 * time.Hour
	// refreshInterval is how often Run looks for policies to refresh.
	refreshInterval = time.Hour
	// maxFailures limits the number of failed fetches remembered.
	maxFailures = 4096
)

// Options configures a Source.
type Options struct {
	// TXT returns the TXT records of a name. An error counts as no record, so a cached policy stays in effect.
	TXT func(ctx context.Context, name string) ([]string, error)
	// Dial connects to policy hosts. If nil, the default dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Roots are the CAs trusted for policy hosts; nil means the system's.
	Roots *x509.CertPool
	// Shared is the cluster-wide cache. It may be nil.
	Shared Cache
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Log receives warnings; nil means slog.Default.
	Log *slog.Logger
}

// Source provides the MTA-STS policies of domains. It is safe for concurrent use.
type Source struct {
	o       Options
	fetcher fetcher
	memory  MemoryCache

	mu sync.Mutex // guards the fields below
	// failures holds each domain's last failed fetch, and flights its fetch in progress.
	failures map[string]failure
	flights  map[string]*flight
}

// failure is a failed fetch.
type failure struct {
	id  string
	at  time.Time
	err error
}

// flight is a fetch in progress. done is closed when it ends.
type flight struct {
	done   chan struct{}
	policy CachedPolicy
	err    error
	// abandoned is set if the fetching caller's context ended first.
	abandoned bool
}

// New returns a Source, filling in defaults for unset options.
func New(o Options) *Source {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	return &Source{o: o, fetcher: fetcher{dial: o.Dial, roots: o.Roots}, failures: map[string]failure{}, flights: map[string]*flight{}}
}

// Result is the result of a policy lookup.
type Result struct {
	// Policy is nil if the domain has no policy, in which case MTA-STS does not apply.
	Policy *Policy
	// Fetched is when the policy was downloaded.
	Fetched time.Time
	// Err is why an announced policy could not be obtained. Policy may still hold an older one.
	Err error
}

// Policy returns the domain's current policy, fetching it if the announced ID is not cached. It may take up to
// a minute.
func (s *Source) Policy(ctx context.Context, domain string) Result {
	domain, err := idna.Lookup.ToASCII(strings.TrimSuffix(domain, "."))
	if err != nil || domain == "" || net.ParseIP(domain) != nil {
		return Result{}
	}
	id, err := s.lookupPolicyID(ctx, domain)
	cached, ok := s.cachedPolicy(ctx, domain, id)
	if id != "" && !(ok && cached.ID == id) {
		var fresh CachedPolicy
		fresh, err = s.fetchOnce(ctx, domain, id, cached)
		if err == nil {
			return Result{Policy: &fresh.Policy, Fetched: fresh.Fetched}
		}
	} else if !errors.Is(err, ErrBadRecord) {
		err = nil // a missing record is not an error
	}
	if !ok {
		return Result{Err: err}
	}
	return Result{Policy: &cached.Policy, Fetched: cached.Fetched, Err: err}
}

// lookupPolicyID returns the policy ID in the domain's TXT record, or "" and an error.
func (s *Source) lookupPolicyID(ctx context.Context, domain string) (string, error) {
	texts, err := s.o.TXT(ctx, "_mta-sts."+domain)
	if err != nil {
		return "", err
	}
	return ParseRecord(texts)
}

// cachedPolicy returns the domain's unexpired cached policy. Unless the local entry already matches id, a
// newer one from the shared cache is preferred.
func (s *Source) cachedPolicy(ctx context.Context, domain, id string) (CachedPolicy, bool) {
	now := s.o.Now()
	cached, ok := s.memory.Load(ctx, domain)
	ok = ok && now.Before(cached.Until)
	if s.o.Shared == nil || (ok && (id == "" || cached.ID == id)) {
		return cached, ok
	}
	shared, known := s.o.Shared.Load(ctx, domain)
	if !known || !now.Before(shared.Until) || (ok && !shared.Fetched.After(cached.Fetched)) {
		return cached, ok
	}
	s.memory.Store(ctx, domain, shared)
	return shared, true
}

// fetchOnce fetches the policy with the given ID, merging concurrent fetches for a domain and backing off
// after a failure. If the fetching caller gives up, a waiting caller takes over. seen is the cached entry that
// the caller found.
func (s *Source) fetchOnce(ctx context.Context, domain, id string, seen CachedPolicy) (CachedPolicy, error) {
	defer tracing.RecordWait(ctx, "mta_sts.fetch", time.Now())
	for {
		s.mu.Lock()
		if last, ok := s.failures[domain]; ok && last.id == id && s.o.Now().Sub(last.at) < fetchBackoff {
			s.mu.Unlock()
			return CachedPolicy{}, last.err
		}
		if current, ok := s.memory.Load(ctx, domain); ok && current.ID == id &&
			(seen.ID != id || current.Fetched.After(seen.Fetched)) && s.o.Now().Before(current.Until) {
			s.mu.Unlock()
			return current, nil // another fetch has finished in the meantime
		}
		f := s.flights[domain]
		if f == nil {
			f = &flight{done: make(chan struct{})}
			s.flights[domain] = f
			s.mu.Unlock()
			s.runFetch(ctx, f, domain, id)
			return f.policy, f.err
		}
		s.mu.Unlock()
		select {
		case <-f.done:
			if !f.abandoned {
				return f.policy, f.err
			}
		case <-ctx.Done():
			return CachedPolicy{}, context.Cause(ctx)
		}
	}
}

// runFetch performs the fetch for f, caches the policy or the failure, and wakes the waiting callers.
func (s *Source) runFetch(ctx context.Context, f *flight, domain, id string) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.flights, domain)
		delete(s.failures, domain)
		f.abandoned = f.err != nil && ctx.Err() != nil
		if f.err != nil && !f.abandoned {
			if len(s.failures) >= maxFailures {
				clear(s.failures)
			}
			s.failures[domain] = failure{id, s.o.Now(), f.err}
		}
		close(f.done)
	}()
	f.err = ErrFetch // the result if fetch panics
	policy, err := s.fetcher.fetch(ctx, domain)
	f.err = err
	if err != nil {
		return
	}
	now := s.o.Now()
	f.policy = CachedPolicy{Policy: policy, ID: id, Fetched: now, Until: now.Add(policy.MaxAge)}
	s.memory.Store(ctx, domain, f.policy)
	if s.o.Shared != nil {
		s.o.Shared.Store(ctx, domain, f.policy)
	}
}

// Run refreshes cached policies daily until ctx ends, so that an attacker gains nothing by blocking one fetch
// (RFC 8461, section 10.2).
func (s *Source) Run(ctx context.Context) error {
	timer := time.NewTimer(refreshInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		now := s.o.Now()
		for _, domain := range s.memory.dueForRefresh(now.Add(-refreshAfter), now) {
			if ctx.Err() != nil {
				return nil
			}
			s.refresh(ctx, domain)
		}
		timer.Reset(refreshInterval - refreshInterval/10 + rand.N(refreshInterval/5)) // jitter, so that nodes do not fetch together
	}
}

// refresh fetches a domain's policy again, unless another node has done so recently.
func (s *Source) refresh(ctx context.Context, domain string) {
	cached, _ := s.memory.Load(ctx, domain)
	if s.o.Shared != nil {
		if shared, ok := s.o.Shared.Load(ctx, domain); ok && s.o.Now().Sub(shared.Fetched) < refreshAfter {
			s.memory.Store(ctx, domain, shared)
			return
		}
	}
	id, err := s.lookupPolicyID(ctx, domain)
	if err == nil {
		_, err = s.fetchOnce(ctx, domain, id, cached)
	}
	// RFC 8461, section 3.3: alert the operator to failed refreshes.
	if err != nil && cached.Policy.Mode != None && ctx.Err() == nil {
		s.o.Log.Warn("failed to refresh an MTA-STS policy; using the cached policy until it expires",
			"domain", domain, "until", cached.Until, "error", err)
	}
}
