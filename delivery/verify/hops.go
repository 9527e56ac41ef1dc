package verify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

const (
	// positiveTTL and negativeTTL are how long results are cached. The latter is short, since the mailbox may
	// be created soon.
	positiveTTL = 24 * time.Hour
	negativeTTL = 15 * time.Minute
	// failureBackoff is how long a destination is not queried after a failed callout.
	failureBackoff = 30 * time.Second
	// maxCalloutsPerSite limits concurrent callouts to one destination, and maxCacheEntries the size of the
	// cache.
	maxCalloutsPerSite = 5
	maxCacheEntries    = 100_000
)

// Options configure Verifier.
type Options struct {
	// Sites provides the connections.
	Sites *site.Set
	// Router and TLS return the current routers and TLS policy checker. If TLS is nil or returns nil, no
	// policies are looked up.
	Router func() *route.Table
	TLS    func() *tlspolicy.Checker
	// MXRouter routes any domain to its MX hosts, for sender verification.
	MXRouter *route.Table
	// SharedCache shares results with other nodes; nil means there are none.
	SharedCache SharedCache
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// SharedCache is a cluster-wide cache of names, which may evict them early. It is called concurrently and must
// respond quickly.
type SharedCache interface {
	// Noted reports whether Note was called for name within the last keep.
	Noted(ctx context.Context, name string, keep time.Duration) bool
	Note(ctx context.Context, name string, keep time.Duration)
}

// Verifier verifies addresses by callouts to their next hops. It is safe for concurrent use.
type Verifier struct {
	o     Options
	mu    sync.Mutex
	cache map[string]cachedResult
	sites map[string]*calloutSite
}

// cachedResult is a host's cached verdict on an address.
type cachedResult struct {
	accepted bool
	until    time.Time
}

// calloutSite tracks the callouts to one destination and its backoff.
type calloutSite struct {
	// slots is a semaphore for the connections.
	slots        chan struct{}
	backoffUntil time.Time
	lastErr      error
}

// New returns a Verifier with an empty cache.
func New(o Options) *Verifier {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.TLS == nil {
		o.TLS = func() *tlspolicy.Checker { return nil }
	}
	return &Verifier{o: o, cache: map[string]cachedResult{}, sites: map[string]*calloutSite{}}
}

// VerifyRecipient reports whether the next hop accepts facts.Rcpt. It returns false if the routers reject the
// address, and true if its transport does not allow a callout. An error is a temporary failure, such as a 4xx
// reply.
func (h *Verifier) VerifyRecipient(ctx context.Context, input *policy.Input) (bool, error) {
	d, f, err := resolveRecipient(ctx, h.o.Router(), input)
	if err != nil {
		return false, err
	}
	return h.callout(ctx, d, f)
}

// VerifySender reports whether the next hop for input.Sender would accept a DSN to it. If no router matches its domain,
// the MX hosts are queried. The null sender is always valid.
func (h *Verifier) VerifySender(ctx context.Context, input *policy.Input) (bool, error) {
	if input.Sender.IsNull() {
		return true, nil
	}
	dsnInput := *input
	dsnInput.Sender = mail.Address{}
	dsnInput.Rcpt = input.Sender
	d, f, err := resolveRecipient(ctx, h.o.Router(), &dsnInput)
	if err == nil && d.Kind == route.Fail && d.Router == "" && h.o.MXRouter != nil {
		d, f, err = resolveRecipient(ctx, h.o.MXRouter, &dsnInput)
	}
	if err != nil {
		return false, err
	}
	return h.callout(ctx, d, f)
}

// callout reports whether the target of d accepts f.Rcpt, using the cache if possible. If there is no host to
// query, only a Fail decision yields false.
func (h *Verifier) callout(ctx context.Context, d route.Decision, f *policy.Input) (bool, error) {
	if d.Kind != route.Deliver || !h.o.Sites.CanVerify(d.Target) {
		return d.Kind != route.Fail, nil
	}
	target, err := h.o.Sites.WithEgress(d.Target, f, "")
	if err != nil {
		return false, err
	}
	target.LookupTLSPolicy(ctx, h.o.TLS(), &mail.Envelope{})
	key := f.Rcpt.Key() + " at " + target.Key
	if accepted, ok := h.lookupCache(ctx, key); ok {
		return accepted, nil
	}
	s, err := h.acquireSlot(ctx, target.Key)
	if err != nil {
		return false, err
	}
	defer func() { <-s.slots }()
	destination := h.o.Sites.Site(target, site.Origin{})
	reply, failure := destination.VerifyRecipient(ctx, f.Rcpt)
	if failure != nil {
		err := fmt.Errorf("cannot query %s to verify <%s>: %s", failure.Host, f.Rcpt, failure.Reply)
		h.startBackoff(ctx, s, err)
		return false, err
	}
	if !reply.Positive() && reply.Code/100 != 5 {
		return false, fmt.Errorf("the next hop deferred the verification of <%s>: %s", f.Rcpt, reply)
	}
	if concernsClient(destination.Classify(event.ErrorRecipient, reply)) {
		return false, fmt.Errorf("the next hop rejected this relay during the verification of <%s>: %s", f.Rcpt, reply)
	}
	accepted := reply.Positive()
	h.storeResult(key, accepted)
	if h.o.SharedCache != nil {
		h.o.SharedCache.Note(ctx, sharedCacheKey(key, accepted), cacheTTL(accepted))
	}
	return accepted, nil
}

// concernsClient reports whether a rejection is due to a limit on our mail or to the standing of our IP address, so
// that it says nothing about the address that was queried.
func concernsClient(c providers.Class) bool {
	return c.Temporary || (!c.Scope.IsNarrow() && (c.Meaning == providers.TooFast || c.Meaning == providers.Listed || c.Meaning == providers.Reputation))
}

// cacheTTL returns how long a positive or negative result is cached.
func cacheTTL(accepted bool) time.Duration {
	if accepted {
		return positiveTTL
	}
	return negativeTTL
}

// sharedCacheKey returns the name of a result in the cluster-wide cache.
func sharedCacheKey(key string, accepted bool) string {
	if accepted {
		return "takes " + key
	}
	return "refuses " + key
}

// lookupCache returns the result for key from the local or the cluster-wide cache.
func (h *Verifier) lookupCache(ctx context.Context, key string) (accepted, ok bool) {
	h.mu.Lock()
	k, ok := h.cache[key]
	h.mu.Unlock()
	if ok && h.o.Now().Before(k.until) {
		return k.accepted, true
	}
	if h.o.SharedCache != nil {
		for _, accepted := range []bool{false, true} { // if both are cached, the negative one is newer
			if h.o.SharedCache.Noted(ctx, sharedCacheKey(key, accepted), cacheTTL(accepted)) {
				return accepted, true
			}
		}
	}
	return false, false
}

// storeResult adds a result to the local cache, evicting entries if it is full.
func (h *Verifier) storeResult(key string, accepted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.o.Now()
	if len(h.cache) >= maxCacheEntries {
		left := maxCacheEntries / 10 // evict in bulk, so that this scan is rare
		for key, k := range h.cache {
			if now.After(k.until) || left > 0 {
				delete(h.cache, key)
				left--
			}
		}
	}
	h.cache[key] = cachedResult{accepted, now.Add(cacheTTL(accepted))}
}

// errBusy means that no callout slot became free in time.
var errBusy = errors.New("too many address verifications are in progress at the next hop")

// acquireSlot waits for a callout slot at a destination, and fails if that is in backoff. The caller releases
// the slot by receiving from slots.
func (h *Verifier) acquireSlot(ctx context.Context, key string) (*calloutSite, error) {
	h.mu.Lock()
	s := h.sites[key]
	now := h.o.Now()
	if s == nil {
		for key, x := range h.sites { // drop idle destinations; the map is small
			if len(x.slots) == 0 && now.After(x.backoffUntil) {
				delete(h.sites, key)
			}
		}
		s = &calloutSite{slots: make(chan struct{}, maxCalloutsPerSite)}
		h.sites[key] = s
	}
	backoffUntil := s.backoffUntil
	lastErr := s.lastErr
	h.mu.Unlock()
	if now.Before(backoffUntil) {
		return nil, lastErr
	}
	select {
	case s.slots <- struct{}{}:
		return s, nil
	case <-ctx.Done():
		return nil, errBusy
	}
}

// startBackoff suspends callouts to s after a failure, unless the client canceled the request.
func (h *Verifier) startBackoff(ctx context.Context, s *calloutSite, lastErr error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s.backoffUntil = h.o.Now().Add(failureBackoff)
	s.lastErr = lastErr
}
