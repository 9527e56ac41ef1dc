package policy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"quorumta/mail/header"
	"quorumta/mail/parts"
)

// Content provides the variables that are available once the message content has been received. Each function
// is called at most once per message, and only if a result depends on it. It is nil if the value is
// unavailable. Its error becomes the expression's error. If that matches parts.ErrMalformed, the message is
// rejected permanently.
type Content struct {
	// Subject returns the decoded subject, for message.subject.
	Subject func() (string, error)
	// Fields returns the unfolded header fields as "Name: value", for the variable fields.
	Fields func() ([]string, error)
	// AttachedFields is like Fields for attached messages, for message.attached_fields.
	AttachedFields func() ([]string, error)
	// ValidAddresses reports whether the address headers are well formed, for message.valid_addresses.
	ValidAddresses func() (bool, error)
	// Parts returns the MIME parts and the files in zip attachments, for the variable parts.
	Parts func() ([]parts.Part, error)
	// LongestLine returns the length of the longest line in octets, for message.longest_line.
	LongestLine func() (int, error)
	// Filters holds the results of content filters by name, for filters.NAME.score and .found. A missing
	// filter has found nothing.
	Filters map[string]FilterResult
	// SPF, DKIM and DMARC return spf.result, dkim.domains (the domains with valid signatures) and
	// dmarc.result.
	SPF   func() (string, error)
	DKIM  func() ([]string, error)
	DMARC func() (string, error)
	// DMARCPolicy returns the DMARC policy of the author's domain, for dmarc.policy.
	DMARCPolicy func() (string, error)
}

// FilterResult is the result of a content filter: a score, and a virus name or the scanner's description.
type FilterResult struct {
	Score float64
	Found string
}

// Connection describes a client connection for policy services.
type Connection struct {
	// Port is the client's port, and Server the address that it connected to. Both are zero if the listener
	// has no ports.
	Port   uint16
	Server netip.AddrPort
	// UsedHELO reports that the client sent HELO instead of EHLO.
	UsedHELO bool
	// TLS is the protocol version, such as "TLSv1.3", and Cipher the cipher suite. Both are "" without TLS.
	TLS, Cipher string
	// Mechanism is the SASL mechanism, or "". AuthParameter is the AUTH parameter of MAIL.
	Mechanism, AuthParameter string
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
			content, err = open()
			if err == nil {
				summary, err = parts.Read(content)
			}
		}
		if err != nil {
			return &parts.Summary{}, err
		}
		return summary, nil
	}
	return &Content{
		Fields:      func() ([]string, error) { s, err := read(); return s.Fields, err },
		Parts:       func() ([]parts.Part, error) { s, err := read(); return s.Parts, err },
		LongestLine: func() (int, error) { s, err := read(); return s.LongestLineBytes, err },

		AttachedFields: func() ([]string, error) {
			s, err := read()
			if err != nil {
				return nil, err
			}
			return s.AttachedFields()
		},
		ValidAddresses: func() (bool, error) { return hasValidAddresses(open) },
		Subject: func() (string, error) {
			h, err := readHeader(open)
			return subjectOf(h), err
		},
	}
}

// The kinds of query about the message or transaction, named as in expressions.
const (
	queryFields         = "fields"
	queryAttachedFields = "message.attached_fields"
	queryParts          = "parts"
	querySubject        = "message.subject"
	queryLongestLine    = "message.longest_line"
	queryValidAddresses = "message.valid_addresses"
	querySPF            = "spf.result"
	queryDKIM           = "dkim.domains"
	queryDMARC          = "dmarc.result"
	queryDMARCPolicy    = "dmarc.policy"
	queryRcptVerified   = "rcpt.verified"
	querySenderVerified = "sender.verified"
	queryPolicyService  = "policy_service"
	// queryRateUsed is the query for rates.NAME.used.
	queryRateUsed = "rates"
)

// ContentStageGroups returns the variable groups of rules that run after the content is received, for Env.Condition
// and similar methods.
func ContentStageGroups() []string {
	return append([]string{"client", "sender", "rcpt", "message", "spf", "asked"}, contentGroups...)
}

// contentGroups lists the variables and groups that require the message content.
var contentGroups = []string{
	"from", "header", queryFields, queryAttachedFields, queryParts, querySubject, queryLongestLine, queryValidAddresses, "filters", "dkim", "dmarc",
}

// partType is the CEL type of a MIME part.
var partType = cel.ObjectType("parts.Part")

// lazyVariables lists the variables about the message that are resolved on demand.
var lazyVariables = []variable{
	{queryFields, cel.ListType(cel.StringType)},
	{queryAttachedFields, cel.ListType(cel.StringType)},
	{queryParts, cel.ListType(partType)},
	{querySubject, cel.StringType},
	{queryLongestLine, cel.IntType},
	{queryValidAddresses, cel.BoolType},
	{querySPF, cel.StringType},
	{queryDKIM, cel.ListType(cel.StringType)},
	{queryDMARC, cel.StringType},
	{queryDMARCPolicy, cel.StringType},
	{queryRcptVerified, cel.BoolType},
	{querySenderVerified, cel.BoolType},
}

// filterAndRateVariables returns the variables for the configured filters and rate limits.
func filterAndRateVariables(n Names) (list []variable) {
	for _, name := range n.Filters {
		list = append(list, variable{"filters." + name + ".score", cel.DoubleType}, variable{"filters." + name + ".found", cel.StringType})
	}
	for _, name := range n.Rates {
		list = append(list, variable{queryRateUsed + "." + name + ".used", cel.IntType})
	}
	return list
}

