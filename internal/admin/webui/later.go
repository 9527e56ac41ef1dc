package webui

import (
	"context"
	"sync"
	"time"

	"quorumta/internal/system/panics"
)

// queryCache caches query results that are too slow to compute for every page view.
type slow struct {
	// running tracks the queries in progress.
	asking sync.WaitGroup

	mu   sync.Mutex // guards the fields below and the entries
	by   map[string]*remembered
	over bool
}

// cacheEntry is a cached result and the state of its refresh.
type remembered struct {
	at     time.Time
	answer any
	// next is the earliest time of the next refresh.
	next time.Time
	// refreshed is closed when the refresh in progress completes. It is nil if there is none.
	coming chan struct{}
}

// entryLocked returns the entry for key, creating it if necessary. It clears a cache that has grown too large.
func (s *slow) ofLocked(key string) *remembered {
	if s.by == nil || len(s.by) > mostRemembered {
		s.by = map[string]*remembered{}
	}
	if s.by[key] == nil {
		s.by[key] = &remembered{}
	}
	return s.by[key]
}

// invalidate clears the cache, so that a user who has changed something sees the effect.
func (s *slow) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.by = nil
}

// shutdown prevents new queries and waits for those in progress.
func (s *slow) wait() {
	s.mu.Lock()
	s.over = true
	s.mu.Unlock()
	s.asking.Wait()
}

// pace selects the cache policy for a kind of query.
type pace int

const (
	// seldom is for slow queries whose results rarely change.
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
type terms struct{ fresh, good, most, kept time.Duration }

var paces = map[pace]terms{
	seldom: {fresh: 15 * time.Second, good: 20 * time.Second, most: 60 * time.Millisecond, kept: time.Minute},
	often:  {fresh: time.Second, good: 5 * time.Second, most: patience, kept: 5 * time.Second},
	counts: {fresh: 10 * time.Second, good: 10 * time.Second, most: patience, kept: 20 * time.Second},
}

const (
	// retryDelay is how long to wait before repeating a failed query.
	failedFor = time.Second
	// maxCacheEntries is the size above which the cache is cleared.
	mostRemembered = 1000
)

// cached returns the cached result for key, refreshing it in the background according to p. It returns nil if
// no result is available in time; a late one appears on the next page view. The result is shared by all users
// and must not be modified.
func later[A any](s *Server, v *visit, key string, p pace, ask func(context.Context) (*A, error)) *A {
	t := paces[p]
	s.slow.mu.Lock()
	r := s.slow.ofLocked(key)
	before, _ := r.answer.(*A)
	age := time.Since(r.at)
	if r.coming == nil && !time.Now().Before(r.next) && !s.slow.over {
		r.coming = make(chan struct{})
		s.slow.asking.Go(func() { renew(s, v, key, t.fresh, r, ask) })
	}
	coming := r.coming
	s.slow.mu.Unlock()
	good := t.good
	if v.follows() {
		good = t.fresh // the page is already displayed, so its update can afford to wait
	}
	if coming != nil && !v.ahead && (before == nil || age >= good) {
		timer := time.NewTimer(t.most)
		defer timer.Stop()
		select {
		case <-coming:
			s.slow.mu.Lock()
			before, _ = r.answer.(*A)
			age = time.Since(r.at)
			s.slow.mu.Unlock()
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
func renew[A any](s *Server, v *visit, key string, fresh time.Duration, r *remembered, ask func(context.Context) (*A, error)) {
	ctx, cancel := s.lasting(v, patience)
	defer cancel()
	var answer *A
	_ = panics.Try(s.o.Log, key, func() {
		var err error
		if answer, err = ask(ctx); err != nil {
			answer = nil
		}
	})
	now := time.Now()
	s.slow.mu.Lock()
	defer s.slow.mu.Unlock()
	if r.next = now.Add(failedFor); answer != nil { // on failure, keep the previous result
		r.at, r.answer, r.next = now, answer, now.Add(fresh)
	}
	close(r.coming)
	r.coming = nil
}
