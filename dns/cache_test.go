package dns

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

const testCacheBytes = 100_000

// testCache is a cache with a fake resolver that counts queries and prefetches.
type testCache struct {
	*cache
	queries    atomic.Int32
	prefetches atomic.Int32
	now        answer
	slow       time.Duration
}

func newTestCache(t *testing.T, a answer) *testCache {
	h := &testCache{now: a}
	h.cache = newCache(testCacheBytes, func(ctx context.Context, _ question) answer {
		h.queries.Add(1)
		select {
		case <-time.After(h.slow):
			return h.now
		case <-ctx.Done():
			return answer{err: ctx.Err()}
		}
	}, func() { h.prefetches.Add(1) })
	t.Cleanup(h.close)
	return h
}

func TestCacheEntriesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{err: ErrNoData, ttl: time.Minute})
		for range 5 {
			h.get(t.Context(), question{"a.", dns.TypeA})
			time.Sleep(25 * time.Second)
		}
		if h.queries.Load() != 2 {
			t.Errorf("asked %d times in 100 s, want 2", h.queries.Load())
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{ttl: time.Minute})
		for i := range 1000 {
			h.get(t.Context(), question{fmt.Sprint(i), dns.TypeA})
		}
		if most := testCacheBytes / entryOverhead; h.size() > most || h.size() < most*9/10 {
			t.Errorf("%d negative answers are cached, want almost %d", h.size(), most)
		}
		h.now.recordBytes = testCacheBytes / 5
		for i := range 50 {
			h.get(t.Context(), question{fmt.Sprint("big", i), dns.TypeA})
		}
		if h.bytes > testCacheBytes || h.size() < 4 {
			t.Errorf("cache has %d entries of %d bytes, want at least 4 within the limit", h.size(), h.bytes)
		}
		h.flush()
		if h.bytes != 0 {
			t.Errorf("cache size after flush = %d bytes, want 0", h.bytes)
		}
	})
}

func TestExpiredEntriesAreDroppedBeforeTheCacheIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{ttl: time.Minute})
		for i := range 400 {
			h.get(t.Context(), question{fmt.Sprint(i), dns.TypeA})
			if i >= 100 {
				time.Sleep(time.Minute)
			}
		}
		if h.size() != 1 {
			t.Errorf("%d entries, want only the last", h.size())
		}
	})
}

// Each domain has the answers that routing asks for: MX, A, no AAAA, and no MTA-STS record.
func TestCacheHoldsTensOfThousandsOfDomainsWithinItsLimit(t *testing.T) {
	const domains = 40_000
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	before := heap()
	c := newCache(maxCacheBytes, nil, nil)
	put := func(name string, qtype uint16, records ...dns.RR) {
		a := answer{records: records, recordBytes: recordBytes(records), origin: Origin{Name: strings.Clone(name)}}
		c.putLocked(question{name, qtype}, &entry{answer: a, until: time.Now().Add(time.Hour)})
	}
	for i := range domains {
		domain := fmt.Sprintf("customer%d.example.", i)
		put(domain, dns.TypeMX, &dns.MX{Hdr: dns.RR_Header{Name: strings.Clone(domain)}, Mx: "mx." + domain})
		put("mx."+domain, dns.TypeA, &dns.A{Hdr: dns.RR_Header{Name: "mx." + domain}, A: []byte{192, 0, 2, 1}})
		put("mx."+domain, dns.TypeAAAA)
		put("_mta-sts."+domain, dns.TypeTXT)
	}
	if used := heap() - before; c.size() != 4*domains || used > c.bytes*11/10 {
		t.Errorf("%d entries take %d bytes and count as %d, want %d entries that count in full", c.size(), used, c.bytes, 4*domains)
	}
}

// Concurrent lookups share one query, which continues when the first caller gives up.
func TestCacheMergesConcurrentQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{err: ErrNoData, ttl: time.Minute})
		h.slow = time.Second
		q := question{"a.", dns.TypeA}
		impatient, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		var group sync.WaitGroup
		group.Go(func() {
			if a, _ := h.get(impatient, q); !isContextError(a.err) {
				t.Errorf("get() error = %v, want a context error", a.err)
			}
		})
		synctest.Wait()
		for range 20 {
			group.Go(func() {
				if a, _ := h.get(t.Context(), q); a.err != ErrNoData {
					t.Errorf("got %v, want %v", a.err, ErrNoData)
				}
			})
		}
		group.Wait()
		if h.queries.Load() != 1 {
			t.Errorf("asked %d times, want once", h.queries.Load())
		}
	})
}

