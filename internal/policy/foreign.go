package policy

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/internal/policy/taint"
	"quorumta/mail"
)

// Mark marks what could mean something in a text of strangers. Who makes texts of
// theirs and an administrator's, as a table does for $1, has theirs go through it.
func Mark(text string) string { return taint.Mark(text) }

// Foreign reports whether a text has characters that come from strangers and
// could mean something.
func Foreign(text string) bool { return taint.Foreign(text) }

// Plain is a text without marks, as people read it.
func Plain(text string) string { return taint.Plain(text) }

// ParseAddress reads a marked text as mail.ParseAddress does: what is marked is a
// part of the local-part or of the domain, wherever it stands.
func ParseAddress(text string) (mail.Address, error) { return taint.ParseAddress(text) }

// ParseAddresses reads a marked text with addresses, between which there are commas.
func ParseAddresses(text string) (list []mail.Address, err error) {
	for one := range strings.SplitSeq(text, ",") {
		if one = strings.TrimSpace(one); one == "" {
			continue
		}
		a, err := ParseAddress(one)
		if err == nil && a.Domain == "" {
			err = errors.New("the domain is missing")
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not a valid address: %w", Plain(one), err)
		}
		list = append(list, a)
	}
	return list, nil
}

// Addresses are those that the template names; none for a nil one. What comes from strangers is a
// part of one.
func (t *Template) Addresses(f *Facts) ([]mail.Address, error) {
	if t == nil {
		return nil, nil
	}
	text, err := t.Marked(f)
	if err != nil {
		return nil, err
	}
	return ParseAddresses(text)
}

// ErrPath is the error for what cannot be a part of a path.
var ErrPath = taint.ErrPath

// Path reads a marked text as a path: what is marked never leads from one folder
// into another.
func Path(text string) (string, error) { return taint.Path(text) }

// Command reads a marked text as the line of a command, of words between white
// space, in quotes or not: what is marked stays within its word.
func Command(text string) string { return taint.Command(text) }
