package rewrite

import (
	"errors"
	"fmt"
	netmail "net/mail"
	"strings"
	"unicode"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/taint"
)

// Place is a set of locations in which addresses appear.
type Place uint16

// The places. SMTP means the MAIL and RCPT commands before policy checks. The envelope is rewritten after
// them.
const (
	From Place = 1 << iota
	Sender
	ReplyTo
	To
	Cc
	Bcc
	EnvelopeFrom
	EnvelopeTo
	SMTP
	ErrorsTo
	DispositionNotificationTo
	ReturnReceiptTo
	MailFollowupTo
	ReturnPath
	ApparentlyTo

	Headers  = From | Sender | ReplyTo | To | Cc | Bcc
	Envelope = EnvelopeFrom | EnvelopeTo
	// RareHeaders are rewritten only by rules that name them.
	RareHeaders = ErrorsTo | DispositionNotificationTo | ReturnReceiptTo | MailFollowupTo | ReturnPath | ApparentlyTo
	AllHeaders  = Headers | RareHeaders
)

// NamedPlace is a place with its name in the configuration.
type NamedPlace struct {
	Name  string
	Place Place
}

// Places returns each individual place with its name.
func Places() []NamedPlace {
	return []NamedPlace{
		{"from", From}, {"sender", Sender}, {"reply_to", ReplyTo}, {"to", To}, {"cc", Cc}, {"bcc", Bcc},
		{"envelope_from", EnvelopeFrom}, {"envelope_to", EnvelopeTo}, {"smtp", SMTP},
		{"errors_to", ErrorsTo}, {"disposition_notification_to", DispositionNotificationTo}, {"return_receipt_to", ReturnReceiptTo},
		{"mail_followup_to", MailFollowupTo}, {"return_path", ReturnPath}, {"apparently_to", ApparentlyTo},
	}
}

// ParsePlaces converts names to a set. An empty list means the headers and the envelope. The names headers and
// envelope each select several places. Unknown names are ignored.
func ParsePlaces(names []string) Place {
	if len(names) == 0 {
		return Headers | Envelope
	}
	var all Place
	for _, name := range names {
		switch name {
		case "headers":
			all |= Headers
		case "envelope":
			all |= Envelope
		}
		for _, p := range Places() {
			if p.Name == name {
				all |= p.Place
			}
		}
	}
	return all
}

// Rule is one rule; safe for concurrent use.
type Rule struct {
	Name string
	// If is the condition under which the rule applies.
	If *policy.AddressCondition
	// To computes the new address. If it is nil or returns "", the address is unchanged.
	To     *policy.AddressText
	Places Place
	// IncludesDisplayName means that the result of To includes a display name, which replaces the one in the header.
	IncludesDisplayName bool
	// Repeat applies the rule to its own result while it matches, up to ten more times.
	Repeat bool
	// Stop skips the remaining rules if this one matched.
	Stop bool
	// Transports restricts the rule to mail sent through these transports. Such a rule takes effect only through
	// ForTransport. Nil means all mail.
	Transports []string
}

// Rules is a list of rules that apply in order. A nil list changes nothing.
type Rules []Rule

// AppliesTo reports whether any rule that is not tied to a transport applies to one of the places.
func (rules Rules) AppliesTo(p Place) bool {
	for i := range rules {
		if rules[i].Places&p != 0 && rules[i].Transports == nil {
			return true
		}
	}
	return false
}

// Step records a matching rule and the address that it produced.
type Step struct {
	Rule    string
	Address mail.Address
	// Phrase is the display name that the rule produced, or nil.
	Phrase *string
}

