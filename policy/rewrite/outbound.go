package rewrite

import "slices"

// ForTransport returns the rules for mail sent through a transport. If all is true, it includes the rules that are
// not tied to any transport.
func (rules Rules) ForTransport(transport string, all bool) Rules {
	if all && !slices.ContainsFunc(rules, func(r Rule) bool { return r.Transports != nil }) {
		return rules
	}
	var subset Rules
	for _, r := range rules {
		if (r.Transports == nil && all) || slices.Contains(r.Transports, transport) {
			r.Transports = nil
			subset = append(subset, r)
		}
	}
	return subset
}