// filterResult returns the value of filters.NAME.score or filters.NAME.found.
func (f *Input) filterResult(name string) (any, bool) {
	filter, attribute, ok := strings.Cut(strings.TrimPrefix(name, "filters."), ".")
	if !ok {
		return nil, false
	}
	var x FilterResult
	if f.Content != nil {
		x = f.Content.Filters[filter]
	}
	if attribute == "score" {
		return types.Double(x.Score), true
	}
	return types.String(x.Found), true
}

// isLazyVariable reports whether name is in lazyVariables or is a rate limit variable.
func isLazyVariable(name string) bool {
	return strings.HasPrefix(name, queryRateUsed+".") || slices.ContainsFunc(lazyVariables, func(v variable) bool { return v.name == name })
}

// variableQuery returns the query that resolves a lazy variable.
func (r *resolver) variableQuery(name string) query {
	if rate, ok := strings.CutPrefix(name, queryRateUsed+"."); ok {
		return query{kind: queryRateUsed, source: strings.TrimSuffix(rate, ".used"), key: r.recipientQuery().key}
	}
	if name == queryRcptVerified {
		return query{kind: queryRcptVerified, source: r.input.Rcpt.Domain, key: r.recipientQuery().key}
	}
	return query{kind: name}
}

// policyService implements policy_service(address). Results are cached separately before and after the content
// is received, because they may differ.
func (r *resolver) policyService(_ string, args ...ref.Val) ref.Val {
	if r.input == nil {
		return types.WrapErr(errNoSource)
	}
	q := query{kind: queryPolicyService, source: string(args[0].(types.String)), key: r.recipientQuery().key}
	if r.input.Content != nil {
		q.key += "\x00content"
	}
	return r.value(q, resultValue)
}

func resultValue(x queryResult) ref.Val { return x.value }

// resolveVariable runs a query about the message, its sender or recipient, a policy service or a rate limit. It
// returns errNoSource if the data for q is not available.
func (r *resolver) resolveVariable(ctx context.Context, q query) (ref.Val, error) {
	sources := &r.queries.sources
	content := r.input.Content
	if content == nil {
		content = &Content{}
	}
	switch {
	case q.kind == queryFields && content.Fields != nil:
		return listValueOf(content.Fields())
	case q.kind == queryAttachedFields && content.AttachedFields != nil:
		return listValueOf(content.AttachedFields())
	case q.kind == queryParts && content.Parts != nil:
		list, err := content.Parts()
		return types.NewDynamicList(r.env.conditions.env.CELTypeAdapter(), list), err
	case q.kind == querySubject && content.Subject != nil:
		return stringValue(content.Subject())
	case q.kind == queryLongestLine && content.LongestLine != nil:
		n, err := content.LongestLine()
		return types.Int(n), err
	case q.kind == queryValidAddresses && content.ValidAddresses != nil:
		valid, err := content.ValidAddresses()
		return types.Bool(valid), err
	case q.kind == querySPF && content.SPF != nil:
		return stringValue(content.SPF())
	case q.kind == querySPF && sources.SPF != nil:
		return stringValue(sources.SPF(ctx, r.input))
	case q.kind == queryDKIM && content.DKIM != nil:
		return listValueOf(content.DKIM())
	case q.kind == queryDMARC && content.DMARC != nil:
		return stringValue(content.DMARC())
	case q.kind == queryDMARCPolicy && content.DMARCPolicy != nil:
		return stringValue(content.DMARCPolicy())
	case q.kind == queryRcptVerified && sources.RcptVerified != nil:
		verified, err := sources.RcptVerified(ctx, r.input)
		return types.Bool(verified), err
	case q.kind == querySenderVerified && sources.SenderVerified != nil:
		verified, err := sources.SenderVerified(ctx, r.input)
		return types.Bool(verified), err
	case q.kind == queryPolicyService && sources.PolicyService != nil:
		return stringValue(sources.PolicyService(ctx, q.source, r.input))
	case q.kind == queryRateUsed && sources.RateUsage != nil:
		n, err := sources.RateUsage(ctx, q.source, r.input)
		return types.Int(n), err
	}
	return nil, errNoSource
}

// maxHeaderBytes limits the header that readHeader reads.
const maxHeaderBytes = 1 << 20

// readHeader reads only the header of a message, so that a damaged attachment does not cause a rejection.
func readHeader(open func() (io.Reader, error)) (header.Header, error) {
	content, err := open()
	if err != nil {
		return nil, err
	}
	h, err := header.Read(bufio.NewReader(content), maxHeaderBytes)
	if errors.Is(err, header.ErrTooLong) {
		err = fmt.Errorf("%w: %w", parts.ErrMalformed, err)
	}
	return h, err
}

// hasValidAddresses reports whether every address field of a message is well formed.
func hasValidAddresses(open func() (io.Reader, error)) (bool, error) {
	h, err := readHeader(open)
	return !slices.ContainsFunc(h, func(f header.Field) bool { return header.HasAddresses(f.Name()) && !header.IsAddressList(f.Text()) }), err
}

// stringValue converts a function's string result to a CEL value.
func stringValue(text string, err error) (ref.Val, error) { return types.String(text), err }

// listValueOf converts a function's string list result to a CEL value.
func listValueOf(texts []string, err error) (ref.Val, error) {
	return types.NewStringList(types.DefaultTypeAdapter, texts), err
}

// formatForTrace formats a query result for display. A list whose elements cannot be formatted is shown as its
// length.
func formatForTrace(value ref.Val) string {
	text, err := formatValue(value)
	if list, ok := value.(traits.Lister); ok && err != nil {
		return fmt.Sprint(list.Size())
	}
	return text
}
