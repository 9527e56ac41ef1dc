package tlspolicy

import "context"

// MinLevels holds the security level that one node requires of each host name. Another node that delivers in its place
// must require at least as much, although its resolver may hide a DANE or MTA-STS policy. The levels are sent
// between nodes, so their numbers must not change.
type MinLevels map[string]level

// Add records the level that p requires of a host.
func (f MinLevels) Add(ctx context.Context, p *Policy, host string, port uint16) {
	f[host] = max(f[host], p.requiredLevel(ctx, host, port))
}

// Allows reports whether p requires enough of a host. An unknown host must meet the highest level.
func (f MinLevels) Allows(ctx context.Context, p *Policy, host string, port uint16) bool {
	minimum, known := f[host]
	if !known {
		for _, other := range f {
			minimum = max(minimum, other)
		}
	}
	return p.requiredLevel(ctx, host, port) >= minimum
}

// requiredLevel returns the level that Host would require, or the highest one if the host must not be used. It counts
// nothing for TLS reports.
func (p *Policy) requiredLevel(ctx context.Context, host string, port uint16) level {
	uncounted := *p
	if p.checker != nil {
		checker := *p.checker
		checker.RecordSession = nil
		uncounted.checker = &checker
	}
	rule, rejection := uncounted.RuleFor(ctx, host, port)
	if rejection != nil {
		return authenticated
	}
	return rule.level
}
