package rewrite

import "slices"

// Leaving are the rules for mail that leaves by a transport: those for it, and with all
// those for all mail.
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
