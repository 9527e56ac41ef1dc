package mtasts

import (
	"context"
	"sync"
	"time"
)

// CachedPolicy is a cached policy, valid until Until.
type CachedPolicy struct {
	Policy Policy `json:"Policy"`
	// ID is the policy ID from the TXT record.
	ID string `json:"ID"`
	// Fetched is the time of the download, and Until is Policy.MaxAge later.
	Fetched time.Time `json:"Fetched"`
	Until   time.Time `json:"Until"`
}

// Cache stores policies across nodes and restarts. It is called concurrently. It may lose entries, since each
// process has its own cache and missing policies are fetched again.
type Cache interface {
	// Load returns the domain's cached policy, even if it has expired.
	Load(ctx context.Context, domain string) (CachedPolicy, bool)
	// Store caches a policy until it expires.
	Store(ctx context.Context, domain string, r CachedPolicy)
}

// maxCachedPolicies limits the size of a MemoryCache.
const maxCachedPolicies = 16384

// MemoryCache is an in-process Cache. The zero value is empty and ready to use.
type MemoryCache struct {
	mu       sync.Mutex
	policies map[string]CachedPolicy
}

// Load implements Cache.
func (m *MemoryCache) Load(_ context.Context, domain string) (CachedPolicy, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, ok := m.policies[domain]
	return r, ok
}

// Store implements Cache. If the cache is full, it evicts an entry first.
func (m *MemoryCache) Store(_ context.Context, domain string, r CachedPolicy) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.policies == nil {
		m.policies = map[string]CachedPolicy{}
	}
	if _, ok := m.policies[domain]; !ok && len(m.policies) >= maxCachedPolicies {
		m.evictLocked()
	}
	m.policies[domain] = r
}

// evictLocked removes the policy that expires first among a sample of 16.
func (m *MemoryCache) evictLocked() {
	victim := ""
	sampled := 0
	for domain, r := range m.policies { // map order is random
		if sampled == 0 || r.Until.Before(m.policies[victim].Until) {
			victim = domain
		}
		sampled++
		if sampled == 16 {
			break
		}
	}
	delete(m.policies, victim)
}

// dueForRefresh returns the domains whose unexpired policies were fetched before the given time.
func (m *MemoryCache) dueForRefresh(before, now time.Time) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var domains []string
	for domain, r := range m.policies {
		if now.Before(r.Until) && r.Fetched.Before(before) {
			domains = append(domains, domain)
		}
	}
	return domains
}
