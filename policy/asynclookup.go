package policy

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"quorumta/internal/tracing"
)

// Sources holds the functions that answer slow queries. An expression fails if it needs one that is nil.
type Sources struct {
	// ClientName looks up client.name. It returns "" if the client has no name.
	ClientName func(context.Context) (string, error)
	// Rejection returns the reply with which the routers reject the recipient, such as "550 5.1.1 text", or ""
	// if they accept it. It serves rcpt.known, rcpt.refusal and sender.known.
	Rejection func(context.Context, *Input) (reply string, err error)
	// AcceptsMail reports whether the DNS lists a mail host for the domain.
	AcceptsMail func(ctx context.Context, domain string) (bool, error)
	// DNSBL returns the reason why a DNS blocklist lists an address or a domain, or "" if it does not.
	DNSBL func(ctx context.Context, zone, key string) (string, error)
	// SPF returns the SPF result for the client and sender, such as "pass" or "fail". Content.SPF takes
	// precedence if it is set.
	SPF func(context.Context, *Input) (string, error)
	// RcptVerified reports whether the next hop accepts the recipient.
	RcptVerified func(context.Context, *Input) (bool, error)
	// SenderVerified reports whether the host that would receive DSNs accepts the sender's address.
	SenderVerified func(context.Context, *Input) (bool, error)
	// PolicyService returns the action from a Postfix policy service, for ParseVerdict.
	PolicyService func(ctx context.Context, address string, f *Input) (string, error)
	// RateUsage returns the current count of the named rate limit for this mail.
	RateUsage func(ctx context.Context, rate string, f *Input) (int64, error)
	// TablesChangedSince reports whether table lookups made since the given time may have missed changes to the table
	// files. Nil means that no file changes.
	TablesChangedSince func(since time.Time) bool
	// Replay, if not nil, answers external queries from recorded inputs during replay.
	Replay *Replay
}

// defaultLookupTimeout limits a slow query that is made without a QueryCache.
const defaultLookupTimeout = 10 * time.Second

// QueryCache caches the slow queries of one transaction, so that none runs twice. It belongs to one goroutine. An
// evaluation without a QueryCache has its own cache and no Sources.
type QueryCache struct {
	ctx     context.Context
	timeout time.Duration
	sources Sources
	results map[query]queryResult
	// timedOut holds the error of each source that has timed out, so that later queries to it fail at once.
	timedOut  map[query]error
	completed []CompletedQuery
	id        string
	// offline is nil unless NewOfflineCache has created the cache.
	offline *offlineSources
}

// CompletedQuery describes a completed slow query, for traces.
type CompletedQuery struct {
	// Query is the query in the syntax of expressions: lookups.staff.find("ann@corp.example").
	Query string
	// Result is the formatted result. A boolean is "true" or "false".
	Result   string
	Err      error
	Duration time.Duration

	key query
}

// NewQueryCache returns the QueryCache for a new transaction. The timeout applies to each query.
func NewQueryCache(ctx context.Context, timeout time.Duration, s *Sources) *QueryCache {
	i := &QueryCache{ctx: ctx, timeout: timeout}
	if s != nil {
		i.sources = *s
	}
	return i
}

// SetContext makes later queries use ctx, and returns the previous context.
func (qc *QueryCache) SetContext(ctx context.Context) (previous context.Context) {
	if qc == nil {
		return nil
	}
	previous = qc.ctx
	qc.ctx = ctx
	return previous
}

// ID returns a random ID for the transaction, or "" if qc is nil.
func (qc *QueryCache) ID() string {
	if qc == nil {
		return ""
	}
	if qc.id == "" {
		qc.id = strings.ToLower(rand.Text()[:16])
	}
	return qc.id
}

// Completed returns the slow queries made so far, in order.
func (qc *QueryCache) Completed() []CompletedQuery {
	if qc == nil {
		return nil
	}
	return qc.completed
}

// errCircular reports that a router's expression needs the routing result for the recipient that is being
// routed.
var errCircular = errors.New("circular dependency: a router's expression depends on the routing result for the same recipient")

// resolve runs q with a timeout, caches the result and adds it to the trace.
func (qc *QueryCache) resolve(q query, a *resolver) {
	if qc.results == nil { // most transactions make no slow query
		qc.results = map[query]queryResult{}
		qc.timedOut = map[query]error{}
	}
	if qc.offline != nil {
		qc.results[q] = qc.offlineResult(q, a)
		return
	}
	sourceKey := query{kind: q.kind, source: q.source}
	if err := qc.timedOut[sourceKey]; err != nil {
		qc.results[q] = queryResult{err: err}
		return
	}
	qc.results[q] = queryResult{err: errCircular}
	start := time.Now()
	ctx, cancel := context.WithTimeout(qc.ctx, qc.timeout)
	defer cancel()
	x := a.executeTraced(ctx, q)
	elapsed := time.Since(start)
	completed := CompletedQuery{Query: q.String(), Result: x.text, Err: x.err, Duration: elapsed, key: q}
	x.err = a.env.outageWarnings.wrapError(x.err, sourceKey, elapsed)
	qc.results[q] = x
	if x.err != nil && sourceKey.source != "" && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		qc.timedOut[sourceKey] = x.err
	}
	if x.err == nil {
		switch {
		case q.kind == queryAcceptsMail:
			completed.Result = strconv.FormatBool(x.matched)
		case x.value != nil:
			completed.Result = formatForTrace(x.value)
		}
	}
	qc.completed = append(qc.completed, completed)
}

// executeTraced runs execute within a span. A table records its own, and only if it has to query its source.
// The key is left out, since it is often a person's address.
func (r *resolver) executeTraced(ctx context.Context, q query) queryResult {
	if q.kind == queryFind || q.kind == queryGet {
		return r.execute(ctx, q)
	}
	ctx, span := tracing.Start(ctx, "policy.query")
	if span.IsRecording() {
		span.SetAttributes(attribute.String("quorumta.query", q.kind), attribute.String("quorumta.query.source", q.source))
	}
	x := r.execute(ctx, q)
	tracing.End(span, x.err)
	return x
}