// Error reports that a rule failed for an address. The mail is deferred until the rule is fixed.
type Error struct {
	Rule    string
	Address mail.Address
	Err     error
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("rewrite rule %s, %s: %v", e.Rule, e.Address, e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// maxRepeats limits how often a rule is reapplied, as in Exim.
const maxRepeats = 10

// Rewrite applies the rules for a place to an address, and returns a step for each match. The last step has
// the new address. utf8 allows UTF-8 in the result (RFC 6531). The null address is never rewritten, and only
// the envelope sender can be rewritten to it, with "<>". The error is an *Error.
func (rules Rules) Rewrite(f *policy.Input, a mail.Address, in Place, utf8 bool) ([]Step, error) {
	if a.IsNull() {
		return nil, nil
	}
	return rules.run(f, a, in, utf8)
}

// Supply is like Rewrite for a place that has no address. A rule that returns a fixed address supplies one, and
// rules that would derive their result from the missing address are skipped.
func (rules Rules) Supply(f *policy.Input, in Place, utf8 bool) ([]Step, error) {
	return rules.run(f, mail.Address{}, in, utf8)
}

// needsAddress reports whether the rule is useless without an address to rewrite.
func (r *Rule) needsAddress() bool {
	if r.To == nil {
		return false
	}
	text, constant := r.To.Constant()
	return !constant || strings.IndexByte(strings.TrimSpace(text), '@') <= 0
}

// run implements Rewrite and, if a is null, Supply. It applies the rules in order and returns the steps. A rule with
// Repeat is applied until the address stops changing, or maxRepeats is exceeded.
func (rules Rules) run(f *policy.Input, a mail.Address, in Place, utf8 bool) ([]Step, error) {
	var steps []Step
	current := policy.AddressInput{Input: f, Address: a}
	for i := range rules {
		r := &rules[i]
		// These rules apply only through ForTransport.
		if r.Transports != nil {
			continue
		}
		matchedAny := false
		for n := 0; r.Places&in != 0 && n <= maxRepeats && (!current.Address.IsNull() || (a.IsNull() && !r.needsAddress())); n++ {
			step, ok, err := r.apply(&current, in, utf8)
			if err != nil {
				return nil, &Error{Rule: r.Name, Address: current.Address, Err: err}
			}
			if !ok {
				break
			}
			matchedAny = true
			unchanged := step.Address == current.Address && n > 0
			if !unchanged {
				steps = append(steps, step)
			}
			if unchanged || !r.Repeat {
				break
			}
			current.Address = step.Address
		}
		if len(steps) > 0 {
			current.Address = steps[len(steps)-1].Address
		}
		if matchedAny && r.Stop {
			break
		}
	}
	return steps, nil
}

// apply applies the rule once, and reports whether it matched. Unless utf8 is true, the new address is converted to
// ASCII.
func (r *Rule) apply(f *policy.AddressInput, in Place, utf8 bool) (Step, bool, error) {
	step := Step{Rule: r.Name, Address: f.Address}
	matched, err := r.If.Eval(f)
	if err != nil || !matched || r.To == nil {
		return step, matched, err
	}
	text, err := r.To.EvalMarked(f)
	text = strings.TrimSpace(text)
	switch {
	case err != nil || text == "":
		return step, true, err
	case text == "<>" && in == EnvelopeFrom:
		step.Address = mail.Address{}
		return step, true, nil
	case r.IncludesDisplayName:
		step.Address, step.Phrase, err = parseMailbox(text)
	case text[0] == '@': // keep the local-part, as in canonical(5)
		// "x" stands in for the local-part, so that the domain can be parsed.
		step.Address, err = parseResult("x" + text)
		step.Address.Local = f.Address.Local
	default:
		step.Address, err = parseResult(text)
	}
	if err == nil && !utf8 {
		step.Address, err = toASCII(step.Address)
	}
	if err != nil {
		err = fmt.Errorf("invalid result %q: %w", taint.Unmark(text), err)
	}
	return step, true, err
}

// errNoDomain reports an unqualified result. Rewriting never appends a domain.
var errNoDomain = errors.New("the address has no domain")

// parseResult parses a rule's result, which must have a domain. Expressions see local-parts unquoted, and
// taint markers keep their special characters from being parsed as syntax.
func parseResult(text string) (mail.Address, error) {
	a, err := taint.ParseAddress(text)
	if err == nil && a.Domain == "" {
		err = errNoDomain
	}
	return a, err
}

// maxMailboxLength limits a rewritten mailbox, so that it fits on one header line (RFC 5322, section 2.1.1).
const maxMailboxLength = 900

// parseMailbox parses a mailbox with a display name (RFC 5322, section 3.4).
func parseMailbox(text string) (mail.Address, *string, error) {
	m, err := netmail.ParseAddress(text)
	if err != nil {
		return mail.Address{}, nil, err
	}
	at := strings.LastIndexByte(m.Address, '@')
	a := mail.Address{Local: taint.Unmark(m.Address[:max(at, 0)]), Domain: taint.Unmark(m.Address[at+1:])}
	m.Name = taint.Unmark(m.Name)
	m.Address = a.Local + "@" + a.Domain
	switch {
	case strings.ContainsFunc(m.Name, unicode.IsControl):
		return a, nil, errors.New("the display name contains control characters")
	case len(m.String()) > maxMailboxLength:
		return a, nil, errors.New("the address is too long for a header line")
	}
	a, err = mail.ParseAddress(a.String())
	return a, &m.Name, err
}

// toASCII converts the domain to ASCII for a message without SMTPUTF8. It fails if the local-part is not
// ASCII.
func toASCII(a mail.Address) (mail.Address, error) {
	if a.IsASCII() {
		return a, nil
	}
	domain, err := a.HostName()
	if err != nil {
		return a, err
	}
	a.Domain = domain
	if !a.IsASCII() {
		return a, errors.New("the address requires SMTPUTF8, but the message was sent without it")
	}
	return a, nil
}
