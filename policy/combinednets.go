package policy

import (
	"net/netip"
	"strings"
)

// combinedNetSet is a network that consists of other named networks, and follows changes to their files. The first
// part that contains an address decides.
type combinedNetSet []netPart

// netPart is a named network in a combinedNetSet.
type netPart struct {
	set      *binding[NetSet]
	excluded bool
}

// combineNets returns the network that consists of the named ones. A name that starts with "!" is an exception.
func (e *Env) combineNets(items []string) (parts combinedNetSet) {
	for _, item := range items {
		name, excluded := strings.CutPrefix(item, "!")
		if set := e.nets[name]; set != nil {
			parts = append(parts, netPart{set, excluded})
		}
	}
	return parts
}

// Contains implements NetSet.
func (parts combinedNetSet) Contains(addr netip.Addr) bool {
	_, ok := parts.Match(addr)
	return ok
}

// Match implements NetSet. A part that has not been loaded yet may be an exception, so it ends the search.
func (parts combinedNetSet) Match(addr netip.Addr) (bits int, ok bool) {
	for _, part := range parts {
		set := part.set.value.Load()
		if set == nil {
			return 0, false
		}
		if bits, ok := (*set).Match(addr); ok {
			return bits, !part.excluded
		}
	}
	return 0, false
}
