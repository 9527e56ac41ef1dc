package policy

import (
	"strings"

	"quorumta/mail"
)

// writtenNames is a set of texts and of whole subtrees of the domain name space.
type writtenNames struct {
	exact map[string]struct{}
	// below holds example.com for ".example.com" and "*.example.com".
	below map[string]struct{}
}

// newNames reads entries: example.com stands for itself, *.example.com and .example.com
// for all names below.
func newNames(entries []string) writtenNames {
	s := writtenNames{exact: map[string]struct{}{}, below: map[string]struct{}{}}
	for _, entry := range entries {
		entry = strings.TrimSpace(entry)
		set := s.exact
		if rest := strings.TrimPrefix(entry, "*"); strings.HasPrefix(rest, ".") {
			entry, set = rest[1:], s.below
		}
		set[mail.Fold(entry)] = struct{}{}
	}
	return s
}

// Contains reports whether a text is in the set, in whatever spelling.
func (s writtenNames) Contains(name string) bool {
	name = mail.Fold(name)
	if _, ok := s.exact[name]; ok {
		return true
	}
	if len(s.below) == 0 {
		return false
	}
	for {
		dot := strings.IndexByte(name, '.')
		if dot < 0 {
			return false
		}
		name = name[dot+1:]
		if _, ok := s.below[name]; ok {
			return true
		}
	}
}
