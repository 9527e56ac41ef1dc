package policy

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"quorumta/internal/system/tracing"
)

// Sources holds the functions that answer slow queries. An expression fails if it needs one that is nil.
type Sources struct {
	// Name looks up client.name. It returns "" if the client has no name.
	Name func(context.Context) (string, error)
	// Refusal returns the reply with which the routers reject the recipient, such as "550 5.1.1 text", or ""
	// if they accept it. It serves rcpt.known, rcpt.refusal and sender.known.
	Refusal func(context.Context, *Facts) (reply string, err error)
	// TakesMail reports whether the DNS lists a mail host for the domain.
	TakesMail func(ctx context.Context, domain string) (bool, error)
	// Listed returns the reason why a DNS blocklist lists an address or a domain, or "" if it does not.
	Listed func(ctx context.Context, zone, key string) (string, error)
	// SPF returns the SPF result for the client and sender, such as "pass" or "fail". Content.SPF takes
	// precedence if it is set.
	SPF func(context.Context, *Facts) (string, error)
	// Verified reports whether the next hop accepts the recipient.
	Verified func(context.Context, *Facts) (bool, error)
	// SenderVerified reports whether the host that would receive DSNs accepts the sender's address.
	SenderVerified func(context.Context, *Facts) (bool, error)
	// PolicyService returns the action from a Postfix policy service, for ParseVerdict.
	PolicyService func(ctx context.Context, address string, f *Facts) (string, error)
	// Used returns the current count of the named rate limit for this mail.
	Used func(ctx context.Context, rate string, f *Facts) (int64, error)
	// Changing reports whether table lookups made since the given time may have missed changes to the table
	// files. Nil means that no file changes.
	Changing func(since time.Time) bool
	// Past, if not nil, answers external queries from recorded inputs during replay.
	Past *Past
}

// defaultLookupTimeout limits a slow query that is made without an Inquiry.
const defaultLookupTimeout = 10 * time.Second

// Inquiry caches the slow queries of one transaction, so that none runs twice. It belongs to one goroutine. An
// evaluation without an Inquiry has its own cache and no Sources.
type Inquiry struct {
	ctx     context.Context
	timeout time.Duration
	sources Sources
	answers map[query]queryResult
	// timedOut holds the error of each source that has timed out, so that later queries to it fail at once.
	timedOut map[query]error
	asked    []Asked
	id       string
}

// Asked describes a completed slow query, for traces.
type Asked struct {
	// Question is the query in the syntax of expressions: lookups.staff.find("ann@corp.example").
	Question string
	// Answer is the formatted result. A boolean is "true" or "false".
	Answer string
	Err    error
	Took   time.Duration

	question query
}

// NewInquiry returns the Inquiry for a new transaction. The timeout applies to each query.
func NewInquiry(ctx context.Context, timeout time.Duration, s *Sources) *Inquiry {
	i := &Inquiry{ctx: ctx, timeout: timeout}
	if s != nil {
		i.sources = *s
	}
	return i
}

// Within makes later queries use ctx, and returns the previous context.
func (i *Inquiry) Within(ctx context.Context) (before context.Context) {
	if i == nil {
		return nil
	}
	before, i.ctx = i.ctx, ctx
	return before
}

// ID returns a random ID for the transaction, or "" if i is nil.
func (i *Inquiry) ID() string {
	if i == nil {
		return ""
	}
	if i.id == "" {
		i.id = strings.ToLower(rand.Text()[:16])
	}
	return i.id
}

// Asked returns the slow queries made so far, in order.
func (i *Inquiry) Asked() []Asked {
	if i == nil {
		return nil
	}
	return i.asked
}

// errCircular reports that a router's expression needs the routing result for the recipient that is being
// routed.
var errCircular = errors.New("circular dependency: a router's expression depends on the routing result for the same recipient")

// resolve runs q with a timeout, caches the result and adds it to the trace.
func (i *Inquiry) resolve(q query, a *resolver) {
	if i.answers == nil { // most transactions make no slow query
		i.answers, i.timedOut = map[query]queryResult{}, map[query]error{}
	}
	whom := query{kind: q.kind, source: q.source}
	if err := i.timedOut[whom]; err != nil {
		i.answers[q] = queryResult{err: err}
		return
	}
	i.answers[q] = queryResult{err: errCircular}
	began := time.Now()
	ctx, cancel := context.WithTimeout(i.ctx, i.timeout)
	defer cancel()
	x := a.executeTraced(ctx, q)
	took := time.Since(began)
	asked := Asked{Question: q.String(), Answer: x.text, Err: x.err, Took: took, question: q}
	x.err = a.env.outages.wrapError(x.err, whom, took)
	i.answers[q] = x
	if x.err != nil && whom.source != "" && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		i.timedOut[whom] = x.err
	}
	switch {
	case x.err != nil:
	case q.kind == queryTakesMail:
		asked.Answer = strconv.FormatBool(x.yes)
	case x.value != nil:
		asked.Answer = formatForTrace(x.value)
	}
	i.asked = append(i.asked, asked)
}

// executeTraced runs execute within a span. A table records its own, and only if it has to query its source.
// The key is left out, since it is often a person's address.
func (a *resolver) executeTraced(ctx context.Context, q query) queryResult {
	if q.kind == queryFind || q.kind == queryGet {
		return a.execute(ctx, q)
	}
	ctx, span := tracing.Start(ctx, "policy.query")
	if span.IsRecording() {
		span.SetAttributes(attribute.String("quorumta.query", q.kind), attribute.String("quorumta.query.source", q.source))
	}
	x := a.execute(ctx, q)
	tracing.End(span, x.err)
	return x
}
