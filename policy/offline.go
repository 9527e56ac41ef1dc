package policy

import (
	"cmp"
	"context"

	"cel.dev/cel-go/common/types"
)

// NewOfflineCache returns a QueryCache for evaluating rules on hypothetical mail. It contacts no server and counts
// nothing. A slow query gets its result from the known caches, which may be nil. Otherwise the key is assumed to be in
// no table and on no blocklist, and to pass every verification. See NewLiveLookupCache for an exception.
func NewOfflineCache(known ...*QueryCache) *QueryCache {
	qc := &QueryCache{ctx: context.Background(), offline: &offlineSources{knownCaches: known}}
	for _, k := range known {
		if k != nil && k.offline != nil && k.offline.live != nil {
			qc.offline.live = k.offline.live
			qc.sources.ClientName = k.sources.ClientName
		}
	}
	return qc
}

// offlineSources answers the queries of an offline cache.
type offlineSources struct {
	knownCaches []*QueryCache
	// live is nil unless the cache derives from NewLiveLookupCache.
	live *liveLookups
	// clientName is the name from Input.AssumeClientName.
	clientName string
	// unroutable makes recipients fail their verification, and forged keeps the sender from passing SPF.
	unroutable, forgedSender bool
	// assumedRouterAnswer is set once an assumed answer of the routers could have been all that denies relaying.
	assumedRouterAnswer bool
	// assumedNoMatch is set once a table or a policy service has been assumed to say nothing.
	assumedNoMatch bool
}

// AssumeUnroutable makes an offline cache, and those derived from it, assume that no router accepts the recipient.
func (qc *QueryCache) AssumeUnroutable() { qc.offline.unroutable = true }

// AssumeForgedSender makes an offline cache, and those derived from it, assume the SPF result "softfail".
func (qc *QueryCache) AssumeForgedSender() { qc.offline.forgedSender = true }

// HasAssumedAnswer reports whether an offline cache has assumed the answer of a table, a policy service or the routers.
func (qc *QueryCache) HasAssumedAnswer() bool {
	return qc.offline.assumedRouterAnswer || qc.offline.assumedNoMatch
}

// HasAssumedNoMatch is like HasAssumedAnswer, but omits the routers, whose assumed answer favors the mail.
func (qc *QueryCache) HasAssumedNoMatch() bool { return qc.offline.assumedNoMatch }

// knownResult returns the result of q if it need not be guessed. The result is cached, fixed by the offline scenario,
// or taken from one of its other caches.
func (qc *QueryCache) knownResult(q query) (queryResult, bool) {
	switch {
	case qc == nil:
		return queryResult{}, false
	case qc.offline == nil:
		x, ok := qc.results[q]
		return x, ok && x.err == nil
	case qc.offline.forgedSender && q.kind == querySPF:
		return queryResult{value: types.String("softfail")}, true
	case qc.offline.unroutable && (q.kind == queryRcptRejection || q.kind == queryRcptVerified):
		return queryResult{text: "550 5.1.1 No route", value: types.False}, true
	}
	for _, known := range qc.offline.knownCaches {
		if x, ok := known.knownResult(q); ok {
			return x, true
		}
	}
	return queryResult{}, false
}

// offlineResult returns the known, looked up or assumed result of q.
func (qc *QueryCache) offlineResult(q query, r *resolver) queryResult {
	x, ok := qc.knownResult(q)
	if !ok {
		x, ok = qc.offline.live.result(q, r)
	}
	if q.kind == queryClientName {
		return queryResult{text: cmp.Or(x.text, qc.offline.clientName)}
	}
	if ok {
		return x
	}
	switch q.kind {
	case queryFind, queryGet:
		qc.offline.assumedNoMatch = true
		return queryResult{}
	case queryRcptRejection:
		qc.offline.assumedRouterAnswer = true
		return queryResult{}
	case queryRcptVerified:
		qc.offline.assumedRouterAnswer = true
		return queryResult{value: types.True}
	case queryPolicyService:
		qc.offline.assumedNoMatch = true
		return queryResult{value: types.String("DUNNO")}
	case querySenderKnown, queryDNSBL:
		return queryResult{}
	case queryAcceptsMail, querySenderVerified:
		return queryResult{matched: true, value: types.True}
	case querySPF:
		return queryResult{value: types.String("pass")}
	case queryRateUsed:
		return queryResult{value: types.IntZero}
	}
	return queryResult{err: errNoSource}
}
