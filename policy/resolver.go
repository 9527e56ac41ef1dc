package policy

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"

	"quorumta/internal/tracing"
	"quorumta/mail"
)

// Slow queries run only if the result depends on them, whatever the order of the operands. Their values start
// out unknown to the interpreter, which returns either the result or the unknowns that it needs. The first of
// those is resolved and the expression is evaluated again, until there is a result.

// The kinds of query, named as in expressions.
const (
	queryClientName    = "client.name"
	queryRcptKnown     = "rcpt.known"
	queryRcptRejection = "rcpt.refusal"
	querySenderKnown   = "sender.known"
	queryAcceptsMail   = "dns.takes_mail"
	queryDNSBL         = "dnsbl"
	queryFind          = "find"
	queryGet           = "get"
)

// maxQueries limits the slow queries of one evaluation.
const maxQueries = 100

var (
	errTooManyQueries = fmt.Errorf("the expression needs more than %d external lookups", maxQueries)
	errNoSource       = errors.New("the expression uses a lookup that is not available in this context")
)

// query is the cache key of a result: the kind of query, the table, list or service that answers it, and the
// key.
type query struct {
	kind, source, key string
	// withoutHolds is Input.SkipHoldEntries, for a table.
	withoutHolds bool
}

// String formats the query in the syntax of expressions.
func (q query) String() string {
	key, _, _ := strings.Cut(q.key, "\x00")
	switch q.kind {
	case queryFind, queryGet:
		return fmt.Sprintf("lookups.%s.%s(%q)", quoteName(q.source), q.kind, key)
	case queryDNSBL:
		return fmt.Sprintf("dnsbl(%q, %q)", q.source, key)
	case queryAcceptsMail:
		return fmt.Sprintf("dns.takes_mail(%q)", key)
	case queryRcptRejection:
		return "rcpt.refusal of " + key
	case querySenderKnown:
		return "sender.known of " + key
	case queryRcptVerified:
		return "rcpt.verified of " + key
	case queryPolicyService:
		return fmt.Sprintf("policy_service(%q)", q.source)
	case queryRateUsed:
		return "rates." + quoteName(q.source) + ".used"
	}
	return q.kind
}

// queryResult is the result of a query: a string, a boolean or a CEL value, depending on its kind.
type queryResult struct {
	text    string
	matched bool
	value   ref.Val
	err     error
}

// resolver is the CEL activation that adds tables and slow queries to an expression's variables. It lasts for
// one evaluation.
type resolver struct {
	cel.Activation
	env *Env
	// input is nil if the expression is not about a mail transaction. If it has no QueryCache, queries is nil
	// until the first slow query.
	input   *Input
	queries *QueryCache
	// pending lists the unresolved queries that the interpreter has reached. The ID of a CEL unknown is its
	// position here, counting from 1.
	pending []query
}

// inputOf returns the Input behind an activation, or nil if it has none.
func inputOf(vars cel.Activation) *Input {
	switch f := vars.(type) {
	case *activation:
		return (*Input)(f)
	case *loginActivation:
		return (*Input)(f)
	case *addressActivation:
		return f.Input
	case *reportActivation:
		return &f.Input
	}
	return nil
}

// evalWithLookups runs the program repeatedly, resolving one pending query each time, until it has a result.
func (p *program) evalWithLookups(vars cel.Activation) (ref.Val, error) {
	a := resolver{Activation: vars, env: p.env, input: inputOf(vars)}
	if a.input != nil {
		a.queries = a.input.Queries
	}
	for range maxQueries {
		value, _, err := p.cel.Eval(&a)
		unresolved, ok := value.(*types.Unknown)
		if !ok || err != nil {
			return value, err
		}
		if a.queries == nil {
			ctx := context.Background()
			if a.input != nil {
				ctx = tracing.WithSpan(ctx, a.input.Span)
			}
			a.queries = NewQueryCache(ctx, defaultLookupTimeout, nil)
		}
		a.queries.resolve(a.pending[unresolved.IDs()[0]-1], &a)
		a.pending = a.pending[:0]
	}
	return nil, errTooManyQueries
}

// needsLookup reports whether e refers to a table or a slow query.
func needsLookup(e ast.Expr) bool {
	found := false
	ast.PreOrderVisit(e, ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.IdentKind:
			name := e.AsIdent()
			found = found || name == queryClientName || name == queryRcptKnown || name == queryRcptRejection ||
				name == querySenderKnown || strings.HasPrefix(name, "lookups.") || isLazyVariable(name)
		case ast.CallKind:
			name := e.AsCall().FunctionName()
			found = found || name == queryAcceptsMail || name == queryDNSBL || name == queryPolicyService
		}
	}))
	return found
}

// cachedResult returns the cached result of q. If there is none, it adds q to the pending queries and returns
// a CEL unknown.
func (r *resolver) cachedResult(q query) (known queryResult, unknown ref.Val) {
	if r.queries != nil {
		if x, ok := r.queries.results[q]; ok {
			return x, nil
		}
	}
	r.pending = append(r.pending, q)
	return queryResult{}, types.NewUnknown(int64(len(r.pending)), nil)
}

// value returns the result of q converted to a CEL value, or a CEL unknown or error.
func (r *resolver) value(q query, convert func(queryResult) ref.Val) ref.Val {
	x, unknown := r.cachedResult(q)
	switch {
	case unknown != nil:
		return unknown
	case x.err != nil:
		return types.WrapErr(x.err)
	}
	return convert(x)
}

