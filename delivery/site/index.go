package site

import (
	"maps"
	"slices"
	"strings"

	"quorumta/delivery/route"
)

// nameIndex finds destinations by their lowercase key or host name. A retry of thousands of hosts arrives in many
// batches, none of which may scan all destinations. Set.mu guards it.
type nameIndex map[string]map[*Site]bool

// update indexes a destination under its key and the names of its hosts.
func (x nameIndex) update(s *Site, hosts []route.Host) {
	isNew := func(h route.Host) bool { return !slices.Contains(s.indexedNames[1:], strings.ToLower(h.Name)) }
	if len(s.indexedNames) == 1+len(hosts) && !slices.ContainsFunc(hosts, isNew) {
		return
	}
	x.remove(s)
	s.indexedNames = []string{strings.ToLower(s.key)}
	for _, h := range hosts {
		s.indexedNames = append(s.indexedNames, strings.ToLower(h.Name))
	}
	for _, name := range s.indexedNames {
		if x[name] == nil {
			x[name] = map[*Site]bool{}
		}
		x[name][s] = true
	}
}

// remove deletes a destination from the index.
func (x nameIndex) remove(s *Site) {
	for _, name := range s.indexedNames {
		delete(x[name], s)
		if len(x[name]) == 0 {
			delete(x, name)
		}
	}
	s.indexedNames = nil
}

// Matching returns the destinations whose lowercase key or host name is in names, in no particular order. Its cost does
// not depend on the number of other destinations.
func (s *Set) Matching(names map[string]bool) []*Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[*Site]bool{}
	for name := range names {
		maps.Copy(found, s.byName[name])
	}
	return slices.Collect(maps.Keys(found))
}
