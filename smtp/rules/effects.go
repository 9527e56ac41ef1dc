package rules

import (
	"fmt"
	"strings"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/mail/header"
)

// MostDelay is the longest time that the rules of a stage have a client wait: it gives up
// after five minutes (RFC 5321, section 4.5.3.2).
const MostDelay = time.Minute

// Effects are what a rule says of mail without deciding about it. The zero value says nothing.
type Effects struct {
	// Set are variables, for later rules, routers and transports.
	Set []Setting
	// Add are fields for the header: "Name: value", or "" for none.
	Add []Field
	// Remove are names of fields that are taken out, or patterns, for header.Select.
	Remove []string
	// To are addresses that get the mail in the recipient's place, and Copy those that get it
	// beside, with commas between them; "" for nobody. Only rules of content have them.
	To, Copy *policy.Template
	// Journal are archives that get a journal report on the message, written as To is.
	Journal *policy.Template
	// Delay is how long the client waits for its reply, as "5s" or "500ms".
	Delay *policy.Template
}

// Setting is a variable with its text.
type Setting struct {
	Name string
	To   *policy.Template
}

// Field is a field of a header: written out, or made by an expression. One is nil.
type Field struct {
	Written *policy.Template
	Made    *policy.Text
}

// eval is what the effects come to for mail.
func (e *Effects) eval(f *policy.Facts) (said Said, delay time.Duration, err error) {
	h := &said.Handling
	for _, s := range e.Set {
		text, err := s.To.Marked(f)
		if err != nil {
			return said, 0, fmt.Errorf("set %s: %w", s.Name, err)
		}
		h.Vars = h.Vars.With(s.Name, text)
	}
	for _, field := range e.Add {
		text, err := field.eval(f)
		if err != nil {
			return said, 0, fmt.Errorf("headers_add: %w", err)
		}
		if text != "" {
			h.Add = append(h.Add, text)
		}
	}
	h.Remove = e.Remove
	if said.To, err = e.To.Addresses(f); err != nil {
		return said, 0, fmt.Errorf("redirect: %w", err)
	}
	if said.Copies, err = e.Copy.Addresses(f); err != nil {
		return said, 0, fmt.Errorf("copy: %w", err)
	}
	if said.Archives, err = e.Journal.Addresses(f); err != nil {
		return said, 0, fmt.Errorf("journal: %w", err)
	}
	delay, err = e.wait(f)
	return said, delay, err
}

// wait is how long the client waits.
func (e *Effects) wait(f *policy.Facts) (delay time.Duration, err error) {
	if e.Delay == nil {
		return 0, nil
	}
	text, err := e.Delay.Eval(f)
	if err == nil && text != "" {
		delay, err = time.ParseDuration(text)
	}
	if err != nil {
		return 0, fmt.Errorf("delay: %w", err)
	}
	return max(0, min(delay, MostDelay)), nil
}

// eval is the field, or "" where there is none. What comes from strangers is a part of its
// value, and never a name or a second field.
func (x *Field) eval(f *policy.Facts) (string, error) {
	text, err := "", error(nil)
	if x.Made != nil {
		text, err = x.Made.Marked(f)
	} else {
		text, err = x.Written.Marked(f)
	}
	if err != nil || text == "" {
		return "", err
	}
	name, _, ok := strings.Cut(text, ":")
	switch {
	case policy.Foreign(name):
		return "", fmt.Errorf("the header name %q must not be taken from the message", policy.Plain(name))
	case !ok || !header.IsName(name):
		return "", fmt.Errorf("%q: expected Name: value", policy.Plain(text))
	}
	return policy.Plain(oneLine(text)), nil
}

// oneLine has blanks in the place of what would begin another line, marked or not.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		plain := r
		if mail.Marked(r) {
			plain -= mail.Marks
		}
		if plain < ' ' && plain != '\t' || plain == 0x7f {
			return ' '
		}
		return r
	}, text)
}
