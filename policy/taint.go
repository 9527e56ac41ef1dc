package policy

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// ParseAddresses parses a comma-separated list of addresses that may contain taint markers. Each address must
// have a domain.
func ParseAddresses(text string) (list []mail.Address, err error) {
	for one := range strings.SplitSeq(text, ",") {
		one = strings.TrimSpace(one)
		if one == "" {
			continue
		}
		a, err := taint.ParseAddress(one)
		if err == nil && a.Domain == "" {
			err = errors.New("the domain is missing")
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not a valid address: %w", taint.Unmark(one), err)
		}
		list = append(list, a)
	}
	return list, nil
}

// EvalAddresses evaluates the template as a list of addresses. Untrusted input cannot add an address to the list.
// A nil template returns none.
func (t *Template) EvalAddresses(f *Input) ([]mail.Address, error) {
	if t == nil {
		return nil, nil
	}
	text, err := t.EvalMarked(f)
	if err != nil {
		return nil, err
	}
	return ParseAddresses(text)
}
