package webui

import (
	"context"
	"sync"
	"time"

	"quorumta/internal/system/panics"
)

// queryCache caches query results that are too slow to compute for every page view.
type queryCache struct {
	// running tracks the queries in progress.
	running sync.WaitGroup

	mu      sync.Mutex // guards the fields below and the entries
	entries map[string]*cacheEntry
	closed  bool
}

// cacheEntry is a cached result and the state of its refresh.
type cacheEntry struct {
	at     time.Time
	result any
	// next is the earliest time of the next refresh.
	next time.Time
	// began is when the last refresh started, and took the duration of the last one that finished.
	began time.Time
	took  time.Duration
	// refreshed is closed when the refresh in progress completes. It is nil if there is none.
	refreshed chan struct{}
}

// entryLocked returns the entry for key, creating it if necessary. It clears a cache that has grown too large.
func (s *queryCache) entryLocked(key string) *cacheEntry {
	if s.entries == nil || len(s.entries) > maxCacheEntries {
		s.entries = map[string]*cacheEntry{}
	}
	if s.entries[key] == nil {
		s.entries[key] = &cacheEntry{}
	}
	return s.entries[key]
}

// invalidate clears the cache, so that a user who has changed something sees the effect.
func (s *queryCache) invalidate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = nil
}

// shutdown prevents new queries and waits for those in progress.
func (s *queryCache) shutdown() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.running.Wait()
}

// pace selects the cache policy for a kind of query.
type pace int

const (
	// seldom is for queries that are slow if the queue is large.
	seldom pace = iota
	// often is for data that the overview requires. It comes from other nodes, which may be slow under full
	// load.
	often
	// counts is for data without which a statistics page is empty.
	counts
)

// cachePolicy controls how a cached result is used. A result older than fresh is refreshed in the background.
// Once it is older than good, a page waits up to maxWait for the refresh. A result older than kept is not
// shown.
type cachePolicy struct{ fresh, good, maxWait, kept time.Duration }

var paces = map[pace]cachePolicy{
	seldom: {fresh: 15 * time.Second, good: 20 * time.Second, maxWait: 60 * time.Millisecond, kept: time.Minute},
	often:  {fresh: time.Second, good: 5 * time.Second, maxWait: pageTimeout, kept: 5 * time.Second},
	counts: {fresh: 10 * time.Second, good: 10 * time.Second, maxWait: pageTimeout, kept: 20 * time.Second},
}

// policy returns the entry's cache policy. A seldom query that is quick, or has not run yet, is repeated
// sooner and waited for, so that pages do not lag behind the command line.
func (r *cacheEntry) policy(p pace) cachePolicy {
	t := paces[p]
	if p == seldom && r.took < quickQuery {
		t.fresh = max(time.Second, restFactor*r.took)
		t.good, t.maxWait = max(t.fresh, paces[often].good), max(t.maxWait, quickWait-time.Since(r.began))
	}
	return t
}

const (
	// A query is quick if it takes less than quickQuery. It is repeated after restFactor times its duration,
	// and pages wait for it until quickWait after it began.
	quickQuery = 250 * time.Millisecond
	restFactor = 50
	quickWait  = 500 * time.Millisecond
	// retryDelay is how long to wait before repeating a failed query.
	retryDelay = time.Second
	// maxCacheEntries is the size above which the cache is cleared.
	maxCacheEntries = 1000
)

// cached returns the cached result for key, refreshing it in the background according to p. It returns nil if
// no result is available in time; a late one appears on the next page view. The result is shared by all users
// and must not be modified.
func cached[A any](s *Server, v *visit, key string, p pace, query func(context.Context) (*A, error)) *A {
	s.cache.mu.Lock()
	r := s.cache.entryLocked(key)
	before, _ := r.result.(*A)
	age := time.Since(r.at)
	if r.refreshed == nil && !time.Now().Before(r.next) && !s.cache.closed {
		r.refreshed, r.began = make(chan struct{}), time.Now()
		s.cache.running.Go(func() { refreshEntry(s, v, key, p, r, query) })
	}
	coming, t := r.refreshed, r.policy(p)
	s.cache.mu.Unlock()
	good := t.good
	if v.isLiveUpdate() {
		good = t.fresh // the page is already displayed, so its update can afford to wait
	}
	if coming != nil && !v.prefetch && (before == nil || age >= good) {
		timer := time.NewTimer(t.maxWait)
		defer timer.Stop()
		select {
		case <-coming:
			s.cache.mu.Lock()
			before, _ = r.result.(*A)
			age = time.Since(r.at)
			s.cache.mu.Unlock()
		case <-timer.C:
		case <-v.Context().Done():
		}
	}
	if age < t.kept {
		return before
	}
	return nil
}

// refreshEntry runs a query and stores its result in r.
func refreshEntry[A any](s *Server, v *visit, key string, p pace, r *cacheEntry, query func(context.Context) (*A, error)) {
	ctx, cancel := s.backgroundContext(v, pageTimeout)
	defer cancel()
	var answer *A
	_ = panics.Try(s.o.Log, key, func() {
		var err error
		if answer, err = query(ctx); err != nil {
			answer = nil
		}
	})
	now := time.Now()
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	r.took = now.Sub(r.began)
	if r.next = now.Add(retryDelay); answer != nil { // on failure, keep the previous result
		r.at, r.result, r.next = now, answer, now.Add(r.policy(p).fresh)
	}
	close(r.refreshed)
	r.refreshed = nil
}
