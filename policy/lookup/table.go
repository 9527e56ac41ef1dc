package lookup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/singleflight"

	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
	"quorumta/internal/tracing"
)

// Source is an external directory. It must be safe for concurrent use.
type Source interface {
	// Lookup returns the values for key, or none if it is not found. An error response from a working
	// directory must be wrapped with MarkQueryError.
	Lookup(ctx context.Context, key string) ([]string, error)
	Close() error
}

// errQueryFailed marks an error response from a working directory.
var errQueryFailed = errors.New("query failed")

// MarkQueryError marks err as the response of a working directory, so that it does not cause a backoff for other
// keys.
func MarkQueryError(err error) error { return fmt.Errorf("%w: %w", errQueryFailed, err) }

// IsQueryError reports whether err was wrapped by MarkQueryError.
func IsQueryError(err error) bool { return errors.Is(err, errQueryFailed) }

// Options configures a Table. Zero values select the defaults.
type Options struct {
	Name   string
	Source Source
	// Timeout limits one query. The default is 5 s.
	Timeout time.Duration
	// CacheTTL is the cache TTL of a result, by default a minute. NegativeTTL is the TTL of "not found", by
	// default a second, so that new users are found promptly. A negative value disables caching.
	CacheTTL, NegativeTTL time.Duration
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
	// Queries, if not nil, counts queries by lookup name and result.
	Queries metric.Int64Counter
}

const (
	// maxCachedKeys and maxCachedValues limit the cache. One result may hold all members of a large list.
	maxCachedKeys   = 20_000
	maxCachedValues = 1_000_000
	// After maxFailures consecutive failures, a table backs off for minBackoff, doubling with each further
	// failure up to maxBackoff.
	maxFailures = 5
	minBackoff  = time.Second
	maxBackoff  = 30 * time.Second
	// maxKeyBytes is the length of the longest key that is looked up.
	maxKeyBytes = 1024
)

// Table is a cached query to a directory, safe for concurrent use.
type Table struct {
	o      Options
	flight singleflight.Group

	mu    sync.Mutex
	cache map[string]cacheEntry
	// cachedValues is the total number of values in the cache.
	cachedValues int
	// failures counts consecutive failures, until is the end of the backoff, and lastErr is the latest error.
	failures     int
	backoffUntil time.Time
	lastErr      error
}

type cacheEntry struct {
	values    []string
	expiresAt time.Time
}

