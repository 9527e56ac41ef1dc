package policy

import (
	"strings"

	"quorumta/mail"
)

// IsHostname reports whether name is in the list hostnames.
func (e *Env) IsHostname(name string) bool { return (*e.hostnames.value.Load()).Contains(name) }

// staticNameSet is a fixed set of strings and domain subtrees.
type staticNameSet struct {
	exact map[string]struct{}
	// parentDomains holds example.com for ".example.com" and "*.example.com".
	parentDomains map[string]struct{}
}

// newStaticNameSet builds a set in which example.com matches itself, and *.example.com or .example.com matches
// all subdomains.
func newStaticNameSet(entries []string) staticNameSet {
	s := staticNameSet{exact: map[string]struct{}{}, parentDomains: map[string]struct{}{}}
	for _, entry := range entries {
		entry = strings.TrimSpace(entry)
		set := s.exact
		if rest := strings.TrimPrefix(entry, "*"); strings.HasPrefix(rest, ".") {
			entry = rest[1:]
			set = s.parentDomains
		}
		set[mail.Fold(entry)] = struct{}{}
	}
	return s
}

// Contains reports whether name is in the set, after normalizing it with mail.Fold.
func (s staticNameSet) Contains(name string) bool {
	name = mail.Fold(name)
	if _, ok := s.exact[name]; ok {
		return true
	}
	if len(s.parentDomains) == 0 {
		return false
	}
	for {
		dot := strings.IndexByte(name, '.')
		if dot < 0 {
			return false
		}
		name = name[dot+1:]
		if _, ok := s.parentDomains[name]; ok {
			return true
		}
	}
}
