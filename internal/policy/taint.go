package policy

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/internal/policy/taint"
	"quorumta/mail"
)

// Mark puts taint markers on the special characters of untrusted input. Code that combines such input with an
// administrator's text, as a table does for $1, must call it on the input.
func Mark(text string) string { return taint.Mark(text) }

// IsTainted reports whether text contains taint markers.
func IsTainted(text string) bool { return taint.IsTainted(text) }

// Plain returns text without taint markers.
func Plain(text string) string { return taint.Plain(text) }

// ParseAddress is like mail.ParseAddress, but treats tainted characters as data in the local-part or domain,
// never as syntax.
func ParseAddress(text string) (mail.Address, error) { return taint.ParseAddress(text) }

// ParseAddresses parses a comma-separated list of addresses that may contain taint markers. Each address must
// have a domain.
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

// Addresses evaluates the template as a list of addresses. Untrusted input cannot add an address to the list.
// A nil template returns none.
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

// ErrPath reports untrusted input that is unsafe in a file path.
var ErrPath = taint.ErrPath

// Path converts text with taint markers to a file path. It returns ErrPath if the tainted part could lead to
// another directory.
func Path(text string) (string, error) { return taint.Path(text) }

// Command converts text with taint markers to a command line, quoting words so that tainted input stays within
// its word.
func Command(text string) string { return taint.Command(text) }
