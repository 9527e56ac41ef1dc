package dns

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// maxFlights limits concurrent queries. Further callers wait for a slot.
	maxFlights = 256
	// maxPrefetches limits concurrent prefetches. They have their own slots, so that popular names stay cached
	// even while thousands of other queries time out.
	maxPrefetches = 32
	// prefetchMinHits is the number of cache hits after which an answer is refreshed before it expires.
	prefetchMinHits = 3
	// entryOverhead is the memory that an entry and its slot in the map take, without names and records.
	entryOverhead = 224
)

// question is an absolute name and a record type.
type question struct {
	name  string
	qtype uint16
}

// answer is the cacheable result of a query: records or an error.
type answer struct {
	records []dns.RR
	origin  Origin
	err     error
	// ttl is how long the answer may be cached.
	ttl time.Duration
	// recordBytes is the memory that the records take.
	recordBytes int
}

type entry struct {
	answer
	until time.Time
	// hits counts cache hits.
	hits int
}

// bytes estimates the memory that the entry for q takes.
func (e *entry) bytes(q question) int {
	return entryOverhead + len(q.name) + len(e.origin.Name) + e.recordBytes
}

// flight is a query in progress; done is closed when its answer is set. The query continues after its callers
// give up, so that the next caller finds the result in the cache.
type flight struct {
	done chan struct{}
	answer
	// prefetch is set if the query refreshes an entry that is still valid.
	prefetch bool
}

// queryFunc resolves a question. It is called with no lock held.
type queryFunc func(context.Context, question) answer

// cache stores answers and merges concurrent queries for the same question.
type cache struct {
	maxBytes int
	resolve  queryFunc
	// onPrefetch is called when a prefetch starts.
	onPrefetch    func()
	slots         chan struct{}
	prefetchSlots chan struct{} // semaphore for prefetches

	ctx      context.Context // canceled by close
	cancel   context.CancelFunc
	inFlight sync.WaitGroup

	mu         sync.Mutex // guards the fields below
	closed     bool
	generation int // incremented by flush
	bytes      int // the memory that the entries take
	entries    map[question]*entry
	flights    map[question]*flight
}

// newCache returns a cache whose entries take up to maxBytes of memory. It calls lookup on a miss, and onPrefetch for
// each prefetch.
func newCache(maxBytes int, lookup queryFunc, onPrefetch func()) *cache {
	c := &cache{
		maxBytes: maxBytes, resolve: lookup, onPrefetch: onPrefetch, slots: make(chan struct{}, maxFlights), prefetchSlots: make(chan struct{}, maxPrefetches),
	}
	c.entries = map[question]*entry{}
	c.flights = map[question]*flight{}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// close cancels all queries and waits for them to finish.
func (c *cache) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.inFlight.Wait()
}

// flush drops all entries. The results of queries in progress will not be cached.
func (c *cache) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
	clear(c.flights)
	c.bytes = 0
	c.generation++
}

// size returns the number of cached entries.
func (c *cache) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.entries)
}

// get returns the cached answer to q, joins a query in progress, or starts one. hit is true if the caller did
// not have to compete for a query slot or found the answer cached.
func (c *cache) get(ctx context.Context, q question) (a answer, hit bool) {
	if a, f := c.findOrStart(q, false); f == nil {
		if a != nil {
			return *a, true
		}
	} else {
		return f.wait(ctx), true
	}
	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return answer{err: ctx.Err()}, false
	}
	known, f := c.findOrStart(q, true)
	if known != nil {
		return *known, true
	}
	return f.wait(ctx), false
}

