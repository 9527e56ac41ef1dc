package policy

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"quorumta/mail/parts"
)

// Content provides the variables that are available once the message content has been received. Each function
// is called at most once per message, and only if a result depends on it. It is nil if the value is
// unavailable. Its error becomes the expression's error. If that matches parts.ErrMalformed, the message is
// rejected permanently.
type Content struct {
	// Fields returns the unfolded header fields as "Name: value", for the variable fields.
	Fields func() ([]string, error)
	// Parts returns the MIME parts and the files in zip attachments, for the variable parts.
	Parts func() ([]parts.Part, error)
	// Longest returns the length of the longest line in octets, for message.longest_line.
	Longest func() (int, error)
	// Filters holds the results of content filters by name, for filters.NAME.score and .found. A missing
	// filter has found nothing.
	Filters map[string]Found
	// SPF, DKIM and DMARC return spf.result, dkim.domains (the domains with valid signatures) and
	// dmarc.result.
	SPF   func() (string, error)
	DKIM  func() ([]string, error)
	DMARC func() (string, error)
	// Wanted returns the DMARC policy of the author's domain, for dmarc.policy.
	Wanted func() (string, error)
}

// Found is the result of a content filter: a score, and a virus name or the scanner's description.
type Found struct {
	Score float64
	Found string
}

// Connection describes a client connection for policy services.
type Connection struct {
	// Port is the client's port, and Server the address that it connected to. Both are zero if the listener
	// has no ports.
	Port   uint16
	Server netip.AddrPort
	// Old reports that the client sent HELO instead of EHLO.
	Old bool
	// TLS is the protocol version, such as "TLSv1.3", and Cipher the cipher suite. Both are "" without TLS.
	TLS, Cipher string
	// Mechanism is the SASL mechanism, or "". Author is the AUTH parameter of MAIL.
	Mechanism, Author string
	// Issuer is the issuer of the client certificate, if the listener trusts it. Fingerprint and Key are the
	// SHA-256 hashes of the certificate, trusted or not, and of its public key, as "AB:CD:…".
	Issuer, Fingerprint, Key string
}

// ContentOf returns a Content that opens and parses the message once, when an expression first needs it.
func ContentOf(open func() (io.Reader, error)) *Content {
	var summary *parts.Summary
	var err error
	read := func() (*parts.Summary, error) {
		if summary == nil && err == nil {
			var content io.Reader
			if content, err = open(); err == nil {
				summary, err = parts.Read(content)
			}
		}
		if err != nil {
			return &parts.Summary{}, err
		}
		return summary, nil
	}
	return &Content{
		Fields:  func() ([]string, error) { s, err := read(); return s.Fields, err },
		Parts:   func() ([]parts.Part, error) { s, err := read(); return s.Parts, err },
		Longest: func() (int, error) { s, err := read(); return s.Longest, err },
	}
}

// The kinds of query about the message or transaction, named as in expressions.
const (
	askFields   = "fields"
	askParts    = "parts"
	askLongest  = "message.longest_line"
	askSPF      = "spf.result"
	askDKIM     = "dkim.domains"
	askDMARC    = "dmarc.result"
	askWanted   = "dmarc.policy"
	askVerified = "rcpt.verified"
	askSender   = "sender.verified"
	askService  = "policy_service"
	// queryRateUsed is the query for rates.NAME.used.
	askUsed = "rates"
)

// ContentFacts returns the variable groups of rules that run after the content is received, for Env.Condition
// and similar methods.
func ContentFacts() []string {
	return append([]string{"client", "sender", "rcpt", "message", "spf", "asked"}, contentGroups...)
}

// contentGroups lists the variables and groups that require the message content.
var contentGroups = []string{"from", "header", askFields, askParts, askLongest, "filters", "dkim", "dmarc"}

// partType is the CEL type of a MIME part.
var partType = cel.ObjectType("parts.Part")

// lazyVariables lists the variables about the message that are resolved on demand.
var askedVariables = []variable{
	{askFields, cel.ListType(cel.StringType)},
	{askParts, cel.ListType(partType)},
	{askLongest, cel.IntType},
	{askSPF, cel.StringType},
	{askDKIM, cel.ListType(cel.StringType)},
	{askDMARC, cel.StringType},
	{askWanted, cel.StringType},
	{askVerified, cel.BoolType},
	{askSender, cel.BoolType},
}

