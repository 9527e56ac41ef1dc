package webui

import (
	"context"
	"fmt"
	"sync"
	"time"

	"quorumta/internal/goroutine"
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
	computedAt time.Time
	result     any
	// nextRefresh is the earliest time of the next refresh.
	nextRefresh time.Time
	// startedAt is when the last refresh started, and duration the duration of the last one that finished.
	startedAt time.Time
	duration  time.Duration
	// refreshed is closed when the refresh in progress completes. It is nil if there is none.
	refreshed chan struct{}
}

// entryLocked returns the entry for key, creating it if necessary. It clears a cache that has grown too large.
func (c *queryCache) entryLocked(key string) *cacheEntry {
	if c.entries == nil || len(c.entries) > maxCacheEntries {
		c.entries = map[string]*cacheEntry{}
	}
	if c.entries[key] == nil {
		c.entries[key] = &cacheEntry{}
	}
	return c.entries[key]
}

// invalidate clears the cache, so that a user who has changed something sees the effect.
func (c *queryCache) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = nil
}

// shutdown prevents new queries and waits for those in progress.
func (c *queryCache) shutdown() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.running.Wait()
}

// queryClass selects the cache policy for a kind of query.
type queryClass int

const (
	// slowQuery is for queries that are slow if the queue is large.
	slowQuery queryClass = iota
	// backlogQuery is for the count of waiting mail. The nodes limit how often they scan a large queue.
	backlogQuery
	// overviewQuery is for data that the overview requires. It comes from other nodes, which may be slow under full
	// load.
	overviewQuery
	// statsQuery is for data without which a statistics page is empty.
	statsQuery
	// historyQuery is for queries that read the whole history, which can take minutes.
	historyQuery
)

// cachePolicy controls how a cached result is used. A result older than fresh is refreshed in the background.
// Once it is older than good, a page waits up to maxWait for the refresh. A result older than kept is not
// shown.
type cachePolicy struct{ fresh, stale, maxWait, retention time.Duration }

var cachePolicies = map[queryClass]cachePolicy{
	slowQuery:     {fresh: 15 * time.Second, stale: 20 * time.Second, maxWait: 60 * time.Millisecond, retention: time.Minute},
	backlogQuery:  {maxWait: 60 * time.Millisecond, retention: time.Minute},
	overviewQuery: {fresh: time.Second, stale: 5 * time.Second, maxWait: pageTimeout, retention: 5 * time.Second},
	statsQuery:    {fresh: 10 * time.Second, stale: 10 * time.Second, maxWait: pageTimeout, retention: 20 * time.Second},
	historyQuery:  {maxWait: 3 * time.Second, retention: time.Hour},
}

// policy returns the entry's cache policy. A backlog, and a slow query that is quick or has not run yet, are repeated
// sooner and waited for, so that pages do not lag behind the command line.
func (e *cacheEntry) policy(p queryClass) cachePolicy {
	t := cachePolicies[p]
	if p == backlogQuery || (p == slowQuery && e.duration < quickQueryTime) {
		pause := pauseFactor * e.duration
		if p == backlogQuery {
			pause = min(backlogPauseFactor*e.duration, cachePolicies[slowQuery].fresh)
		}
		t.fresh = max(time.Second, pause)
		t.stale = max(t.fresh, cachePolicies[overviewQuery].stale)
		t.maxWait = max(t.maxWait, quickWait-time.Since(e.startedAt))
	}
	if p == historyQuery {
		t.fresh = max(time.Second, historyPauseFactor*e.duration)
		t.stale = t.fresh
		t.retention = t.fresh + t.retention
	}
	return t
}

const (
	// A query is quick if it takes less than quickQueryTime. It is repeated after pauseFactor times its duration,
	// and pages wait for it until quickWait after it began.
	quickQueryTime = 250 * time.Millisecond
	pauseFactor    = 50
	quickWait      = 500 * time.Millisecond
	// A backlogQuery is repeated after backlogPauseFactor times its duration.
	backlogPauseFactor = 4
	// A historyQuery may run for historyTimeout, and is repeated after historyPauseFactor times its duration.
	historyTimeout     = 30 * time.Minute
	historyPauseFactor = 10
	// retryDelay is how long to wait before repeating a failed query.
	retryDelay = time.Second
	// maxCacheEntries is the size above which the cache is cleared.
	maxCacheEntries = 1000
)

// cachedQuery returns the cached result for key, refreshing it in the background according to p. It returns nil if
// no result is available in time; a late one appears on the next page view. The result is shared by all users
// who see the same mail, and must not be modified.
func cachedQuery[A any](s *Server, v *pageRequest, key string, p queryClass, query func(context.Context) (*A, error)) *A {
	key = fmt.Sprintf("%q %s", v.visibleApplications(), key)
	s.cache.mu.Lock()
	entry := s.cache.entryLocked(key)
	cached, _ := entry.result.(*A)
	age := time.Since(entry.computedAt)
	if entry.refreshed == nil && !time.Now().Before(entry.nextRefresh) && !s.cache.closed {
		entry.refreshed = make(chan struct{})
		entry.startedAt = time.Now()
		s.cache.running.Go(func() { refreshEntry(s, v, key, p, entry, query) })
	}
	refreshed := entry.refreshed
	policy := entry.policy(p)
	s.cache.mu.Unlock()
	staleAfter := policy.stale
	if v.isLiveUpdate() {
		staleAfter = policy.fresh // the page is already displayed, so its update can afford to wait
	}
	// Wait for the running refresh if there is no result yet, or only a stale one.
	if refreshed != nil && !v.prefetch && (cached == nil || age >= staleAfter) {
		timer := time.NewTimer(policy.maxWait)
		defer timer.Stop()
		select {
		case <-refreshed:
			s.cache.mu.Lock()
			cached, _ = entry.result.(*A)
			age = time.Since(entry.computedAt)
			s.cache.mu.Unlock()
		case <-timer.C:
		case <-v.Context().Done():
		}
	}
	if age < policy.retention {
		return cached
	}
	return nil
}

// refreshEntry runs a query and stores its result in r.
func refreshEntry[A any](s *Server, v *pageRequest, key string, p queryClass, r *cacheEntry, query func(context.Context) (*A, error)) {
	timeout := pageTimeout
	if p == historyQuery {
		timeout = historyTimeout
	}
	ctx, cancel := s.backgroundContext(v, timeout)
	defer cancel()
	var response *A
	_ = goroutine.CatchPanic(s.o.Log, key, func() {
		var err error
		response, err = query(ctx)
		if err != nil {
			response = nil
		}
	})
	now := time.Now()
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	r.duration = now.Sub(r.startedAt)
	r.nextRefresh = now.Add(retryDelay)
	if response != nil { // on failure, keep the previous result
		r.computedAt = now
		r.result = response
		r.nextRefresh = now.Add(r.policy(p).fresh)
	}
	close(r.refreshed)
	r.refreshed = nil
}
