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

// Content is what conditions see once the content of a message is here. Each function is
// called once for a message at most, and only where an answer hangs on it; nil where there
// is nobody to ask. An error is that of the expression: errors.Is tells
// parts.ErrMalformed, for which the message is refused for good.
type Content struct {
	// Fields are those of the header, "Name: value" each, unfolded: fields.
	Fields func() ([]string, error)
	// Parts are those of the message, and the files in its zip archives: parts.
	Parts func() ([]parts.Part, error)
	// Longest is the length of the longest line in octets: message.longest_line.
	Longest func() (int, error)
	// Filters are what filters have found, by their names: filters.NAME.score and .found.
	// One that is not there has found nothing.
	Filters map[string]Found
	// SPF, DKIM and DMARC are spf.result; dkim.domains, whose signatures hold; and
	// dmarc.result.
	SPF   func() (string, error)
	DKIM  func() ([]string, error)
	DMARC func() (string, error)
	// Wanted is what the author's domain wants done with mail that fails: dmarc.policy.
	Wanted func() (string, error)
}

// Found is what a filter has found: a score, and a virus's name or a scanner's words.
type Found struct {
	Score float64
	Found string
}

// Connection is a client's, as policy services are told of it.
type Connection struct {
	// Port is the client's, and Server where it has connected to; zero where the listener
	// has no ports.
	Port   uint16
	Server netip.AddrPort
	// Old: it has said HELO instead of EHLO.
	Old bool
	// TLS is the version, as "TLSv1.3", with its Cipher; "" in the clear.
	TLS, Cipher string
	// Mechanism is that of the login, "" for none. Author is whom AUTH at MAIL names.
	Mechanism, Author string
	// Issuer has signed the client's certificate, where somebody whom the listener trusts vouches
	// for it. Fingerprint and Key are the SHA-256 of any certificate and of its public key, as
	// "AB:CD:…".
	Issuer, Fingerprint, Key string
}

// ContentOf has conditions see a message, which is read from its beginning when the first of
// them asks for it, and then no more.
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

// What can be asked about the mail itself, as expressions name it.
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
	// askUsed is rates.NAME.used.
	askUsed = "rates"
)

// ContentFacts are the groups of names that rules see which are asked once the content is
// here, for Env.Condition and its like.
func ContentFacts() []string {
	return append([]string{"client", "sender", "rcpt", "message", "spf", "asked"}, contentGroups...)
}

// contentGroups are the names for which there has to be content.
var contentGroups = []string{"from", "header", askFields, askParts, askLongest, "filters", "dkim", "dmarc"}

// partType is what CEL takes a part for.
var partType = cel.ObjectType("parts.Part")

// askedVariables are the names of what is asked about the mail itself.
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

// measured are the names of what filters find and rates count.
func measured(n Names) (list []variable) {
	for _, name := range n.Filters {
		list = append(list, variable{"filters." + name + ".score", cel.DoubleType}, variable{"filters." + name + ".found", cel.StringType})
	}
	for _, name := range n.Rates {
		list = append(list, variable{askUsed + "." + name + ".used", cel.IntType})
	}
	return list
}

// found is filters.NAME.score or filters.NAME.found.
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

// aboutMail reports whether a name asks about the mail itself.
func aboutMail(name string) bool {
	return strings.HasPrefix(name, askUsed+".") || slices.ContainsFunc(askedVariables, func(v variable) bool { return v.name == name })
}

// questionOf is what such a name asks.
func (a *asking) questionOf(name string) question {
	if rate, ok := strings.CutPrefix(name, askUsed+"."); ok {
		return question{askUsed, strings.TrimSuffix(rate, ".used"), a.aboutRecipient().key}
	}
	if name == askVerified {
		return question{askVerified, a.facts.Rcpt.Domain, a.aboutRecipient().key}
	}
	return question{what: name}
}

// service is policy_service of an address. It may say something else once the content is
// here.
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

// resolveFact answers a question about the mail itself.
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

func textOf(text string, err error) (ref.Val, error) { return types.String(text), err }

func listOf(texts []string, err error) (ref.Val, error) {
	return types.NewStringList(types.DefaultTypeAdapter, texts), err
}

// describe is what was said, for people.
func describe(value ref.Val) string {
	text, err := writeOut(value)
	if list, ok := value.(traits.Lister); ok && err != nil {
		return fmt.Sprint(list.Size())
	}
	return text
}
