package policy

import (
	"context"
	"time"
)

// NewLiveLookupCache returns an offline cache that really queries tables and looks up client.name when a rule needs
// them, as do the caches derived from it. The timeout applies to each query. If a query fails, its result is assumed.
func NewLiveLookupCache(ctx context.Context, timeout time.Duration, name func(context.Context) (string, error), known ...*QueryCache) *QueryCache {
	qc := NewOfflineCache(known...)
	qc.sources.ClientName = name
	qc.offline.live = &liveLookups{ctx: ctx, timeout: timeout, results: map[query]queryResult{}, failedSources: map[query]bool{}}
	return qc
}

// liveLookups holds the queries that related offline caches have run.
type liveLookups struct {
	ctx     context.Context
	timeout time.Duration
	results map[query]queryResult
	// failedSources holds the sources that are not queried again, so that one of them cannot use up the time of the others.
	failedSources map[query]bool
}

// result returns the real result of q, if l is not nil, q has no side effects and its source responds. It caches the
// result, and does not query a source again after it has failed.
func (l *liveLookups) result(q query, r *resolver) (queryResult, bool) {
	if l == nil || (q.kind != queryFind && q.kind != queryGet && q.kind != queryClientName) {
		return queryResult{}, false
	}
	if x, ok := l.results[q]; ok {
		return x, true
	}
	source := query{source: q.source, withoutHolds: q.withoutHolds}
	if l.failedSources[source] || l.ctx.Err() != nil {
		return queryResult{}, false
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.timeout)
	defer cancel()
	x := r.execute(ctx, q)
	if x.err != nil {
		l.failedSources[source] = true
		return queryResult{}, false
	}
	l.results[q] = x
	return x, true
}

// LookupFailed reports whether a cache from NewLiveLookupCache has had to assume the result of a query to a table.
func (qc *QueryCache) LookupFailed() bool {
	return len(qc.offline.live.failedSources) > 0 || qc.offline.live.ctx.Err() != nil
}

// AssumeClientName sets the name that a client has if no other is known or can be looked up. f.Queries must be an
// offline cache.
func (f *Input) AssumeClientName(name string) {
	f.Queries.offline.clientName = name
	if f.ClientName == "" && f.Queries.offline.live == nil {
		f.ClientName = name
	}
}
