package rules

import (
	"fmt"
	"strings"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/taint"
)

// MaxDelay is the longest delay that rules can impose. A client times out after five minutes (RFC 5321,
// section 4.5.3.2).
const MaxDelay = time.Minute

// Effects are the actions of a rule other than its verdict. The zero value has none.
type Effects struct {
	// Set assigns variables for later rules, routers and transports.
	Set []Assignment
	// Add lists header fields to add. Each yields "Name: value", or "" for none.
	Add []HeaderField
	// Remove lists names or patterns of header fields to remove, for header.FieldMatcher.
	Remove []string
	// To yields comma-separated addresses that replace the recipient, and Copy addresses that get a copy; ""
	// means none.
	To, Copy *policy.Template
	// Journal yields the archives that get a journal report, in the format of To.
	Journal *policy.Template
	// Delay yields the reply delay, such as "5s" or "500ms".
	Delay *policy.Template
	// Application yields the name of the message's application; "" assigns none.
	Application *policy.Template
}

// Assignment is a variable assignment.
type Assignment struct {
	Name  string
	Value *policy.Template
}

// HeaderField is a header field given as a template or as an expression. Exactly one is set.
type HeaderField struct {
	Template   *policy.Template
	Expression *policy.Text
}

// eval evaluates the effects for the mail in input.
func (e *Effects) eval(input *policy.Input) (effects EvaluatedEffects, delay time.Duration, err error) {
	h := &effects.Handling
	for _, s := range e.Set {
		text, err := s.Value.EvalMarked(input)
		if err != nil {
			return effects, 0, fmt.Errorf("cannot set the variable %s: %w", s.Name, err)
		}
		h.Vars = h.Vars.With(s.Name, text)
	}
	for _, field := range e.Add {
		text, err := field.eval(input)
		if err != nil {
			return effects, 0, fmt.Errorf("headers_add: %w", err)
		}
		if text != "" {
			h.Add = append(h.Add, text)
		}
	}
	h.Remove = e.Remove
	effects.To, err = e.To.EvalAddresses(input)
	if err != nil {
		return effects, 0, fmt.Errorf("redirect: %w", err)
	}
	effects.Copies, err = e.Copy.EvalAddresses(input)
	if err != nil {
		return effects, 0, fmt.Errorf("copy: %w", err)
	}
	effects.Archives, err = e.Journal.EvalAddresses(input)
	if err != nil {
		return effects, 0, fmt.Errorf("journal: %w", err)
	}
	effects.Application, err = e.evalApplication(input)
	if err != nil {
		return effects, 0, fmt.Errorf("application: %w", err)
	}
	delay, err = e.evalDelay(input)
	return effects, delay, err
}

// evalApplication evaluates Application, in lowercase.
func (e *Effects) evalApplication(input *policy.Input) (string, error) {
	if e.Application == nil {
		return "", nil
	}
	text, err := e.Application.Eval(input)
	if err != nil {
		return "", err
	}
	return ParseApplicationName(text)
}

// ParseApplicationName returns the name that a rule assigns if its template yields text, or "" if it assigns none.
func ParseApplicationName(text string) (string, error) {
	name := strings.ToLower(strings.TrimSpace(text))
	if name != "" && !mail.ValidApplicationName(name) {
		return "", fmt.Errorf("%.80q is not a valid name; it must consist of up to 63 letters, digits, dots and hyphens", text)
	}
	return name, nil
}

// evalDelay evaluates Delay and caps it at MaxDelay.
func (e *Effects) evalDelay(input *policy.Input) (delay time.Duration, err error) {
	if e.Delay == nil {
		return 0, nil
	}
	text, err := e.Delay.Eval(input)
	magnitude, isNegative := strings.CutPrefix(text, "-")
	if err == nil && text != "" {
		delay, err = timeutil.ParseDuration(magnitude)
	}
	if err != nil {
		return 0, fmt.Errorf("delay: %w", err)
	}
	if isNegative {
		return 0, nil
	}
	return min(delay, MaxDelay), nil
}

// eval returns the header field, or "" for none. Untrusted input can only be part of the value, never the name
// or a second field.
func (fd *HeaderField) eval(input *policy.Input) (string, error) {
	text := ""
	err := error(nil)
	if fd.Expression != nil {
		text, err = fd.Expression.EvalMarked(input)
	} else {
		text, err = fd.Template.EvalMarked(input)
	}
	if err != nil || text == "" {
		return "", err
	}
	name, _, ok := strings.Cut(text, ":")
	switch {
	case taint.IsTainted(name):
		return "", fmt.Errorf("the header name %q is built from message data, which is not allowed; use a fixed name", taint.Unmark(name))
	case !ok || !header.IsName(name):
		return "", fmt.Errorf(`invalid header %q; expected "Name: value"`, taint.Unmark(text))
	}
	return taint.Unmark(replaceControls(text)), nil
}

// replaceControls replaces control characters other than tab with spaces, whether or not they carry a taint
// marker.
func replaceControls(text string) string {
	return strings.Map(func(r rune) rune {
		plain := r
		if mail.IsTaintMarker(r) {
			plain -= mail.TaintBase
		}
		if (plain < ' ' && plain != '\t') || plain == 0x7f {
			return ' '
		}
		return r
	}, text)
}