func resultText(x queryResult) ref.Val    { return types.String(x.text) }
func resultBool(x queryResult) ref.Val    { return types.Bool(x.matched) }
func resultIsEmpty(x queryResult) ref.Val { return types.Bool(x.text == "") }

// ResolveName implements interpreter.Activation. It resolves tables and the variables that need a query, and passes
// all other names to the embedded activation.
func (r *resolver) ResolveName(name string) (any, bool) {
	switch {
	case strings.HasPrefix(name, "lookups."):
		if table := r.env.lookups[name[len("lookups."):]]; table != nil {
			return &tableValue{opaqueValue{name[len("lookups."):], r.env.lookupType}, table, r}, true
		}
	case r.input == nil: // the remaining cases need the policy variables
	case name == queryClientName && r.input.ClientName == "" && (r.input.LookupClientName != nil || (r.queries != nil && r.queries.sources.ClientName != nil)):
		return r.value(query{kind: queryClientName}, resultText), true
	case name == queryRcptKnown:
		return r.value(r.recipientQuery(), resultIsEmpty), true
	case name == queryRcptRejection:
		return r.value(r.recipientQuery(), resultText), true
	case name == querySenderKnown && r.input.Sender.IsNull():
		return types.True, true
	case name == querySenderKnown:
		return r.value(query{kind: querySenderKnown, key: r.input.Sender.String()}, resultIsEmpty), true
	case isLazyVariable(name):
		return r.value(r.variableQuery(name), resultValue), true
	}
	return r.Activation.ResolveName(name)
}

// recipientQuery returns the query whether the routers accept the recipient. The key includes the variables
// that rules have set, because routers can read them.
func (r *resolver) recipientQuery() query {
	var key strings.Builder
	key.WriteString(r.input.Rcpt.String())
	for _, v := range r.input.Vars {
		key.WriteString("\x00" + v.Name + "=" + v.Text)
	}
	return query{kind: queryRcptRejection, key: key.String()}
}

// ResolveFunction implements interpreter.FunctionActivation.
func (r *resolver) ResolveFunction(name string) (functions.LateBoundOp, bool) {
	switch name {
	case queryAcceptsMail:
		return r.acceptsMail, true
	case queryDNSBL:
		return r.dnsbl, true
	case queryPolicyService:
		return r.policyService, true
	}
	return nil, false
}

// acceptsMail implements dns.takes_mail for a domain or an address. It is true without a query for the null
// sender and for address literals, which have no domain in the DNS.
func (r *resolver) acceptsMail(_ string, args ...ref.Val) ref.Val {
	domain := string(args[0].(types.String))
	domain = domain[strings.LastIndexByte(domain, '@')+1:]
	if domain == "" || domain[0] == '[' {
		return types.True
	}
	return r.value(query{kind: queryAcceptsMail, key: domain}, resultBool)
}

// dnsbl implements dnsbl(zone, key) for an IP address or a domain.
func (r *resolver) dnsbl(_ string, args ...ref.Val) ref.Val {
	key := keyOf(args[1])
	if key == "" {
		return types.String("")
	}
	return r.value(query{kind: queryDNSBL, source: string(args[0].(types.String)), key: key}, resultText)
}

// keyOf converts a string or an IP address to a lookup key. It returns "" for any other value.
func keyOf(v ref.Val) string {
	switch v := v.(type) {
	case types.String:
		return string(v)
	case ext.IP:
		if v.IsValid() {
			return v.Addr.String()
		}
	}
	return ""
}

// execute runs q against its source or, during replay, reads its recorded result.
func (r *resolver) execute(ctx context.Context, q query) (x queryResult) {
	sources := &r.queries.sources
	if sources.Replay != nil && q.isExternal() {
		if x, found := r.recordedResult(q); found {
			return x
		}
	}
	x.err = errNoSource
	switch {
	case q.kind == queryClientName && r.input.LookupClientName != nil:
		x.text, x.err = r.input.LookupClientName()
	case q.kind == queryClientName && sources.ClientName != nil:
		x.text, x.err = sources.ClientName(ctx)
	case q.kind == queryRcptRejection && sources.Rejection != nil:
		x.text, x.err = sources.Rejection(ctx, r.input)
	case q.kind == querySenderKnown && sources.Rejection != nil:
		// A sender is known if a bounce to it would not be rejected.
		reversed := *r.input
		reversed.Sender = mail.Address{}
		reversed.Rcpt = r.input.Sender
		x.text, x.err = sources.Rejection(ctx, &reversed)
	case q.kind == queryAcceptsMail && sources.AcceptsMail != nil:
		x.matched, x.err = sources.AcceptsMail(ctx, q.key)
	case q.kind == queryDNSBL && sources.DNSBL != nil:
		x.text, x.err = sources.DNSBL(ctx, q.source, q.key)
	case q.kind == queryFind || q.kind == queryGet:
		return queryTable(ctx, r.env.lookups[q.source], q)
	case r.input != nil:
		x.value, x.err = r.resolveVariable(ctx, q)
	}
	if x.err != nil {
		x.err = fmt.Errorf("%s: %w", q, x.err)
	}
	return x
}
