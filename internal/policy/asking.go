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

	"quorumta/internal/policy/diagnose"
	"quorumta/mail"
)

// Slow queries run only if the result depends on them, whatever the order of the operands. Their values start
// out unknown to the interpreter, which returns either the result or the unknowns that it needs. The first of
// those is resolved and the expression is evaluated again, until there is a result.

// The kinds of query, named as in expressions.
const (
	askName    = "client.name"
	askKnown   = "rcpt.known"
	askRefusal = "rcpt.refusal"
	askReturns = "sender.known"
	askMail    = "dns.takes_mail"
	askListed  = "dnsbl"
	askFind    = "find"
	askGet     = "get"
)

// maxQueries limits the slow queries of one evaluation.
const mostQuestions = 100

var (
	errQuestions = fmt.Errorf("the expression needs more than %d external lookups", mostQuestions)
	errNobody    = errors.New("this lookup is not available in this context")
)

// query is the cache key of a result: the kind of query, the table, list or service that answers it, and the
// key.
type question struct{ what, of, key string }

// String formats the query in the syntax of expressions.
func (q question) String() string {
	key, _, _ := strings.Cut(q.key, "\x00")
	switch q.what {
	case askFind, askGet:
		return fmt.Sprintf("lookups.%s.%s(%q)", diagnose.Written(q.of), q.what, key)
	case askListed:
		return fmt.Sprintf("dnsbl(%q, %q)", q.of, key)
	case askMail:
		return fmt.Sprintf("dns.takes_mail(%q)", key)
	case askRefusal:
		return "rcpt.refusal of " + key
	case askReturns:
		return "sender.known of " + key
	case askVerified:
		return "rcpt.verified of " + key
	case askService:
		return fmt.Sprintf("policy_service(%q)", q.of)
	case askUsed:
		return "rates." + diagnose.Written(q.of) + ".used"
	}
	return q.what
}

// queryResult is the result of a query: a string, a boolean or a CEL value, depending on its kind.
type answer struct {
	text  string
	yes   bool
	value ref.Val
	err   error
}

// resolver is the CEL activation that adds tables and slow queries to an expression's variables. It lasts for
// one evaluation.
type asking struct {
	cel.Activation
	env *Env
	// facts is nil if the expression is not about a mail transaction. If facts has no Inquiry, inquiry is nil
	// until the first slow query.
	facts   *Facts
	inquiry *Inquiry
	// pending lists the unresolved queries that the interpreter has reached. The ID of a CEL unknown is its
	// position here, counting from 1.
	open []question
}

// factsOf returns the Facts behind an activation, or nil if it has none.
func factsOf(vars cel.Activation) *Facts {
	switch f := vars.(type) {
	case *activation:
		return (*Facts)(f)
	case *loginActivation:
		return (*Facts)(f)
	case *addressActivation:
		return f.Facts
	case *reportActivation:
		return &f.Facts
	}
	return nil
}

// evalWithLookups runs the program repeatedly, resolving one pending query each time, until it has a result.
func (p *program) evaluate(vars cel.Activation) (ref.Val, error) {
	a := asking{Activation: vars, env: p.env, facts: factsOf(vars)}
	if a.facts != nil {
		a.inquiry = a.facts.Inquiry
	}
	for range mostQuestions {
		value, _, err := p.cel.Eval(&a)
		waits, ok := value.(*types.Unknown)
		if !ok || err != nil {
			return value, err
		}
		if a.inquiry == nil {
			a.inquiry = NewInquiry(context.Background(), tableTime, nil)
		}
		a.inquiry.resolve(a.open[waits.IDs()[0]-1], &a)
		a.open = a.open[:0]
	}
	return nil, errQuestions
}

// needsLookup reports whether e refers to a table or a slow query.
func needsLookup(e ast.Expr) bool {
	found := false
	ast.PreOrderVisit(e, ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.IdentKind:
			name := e.AsIdent()
			found = found || name == askName || name == askKnown || name == askRefusal || name == askReturns || strings.HasPrefix(name, "lookups.") || aboutMail(name)
		case ast.CallKind:
			name := e.AsCall().FunctionName()
			found = found || name == askMail || name == askListed || name == askService
		}
	}))
	return found
}

// cachedResult returns the cached result of q. If there is none, it adds q to the pending queries and returns
// a CEL unknown.
func (a *asking) lookUp(q question) (known answer, unknown ref.Val) {
	if a.inquiry != nil {
		if x, ok := a.inquiry.answers[q]; ok {
			return x, nil
		}
	}
	a.open = append(a.open, q)
	return answer{}, types.NewUnknown(int64(len(a.open)), nil)
}

