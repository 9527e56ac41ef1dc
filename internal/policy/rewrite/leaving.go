package rewrite

import "slices"

// Leaving returns the rules for mail sent through a transport. If all is true, it includes the rules that are
// not tied to any transport.
func (rules Rules) Leaving(transport string, all bool) Rules {
	if all && !slices.ContainsFunc(rules, func(r Rule) bool { return r.Transports != nil }) {
		return rules
	}
	var some Rules
	for _, r := range rules {
		if r.Transports == nil && all || slices.Contains(r.Transports, transport) {
			r.Transports = nil
			some = append(some, r)
		}
	}
	return some
}
