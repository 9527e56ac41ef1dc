package rewrite

import "slices"

// ForTransport returns the rules for mail sent through a transport. If includeGeneral is true, it includes the rules
// that are not tied to any transport. In the result, no rule is tied to a transport.
func (rules Rules) ForTransport(transport string, includeGeneral bool) Rules {
	if includeGeneral && !slices.ContainsFunc(rules, func(r Rule) bool { return r.Transports != nil }) {
		return rules
	}
	var subset Rules
	for _, r := range rules {
		if (r.Transports == nil && includeGeneral) || slices.Contains(r.Transports, transport) {
			r.Transports = nil
			subset = append(subset, r)
		}
	}
	return subset
}