// filterAndRateVariables returns the variables for the configured filters and rate limits.
func measured(n Names) (list []variable) {
	for _, name := range n.Filters {
		list = append(list, variable{"filters." + name + ".score", cel.DoubleType}, variable{"filters." + name + ".found", cel.StringType})
	}
	for _, name := range n.Rates {
		list = append(list, variable{askUsed + "." + name + ".used", cel.IntType})
	}
	return list
}

// filterResult returns the value of filters.NAME.score or filters.NAME.found.
func (f *Facts) found(name string) (any, bool) {
	filter, what, ok := strings.Cut(strings.TrimPrefix(name, "filters."), ".")
	if !ok {
		return nil, false
	}
	var x Found
	if f.Content != nil {
		x = f.Content.Filters[filter]
	}
	if what == "score" {
		return types.Double(x.Score), true
	}
	return types.String(x.Found), true
}

// isLazyVariable reports whether name is in lazyVariables or is a rate limit variable.
func aboutMail(name string) bool {
	return strings.HasPrefix(name, askUsed+".") || slices.ContainsFunc(askedVariables, func(v variable) bool { return v.name == name })
}

// variableQuery returns the query that resolves a lazy variable.
func (a *asking) questionOf(name string) question {
	if rate, ok := strings.CutPrefix(name, askUsed+"."); ok {
		return question{askUsed, strings.TrimSuffix(rate, ".used"), a.aboutRecipient().key}
	}
	if name == askVerified {
		return question{askVerified, a.facts.Rcpt.Domain, a.aboutRecipient().key}
	}
	return question{what: name}
}

// policyService implements policy_service(address). Results are cached separately before and after the content
// is received, because they may differ.
func (a *asking) service(_ string, args ...ref.Val) ref.Val {
	if a.facts == nil {
		return types.WrapErr(errNobody)
	}
	q := question{askService, string(args[0].(types.String)), a.aboutRecipient().key}
	if a.facts.Content != nil {
		q.key += "\x00content"
	}
	return a.value(q, given)
}

func given(x answer) ref.Val { return x.value }

// resolveFact runs a query about the message, its sender or recipient, a policy service or a rate limit.
func (a *asking) resolveFact(ctx context.Context, q question) (ref.Val, error) {
	s, c := &a.inquiry.sources, a.facts.Content
	if c == nil {
		c = &Content{}
	}
	switch {
	case q.what == askFields && c.Fields != nil:
		return listOf(c.Fields())
	case q.what == askParts && c.Parts != nil:
		list, err := c.Parts()
		return types.NewDynamicList(a.env.conditions.env.CELTypeAdapter(), list), err
	case q.what == askLongest && c.Longest != nil:
		n, err := c.Longest()
		return types.Int(n), err
	case q.what == askSPF && c.SPF != nil:
		return textOf(c.SPF())
	case q.what == askSPF && s.SPF != nil:
		return textOf(s.SPF(ctx, a.facts))
	case q.what == askDKIM && c.DKIM != nil:
		return listOf(c.DKIM())
	case q.what == askDMARC && c.DMARC != nil:
		return textOf(c.DMARC())
	case q.what == askWanted && c.Wanted != nil:
		return textOf(c.Wanted())
	case q.what == askVerified && s.Verified != nil:
		yes, err := s.Verified(ctx, a.facts)
		return types.Bool(yes), err
	case q.what == askSender && s.SenderVerified != nil:
		yes, err := s.SenderVerified(ctx, a.facts)
		return types.Bool(yes), err
	case q.what == askService && s.PolicyService != nil:
		return textOf(s.PolicyService(ctx, q.of, a.facts))
	case q.what == askUsed && s.Used != nil:
		n, err := s.Used(ctx, q.of, a.facts)
		return types.Int(n), err
	}
	return nil, errNobody
}

// stringValue converts a function's string result to a CEL value.
func textOf(text string, err error) (ref.Val, error) { return types.String(text), err }

// listValueOf converts a function's string list result to a CEL value.
func listOf(texts []string, err error) (ref.Val, error) {
	return types.NewStringList(types.DefaultTypeAdapter, texts), err
}

// formatForTrace formats a query result for display. A list whose elements cannot be formatted is shown as its
// length.
func describe(value ref.Val) string {
	text, err := writeOut(value)
	if list, ok := value.(traits.Lister); ok && err != nil {
		return fmt.Sprint(list.Size())
	}
	return text
}