// NewTable returns a Table with an empty cache.
func NewTable(o Options) *Table {
	set := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	set(&o.Timeout, 5*time.Second)
	set(&o.CacheTTL, time.Minute)
	set(&o.NegativeTTL, time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Table{o: o, cache: map[string]cacheEntry{}}
}

// Close closes the source's connections. Queries in progress may fail.
func (t *Table) Close() error { return t.o.Source.Close() }

// Find tries the keys in order, and returns the values of the first one found, and that key. It returns no
// values if none is found, and stops at the first error or when ctx ends.
func (t *Table) Find(ctx context.Context, keys ...string) (values []string, key string, err error) {
	queried := map[string]bool{}
	for _, key := range keys {
		if queried[key] {
			continue
		}
		queried[key] = true
		values, err = t.lookupKey(ctx, key)
		if err != nil || len(values) > 0 {
			if err != nil {
				err = fmt.Errorf("lookup %s: %w", t.o.Name, err)
				err = errutil.WrapDependency(ctx, errutil.Dependency{Kind: errutil.DependencyLookup, Name: t.o.Name}, err)
			}
			return values, key, err
		}
	}
	return nil, "", nil
}

// lookupKey returns the values for one key, from the cache or from a shared query. A key that no directory
// could store is not found.
func (t *Table) lookupKey(ctx context.Context, key string) ([]string, error) {
	if key == "" || len(key) > maxKeyBytes || !utf8.ValidString(key) || strings.ContainsRune(key, 0) {
		return nil, nil
	}
	t.mu.Lock()
	cached, ok := t.cache[key]
	t.mu.Unlock()
	if ok && t.o.Now().Before(cached.expiresAt) {
		// "kept" is the metric's label for a cache hit.
		t.count(ctx, "kept")
		return cached.values, nil
	}
	ctx, span := tracing.Start(ctx, "lookup")
	values, err := t.awaitQuery(ctx, key)
	if span.IsRecording() {
		span.SetAttributes(attribute.String("quorumta.lookup", t.o.Name), attribute.Bool("quorumta.lookup.found", len(values) > 0))
	}
	tracing.End(span, err)
	return values, err
}

// awaitQuery starts a query for the key, unless one is running, and waits for its result.
func (t *Table) awaitQuery(ctx context.Context, key string) ([]string, error) {
	pending := t.flight.DoChan(key, func() (any, error) {
		// Other callers may still be waiting for this query after ctx has ended.
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.o.Timeout)
		defer cancel()
		return t.query(bounded, key)
	})
	select {
	case r := <-pending:
		values, _ := r.Val.([]string)
		return values, r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// query queries the source and caches the result, unless the table is backing off.
func (t *Table) query(ctx context.Context, key string) ([]string, error) {
	if err := t.checkBackoff(); err != nil {
		t.count(ctx, "resting")
		return nil, err
	}
	values, err := t.o.Source.Lookup(ctx, key)
	switch {
	case err != nil:
		t.count(ctx, "error")
	case len(values) == 0:
		t.count(ctx, "none")
	default:
		t.count(ctx, "found")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.recordFailureLocked(err)
		return nil, err
	}
	t.failures = 0
	t.backoffUntil = time.Time{}
	ttl := t.o.CacheTTL
	if len(values) == 0 {
		ttl = t.o.NegativeTTL
	}
	t.cacheLocked(key, cacheEntry{values, t.o.Now().Add(ttl)})
	return values, nil
}

// checkBackoff returns an error while the table is backing off. After each backoff period, it lets one query
// through as a probe.
func (t *Table) checkBackoff() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.o.Now()
	switch {
	case t.failures < maxFailures:
		return nil
	case now.Before(t.backoffUntil):
		return fmt.Errorf("backing off after %d consecutive failures; last error: %w", t.failures, t.lastErr)
	}
	t.backoffUntil = now.Add(t.o.Timeout) // this query is the probe
	return nil
}

// recordFailureLocked counts a failure, and starts or extends the backoff. It ignores errors marked by
// Refused.
func (t *Table) recordFailureLocked(err error) {
	if IsQueryError(err) {
		return
	}
	t.failures++
	t.lastErr = err
	if t.failures >= maxFailures {
		backoff := timeutil.Backoff{Min: minBackoff, Max: maxBackoff}.Delay(t.failures - maxFailures)
		t.backoffUntil = t.o.Now().Add(backoff)
	}
}

// cacheLocked caches a result. If the cache is full, it evicts expired entries and then arbitrary ones.
func (t *Table) cacheLocked(key string, a cacheEntry) {
	now := t.o.Now()
	if !a.expiresAt.After(now) {
		return
	}
	t.evictLocked(key)
	full := func() bool { return len(t.cache) >= maxCachedKeys || t.cachedValues+len(a.values) > maxCachedValues }
	if full() {
		for old, x := range t.cache {
			if !x.expiresAt.After(now) {
				t.evictLocked(old)
			}
		}
		for old := range t.cache { // map order is random
			if !full() {
				break
			}
			t.evictLocked(old)
		}
	}
	t.cache[key] = a
	t.cachedValues += len(a.values)
}

// evictLocked removes key from the cache.
func (t *Table) evictLocked(key string) {
	t.cachedValues -= len(t.cache[key].values)
	delete(t.cache, key)
}

// count increments the query counter for a result.
func (t *Table) count(ctx context.Context, result string) {
	if t.o.Queries != nil {
		t.o.Queries.Add(ctx, 1, metric.WithAttributes(attribute.String("lookup", t.o.Name), attribute.String("result", result)))
	}
}

// KeyPart returns the named part of a key: "key", "local" or "domain". It returns false if the key has no such
// part, in which case no directory contains it.
func KeyPart(key, name string) (string, bool) {
	at := strings.LastIndexByte(key, '@')
	switch {
	case name == "key":
		return key, true
	case name == "local" && at < 0:
		return key, true
	case name == "local":
		return key[:at], at > 0
	}
	return key[at+1:], at >= 0
}
