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
)

// Source is an external directory. It must be safe for concurrent use.
type Source interface {
	// Lookup returns the values for key, or none if it is not found. An error response from a working
	// directory must be wrapped with Refused.
	Lookup(ctx context.Context, key string) ([]string, error)
	Close() error
}

// errRefused marks an error response from a working directory.
var errRefused = errors.New("refused")

// Refused marks err as the response of a working directory, so that it does not cause a backoff for other
// keys.
func Refused(err error) error { return fmt.Errorf("%w: %w", errRefused, err) }

// IsRefused reports whether err was wrapped by Refused.
func IsRefused(err error) bool { return errors.Is(err, errRefused) }

// Options configures a Table. Zero values select the defaults.
type Options struct {
	Name   string
	Source Source
	// Timeout limits one query. The default is 5 s.
	Timeout time.Duration
	// Keep is the cache TTL of a result, by default a minute. KeepMissing is the TTL of "not found", by
	// default a second, so that new users are found promptly. A negative value disables caching.
	Keep, KeepMissing time.Duration
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
	// Questions, if not nil, counts queries by lookup name and result.
	Questions metric.Int64Counter
}

const (
	// maxCachedKeys and maxCachedValues limit the cache. One result may hold all members of a large list.
	mostKept   = 20_000
	mostValues = 1_000_000
	// After maxFailures consecutive failures, a table backs off for minBackoff, doubling with each further
	// failure up to maxBackoff.
	mostFailures = 5
	firstRest    = time.Second
	lastRest     = 30 * time.Second
	// maxKeyBytes is the length of the longest key that is looked up.
	longestKey = 1024
)

// Table is a cached query to a directory, safe for concurrent use.
type Table struct {
	o      Options
	flight singleflight.Group

	mu   sync.Mutex
	kept map[string]answer
	// values is the total number of values in the cache.
	values int
	// failures counts consecutive failures, until is the end of the backoff, and lastErr is the latest error.
	failures int
	until    time.Time
	why      error
}

type answer struct {
	values []string
	until  time.Time
}

// New returns a Table with an empty cache.
func New(o Options) *Table {
	set := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	set(&o.Timeout, 5*time.Second)
	set(&o.Keep, time.Minute)
	set(&o.KeepMissing, time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Table{o: o, kept: map[string]answer{}}
}

// Close closes the source's connections. Queries in progress may fail.
func (t *Table) Close() error { return t.o.Source.Close() }

// Find tries the keys in order, and returns the values of the first one found, and that key. It returns no
// values if none is found, and stops at the first error or when ctx ends.
func (t *Table) Find(ctx context.Context, keys ...string) (values []string, key string, err error) {
	asked := map[string]bool{}
	for _, key := range keys {
		if asked[key] {
			continue
		}
		asked[key] = true
		if values, err = t.one(ctx, key); err != nil || len(values) > 0 {
			if err != nil {
				err = fmt.Errorf("lookup %s: %w", t.o.Name, err)
			}
			return values, key, err
		}
	}
	return nil, "", nil
}

// lookupKey returns the values for one key, from the cache or from a shared query. A key that no directory
// could store is not found.
func (t *Table) one(ctx context.Context, key string) ([]string, error) {
	if key == "" || len(key) > longestKey || !utf8.ValidString(key) || strings.ContainsRune(key, 0) {
		return nil, nil
	}
	t.mu.Lock()
	a, ok := t.kept[key]
	t.mu.Unlock()
	if ok && t.o.Now().Before(a.until) {
		t.count(ctx, "kept")
		return a.values, nil
	}
	asking := t.flight.DoChan(key, func() (any, error) {
		// Other callers may still be waiting for this query after ctx has ended.
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.o.Timeout)
		defer cancel()
		return t.query(bounded, key)
	})
	select {
	case r := <-asking:
		values, _ := r.Val.([]string)
		return values, r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// query queries the source and caches the result, unless the table is backing off.
func (t *Table) query(ctx context.Context, key string) ([]string, error) {
	if err := t.resting(); err != nil {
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
		t.failedLocked(err)
		return nil, err
	}
	t.failures, t.until = 0, time.Time{}
	keep := t.o.Keep
	if len(values) == 0 {
		keep = t.o.KeepMissing
	}
	t.keepLocked(key, answer{values, t.o.Now().Add(keep)})
	return values, nil
}

// checkBackoff returns an error while the table is backing off. After each backoff period, it lets one query
// through as a probe.
func (t *Table) resting() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.o.Now()
	switch {
	case t.failures < mostFailures:
		return nil
	case now.Before(t.until):
		return fmt.Errorf("backing off after %d consecutive failures; last error: %w", t.failures, t.why)
	}
	t.until = now.Add(t.o.Timeout) // this query is the probe
	return nil
}

// recordFailureLocked counts a failure, and starts or extends the backoff. It ignores errors marked by
// Refused.
func (t *Table) failedLocked(err error) {
	if IsRefused(err) {
		return
	}
	t.failures++
	t.why = err
	if t.failures >= mostFailures {
		rest := lastRest
		if n := t.failures - mostFailures; n < 5 {
			rest = min(lastRest, firstRest<<n)
		}
		t.until = t.o.Now().Add(rest)
	}
}

// cacheLocked caches a result. If the cache is full, it evicts expired entries and then arbitrary ones.
func (t *Table) keepLocked(key string, a answer) {
	now := t.o.Now()
	if !a.until.After(now) {
		return
	}
	t.dropLocked(key)
	full := func() bool { return len(t.kept) >= mostKept || t.values+len(a.values) > mostValues }
	if full() {
		for old, x := range t.kept {
			if !x.until.After(now) {
				t.dropLocked(old)
			}
		}
		for old := range t.kept { // map order is random
			if !full() {
				break
			}
			t.dropLocked(old)
		}
	}
	t.kept[key] = a
	t.values += len(a.values)
}

// evictLocked removes key from the cache.
func (t *Table) dropLocked(key string) {
	t.values -= len(t.kept[key].values)
	delete(t.kept, key)
}

// count increments the query counter for a result.
func (t *Table) count(ctx context.Context, result string) {
	if t.o.Questions != nil {
		t.o.Questions.Add(ctx, 1, metric.WithAttributes(attribute.String("lookup", t.o.Name), attribute.String("result", result)))
	}
}

// Part returns the named part of a key: "key", "local" or "domain". It returns false if the key has no such
// part, in which case no directory contains it.
func Part(key, name string) (string, bool) {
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
