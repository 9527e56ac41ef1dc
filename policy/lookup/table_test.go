package lookup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeSource is a directory that takes a second per query.
type fakeSource struct {
	mu      sync.Mutex
	results map[string][]string
	broken  error
	queries []string
}

func (b *fakeSource) Lookup(ctx context.Context, key string) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queries = append(b.queries, key)
	b.mu.Unlock()
	defer b.mu.Lock()
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return b.results[key], b.broken
}

func (b *fakeSource) Close() error { return nil }

func (b *fakeSource) set(broken error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.broken = broken
}

func (b *fakeSource) queryCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.queries)
}

func TestFindCachesResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeSource{results: map[string][]string{"a@x": {"1", "2"}, "@x": {"all"}}}
		table := NewTable(Options{Name: "b", Source: b, NegativeTTL: 10 * time.Second})
		find := func(keys ...string) string {
			values, key, err := table.Find(t.Context(), keys...)
			if err != nil {
				t.Error(err)
			}
			return key + " " + strings.Join(values, ",")
		}
		if got := find("a@x", "@x"); got != "a@x 1,2" || b.queryCount() != 1 {
			t.Errorf("Find() = %s after %d queries, want a@x 1,2 after 1", got, b.queryCount())
		}
		if got := find("b@x", "b", "b", "@x"); got != "@x all" || b.queryCount() != 4 {
			t.Errorf("Find() = %s after %d queries, want @x all after 4", got, b.queryCount())
		}
		if got := find("b@x", "", "a\x00", "\xff", strings.Repeat("a", 2000)); got != " " || b.queryCount() != 4 {
			t.Errorf("Find() = %s after %d queries, want nothing after 4", got, b.queryCount())
		}
		time.Sleep(11 * time.Second) // negative entries expire, positive ones do not
		find("b@x")
		find("a@x")
		if b.queryCount() != 5 {
			t.Errorf("%d queries after the negative TTL, want 5", b.queryCount())
		}
		time.Sleep(time.Minute)
		find("a@x")
		if b.queryCount() != 6 {
			t.Errorf("%d queries after the TTL, want 6", b.queryCount())
		}
	})
}

func TestNewKeyIsFoundAfterOneSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeSource{results: map[string][]string{}}
		table := NewTable(Options{Source: b})
		if values, _, err := table.Find(t.Context(), "new@x"); err != nil || len(values) > 0 {
			t.Fatalf("Find() = %q, %v; want no values", values, err)
		}
		b.mu.Lock()
		b.results["new@x"] = []string{"box"}
		b.mu.Unlock()
		time.Sleep(time.Second)
		if values, _, err := table.Find(t.Context(), "new@x"); err != nil || len(values) != 1 {
			t.Errorf("Find() = %q, %v; want one value", values, err)
		}
	})
}

// A caller that gives up does not cancel the query for the others.
func TestConcurrentLookupsShareOneQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeSource{results: map[string][]string{"a": {"1"}}}
		table := NewTable(Options{Source: b})
		shortCtx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		var pending sync.WaitGroup
		pending.Go(func() {
			if _, _, err := table.Find(shortCtx, "a"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Find() with a short deadline: error = %v, want a timeout", err)
			}
		})
		synctest.Wait()
		for range 20 {
			pending.Go(func() {
				if values, _, err := table.Find(t.Context(), "a"); err != nil || len(values) != 1 {
					t.Errorf("Find() = %v, %v; want one value", values, err)
				}
			})
		}
		pending.Wait()
		if b.queryCount() != 1 {
			t.Errorf("%d queries, want 1", b.queryCount())
		}
	})
}

// The table recovers with the source. Refused errors cause no backoff.
func TestFailingSourceBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeSource{results: map[string][]string{}, broken: errors.New("connection refused")}
		table := NewTable(Options{Name: "staff", Source: b})
		n := 0
		query := func() error {
			n++
			_, _, err := table.Find(t.Context(), fmt.Sprint(n))
			return err
		}
		for range maxFailures {
			if err := query(); err == nil || err.Error() != "lookup staff: connection refused" {
				t.Errorf("Find() error = %v, want the source's error", err)
			}
		}
		start := time.Now()
		if err := query(); err == nil ||
			!strings.Contains(err.Error(), "backing off after 5 consecutive failures; last error: connection refused") || time.Since(start) > 0 {
			t.Errorf("Find() error = %v after %v, want an immediate backoff error", err, time.Since(start))
		}
		for time.Since(start) < 10*time.Minute {
			if query() == nil {
				t.Fatal("Find() succeeded while the source is failing")
			}
			time.Sleep(100 * time.Millisecond)
		}
		if q := b.queryCount() - maxFailures; q < 18 || q > 25 {
			t.Errorf("%d queries in ten minutes, want 18 to 25", q)
		}
		b.set(nil)
		time.Sleep(maxBackoff)
		for range 3 {
			if err := query(); err != nil {
				t.Errorf("Find() after recovery: %v", err)
			}
		}
		b.set(MarkQueryError(errors.New("syntax error")))
		for range 3 * maxFailures {
			if err := query(); err == nil || strings.Contains(err.Error(), "backing off") {
				t.Errorf("Find() error = %v, want the refusal without a backoff", err)
			}
		}
	})
}

func TestQueryTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(Options{Source: &fakeSource{}, Timeout: 300 * time.Millisecond})
		start := time.Now()
		if _, _, err := table.Find(t.Context(), "a"); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 300*time.Millisecond {
			t.Errorf("Find() error = %v after %v, want a timeout after 300ms", err, time.Since(start))
		}
	})
}

func TestCacheLimitsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(Options{Source: &fakeSource{}, NegativeTTL: time.Hour})
		table.mu.Lock()
		for i := range maxCachedKeys + 100 {
			table.cacheLocked(fmt.Sprint(i), cacheEntry{expiresAt: time.Now().Add(time.Hour)})
		}
		n := len(table.cache)
		table.mu.Unlock()
		if n != maxCachedKeys {
			t.Errorf("the cache has %d keys, want %d", n, maxCachedKeys)
		}
	})
}

func TestCacheLimitsValues(t *testing.T) {
	b := &fakeSource{results: map[string][]string{}}
	for _, key := range []string{"a", "b", "c", "d"} {
		b.results[key] = make([]string, maxCachedValues*2/5)
	}
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(Options{Source: b})
		for _, key := range []string{"a", "b", "c", "d", "d"} {
			if values, _, err := table.Find(t.Context(), key); err != nil || len(values) != maxCachedValues*2/5 {
				t.Errorf("Find(%s) = %d values, %v; want all values", key, len(values), err)
			}
		}
		if len(table.cache) != 2 || table.cachedValues != maxCachedValues*4/5 || b.queryCount() != 4 {
			t.Errorf("the cache has %d keys with %d values after %d queries, want 2 with %d after 4",
				len(table.cache), table.cachedValues, b.queryCount(), maxCachedValues*4/5)
		}
	})
}