// A popular name is refreshed in the background before it expires. A rarely used one is not.
func TestPopularNamesArePrefetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{origin: Origin{Name: "first"}, ttl: 100 * time.Second})
		h.slow = time.Second
		busy, idle := question{"busy.", dns.TypeMX}, question{"idle.", dns.TypeMX}
		for range prefetchMinHits {
			h.get(t.Context(), busy)
		}
		h.get(t.Context(), idle)
		time.Sleep(94 * time.Second)
		h.now.origin.Name = "second"
		start := time.Now()
		if a, hit := h.get(t.Context(), busy); !hit || a.origin.Name != "first" || time.Since(start) != 0 {
			t.Errorf("get() = %q, hit %t, after %v; want the first answer from the cache at once", a.origin.Name, hit, time.Since(start))
		}
		h.get(t.Context(), idle)
		time.Sleep(2 * time.Second)
		if a, hit := h.get(t.Context(), busy); !hit || a.origin.Name != "second" || h.queries.Load() != 3 || h.prefetches.Load() != 1 {
			t.Errorf("get() = %q, hit %t, with %d queries and %d prefetches; want second, true, 3, 1",
				a.origin.Name, hit, h.queries.Load(), h.prefetches.Load())
		}
	})
}

// A failed prefetch leaves the answer cached until it expires, but no longer.
func TestFailedPrefetchKeepsCachedAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{ttl: 100 * time.Second})
		q := question{"busy.", dns.TypeMX}
		for range prefetchMinHits {
			h.get(t.Context(), q)
		}
		h.now = answer{err: ErrTemporary, ttl: failureTTL}
		time.Sleep(95 * time.Second)
		h.get(t.Context(), q)
		synctest.Wait()
		if a, _ := h.get(t.Context(), q); a.err != nil || h.prefetches.Load() == 0 {
			t.Errorf("get() error = %v with %d prefetches, want nil and at least one", a.err, h.prefetches.Load())
		}
		time.Sleep(5 * time.Second)
		if a, _ := h.get(t.Context(), q); !errors.Is(a.err, ErrTemporary) {
			t.Errorf("get() after expiry: error = %v, want ErrTemporary", a.err)
		}
	})
}

// Popular names are prefetched even when unresponsive names occupy all query slots.
func TestPrefetchWorksWhenQuerySlotsAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{ttl: 100 * time.Second})
		busy := question{"busy.", dns.TypeMX}
		for range prefetchMinHits {
			h.get(t.Context(), busy)
		}
		time.Sleep(95 * time.Second)
		h.slow = time.Hour
		for i := range 2 * maxFlights {
			go h.get(t.Context(), question{fmt.Sprint(i, ".silent."), dns.TypeMX})
		}
		synctest.Wait()
		h.slow = time.Second
		h.get(t.Context(), busy)
		time.Sleep(10 * time.Second)
		start := time.Now()
		if _, hit := h.get(t.Context(), busy); !hit || time.Since(start) > 0 {
			t.Errorf("get() hit = %t after %v, want an immediate hit", hit, time.Since(start))
		}
	})
}

// Queries beyond the limit wait for a slot until their context ends.
func TestConcurrentQueriesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{err: ErrNoData, ttl: time.Minute})
		h.slow = time.Second
		var group sync.WaitGroup
		for i := range maxFlights {
			group.Go(func() { h.get(t.Context(), question{fmt.Sprint(i), dns.TypeA}) })
		}
		synctest.Wait()
		impatient, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		group.Go(func() {
			if a, _ := h.get(impatient, question{"impatient.", dns.TypeA}); !isContextError(a.err) {
				t.Errorf("get() error = %v, want a context error", a.err)
			}
		})
		group.Go(func() {
			start := time.Now()
			if a, _ := h.get(t.Context(), question{"patient.", dns.TypeA}); a.err != ErrNoData || time.Since(start) != 2*time.Second {
				t.Errorf("get() error = %v after %v, want ErrNoData after 2s", a.err, time.Since(start))
			}
		})
		synctest.Wait()
		if h.queries.Load() != maxFlights {
			t.Errorf("%d queries in progress, want maxFlights", h.queries.Load())
		}
		group.Wait()
	})
}

// The result of a query that is in progress during a flush is not cached.
func TestFlushDiscardsQueriesInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCache(t, answer{origin: Origin{Name: "old"}, ttl: time.Minute})
		h.slow = time.Second
		q := question{"a.", dns.TypeA}
		h.get(t.Context(), question{"b.", dns.TypeA})
		var group sync.WaitGroup
		group.Go(func() {
			if a, _ := h.get(t.Context(), q); a.origin.Name != "old" {
				t.Errorf("get() = %q, want old", a.origin.Name)
			}
		})
		synctest.Wait()
		h.flush()
		group.Wait()
		if h.size() != 0 {
			t.Errorf("cache has %d entries after flush, want 0", h.size())
		}
	})
}