// value returns the result of q converted to a CEL value, or a CEL unknown or error.
func (a *asking) value(q question, of func(answer) ref.Val) ref.Val {
	x, unknown := a.lookUp(q)
	switch {
	case unknown != nil:
		return unknown
	case x.err != nil:
		return types.WrapErr(x.err)
	}
	return of(x)
}

func text(x answer) ref.Val  { return types.String(x.text) }
func yes(x answer) ref.Val   { return types.Bool(x.yes) }
func empty(x answer) ref.Val { return types.Bool(x.text == "") }

// ResolveName implements interpreter.Activation.
func (a *asking) ResolveName(name string) (any, bool) {
	switch {
	case strings.HasPrefix(name, "lookups."):
		if table := a.env.lookups[name[len("lookups."):]]; table != nil {
			return &tableValue{opaque{name[len("lookups."):], a.env.lookupType}, table, a}, true
		}
	case a.facts == nil:
	case name == askName && a.facts.ClientName == "" && (a.facts.Name != nil || a.inquiry != nil && a.inquiry.sources.Name != nil):
		return a.value(question{what: askName}, text), true
	case name == askKnown:
		return a.value(a.aboutRecipient(), empty), true
	case name == askRefusal:
		return a.value(a.aboutRecipient(), text), true
	case name == askReturns && a.facts.Sender.IsNull():
		return types.True, true
	case name == askReturns:
		return a.value(question{what: askReturns, key: a.facts.Sender.String()}, empty), true
	case aboutMail(name):
		return a.value(a.questionOf(name), given), true
	}
	return a.Activation.ResolveName(name)
}

// recipientQuery returns the query whether the routers accept the recipient. The key includes the variables
// that rules have set, because routers can read them.
func (a *asking) aboutRecipient() question {
	key := a.facts.Rcpt.String()
	for _, v := range a.facts.Vars {
		key += "\x00" + v.Name + "=" + v.Text
	}
	return question{what: askRefusal, key: key}
}

// ResolveFunction implements interpreter.FunctionActivation.
func (a *asking) ResolveFunction(name string) (functions.LateBoundOp, bool) {
	switch name {
	case askMail:
		return a.takesMail, true
	case askListed:
		return a.listed, true
	case askService:
		return a.service, true
	}
	return nil, false
}

// takesMail implements dns.takes_mail for a domain or an address. It is true without a query for the null
// sender and for address literals, which have no domain in the DNS.
func (a *asking) takesMail(_ string, args ...ref.Val) ref.Val {
	domain := string(args[0].(types.String))
	domain = domain[strings.LastIndexByte(domain, '@')+1:]
	if domain == "" || domain[0] == '[' {
		return types.True
	}
	return a.value(question{what: askMail, key: domain}, yes)
}

// dnsbl implements dnsbl(zone, key) for an IP address or a domain.
func (a *asking) listed(_ string, args ...ref.Val) ref.Val {
	key := keyOf(args[1])
	if key == "" {
		return types.String("")
	}
	return a.value(question{askListed, string(args[0].(types.String)), key}, text)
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
func (a *asking) find(ctx context.Context, q question) (x answer) {
	s := &a.inquiry.sources
	if s.Past != nil && q.outside() {
		if x, answered := a.recall(q); answered {
			return x
		}
	}
	x.err = errNobody
	switch {
	case q.what == askName && a.facts.Name != nil:
		x.text, x.err = a.facts.Name()
	case q.what == askName && s.Name != nil:
		x.text, x.err = s.Name(ctx)
	case q.what == askRefusal && s.Refusal != nil:
		x.text, x.err = s.Refusal(ctx, a.facts)
	case q.what == askReturns && s.Refusal != nil:
		back := *a.facts
		back.Sender, back.Rcpt = mail.Address{}, a.facts.Sender
		x.text, x.err = s.Refusal(ctx, &back)
	case q.what == askMail && s.TakesMail != nil:
		x.yes, x.err = s.TakesMail(ctx, q.key)
	case q.what == askListed && s.Listed != nil:
		x.text, x.err = s.Listed(ctx, q.of, q.key)
	case q.what == askFind || q.what == askGet:
		return look(ctx, a.env.lookups[q.of], q)
	case a.facts != nil:
		x.value, x.err = a.resolveFact(ctx, q)
	}
	if x.err != nil {
		x.err = fmt.Errorf("%s: %w", q, x.err)
	}
	return x
}