// findOrStart returns the cached answer to q or the query in progress for it. If there is neither and hasSlot is set,
// it starts a query. hasSlot means that the caller has acquired c.slots, the semaphore that limits concurrent queries;
// it is released if no query is needed. A cache hit can start a prefetch.
func (c *cache) findOrStart(q question, hasSlot bool) (*answer, *flight) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[q]
	f, inFlight := c.flights[q]
	now := time.Now()
	switch {
	case ok && now.Before(e.until):
		e.hits++
		if hasSlot {
			<-c.slots
		}
		if !inFlight && e.needsPrefetch(now) {
			c.prefetchLocked(q)
		}
		return &e.answer, nil
	case inFlight:
		if hasSlot {
			<-c.slots
		}
		return nil, f
	case hasSlot:
		return nil, c.startLocked(q, false)
	}
	return nil, nil
}

// needsPrefetch reports whether e is a popular positive answer in the last tenth of its TTL.
func (e *entry) needsPrefetch(now time.Time) bool {
	return e.err == nil && e.hits >= prefetchMinHits && e.until.Sub(now) <= e.ttl/10
}

// prefetchLocked refreshes an answer that is about to expire, if a prefetch slot is free. Mail to busy domains
// therefore does not wait for DNS.
func (c *cache) prefetchLocked(q question) {
	select {
	case c.prefetchSlots <- struct{}{}:
		c.startLocked(q, true)
		c.onPrefetch()
	default:
	}
}

// startLocked starts a query in the background. The query takes over the caller's slot and releases it when
// done.
func (c *cache) startLocked(q question, isPrefetch bool) *flight {
	slots := c.slots
	if isPrefetch {
		slots = c.prefetchSlots
	}
	f := &flight{done: make(chan struct{}), prefetch: isPrefetch, err: context.Canceled}
	if c.closed {
		<-slots
		close(f.done)
		return f
	}
	c.flights[q] = f
	generation := c.generation
	c.inFlight.Go(func() {
		a := c.resolve(c.ctx, q)
		c.mu.Lock()
		defer c.mu.Unlock()
		f.answer = a
		if c.generation == generation {
			delete(c.flights, q)
			c.storeResultLocked(q, f)
		}
		close(f.done)
		<-slots
	})
	return f
}

// storeResultLocked caches the result of a query. A failed prefetch leaves the existing entry in place.
func (c *cache) storeResultLocked(q question, f *flight) {
	if f.ttl <= 0 || isContextError(f.err) || (f.prefetch && errors.Is(f.err, ErrTemporary)) {
		return
	}
	c.putLocked(q, &entry{answer: f.answer, until: time.Now().Add(f.ttl)})
}

// wait returns the query's answer, or the context's error if ctx ends first.
func (f *flight) wait(ctx context.Context) answer {
	select {
	case <-f.done:
		return f.answer
	case <-ctx.Done():
		return answer{err: ctx.Err()}
	}
}

// putLocked stores an entry, evicting others to stay within the limit. It also drops entries that have expired, so
// that the cache is only as large as the recent mail needs.
func (c *cache) putLocked(q question, e *entry) {
	c.dropLocked(q)
	for range 2 { // more than are added, so that the cache can shrink
		if victim, until := c.victimLocked(); !time.Now().Before(until) {
			c.dropLocked(victim)
		}
	}
	for len(c.entries) > 0 && c.bytes+e.bytes(q) > c.maxBytes {
		victim, _ := c.victimLocked()
		c.dropLocked(victim)
	}
	c.entries[q] = e
	c.bytes += e.bytes(q)
}

// dropLocked removes the entry for q, if there is one.
func (c *cache) dropLocked(q question) {
	if old, ok := c.entries[q]; ok {
		c.bytes -= old.bytes(q)
		delete(c.entries, q)
	}
}

// victimLocked picks the entry to evict: the one that expires first among a sample of 8.
func (c *cache) victimLocked() (victim question, until time.Time) {
	sampled := 0
	for candidate, old := range c.entries { // map order is random
		if sampled == 0 || old.until.Before(until) {
			victim = candidate
			until = old.until
		}
		sampled++
		if sampled == 8 {
			break
		}
	}
	return victim, until
}

// isContextError reports whether err comes from a canceled or expired context rather than from DNS.
func isContextError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
