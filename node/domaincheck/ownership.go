package domaincheck

import (
	"context"
	"net/netip"
	"slices"

	"quorumta/dns"
)

// isOurs reports whether a node sends from addr or listens on it.
func (c *checker) isOurs(addr netip.Addr) bool {
	for _, f := range c.flows() {
		if slices.ContainsFunc(f.Sources, func(s source) bool { return s.Addr == addr }) {
			return true
		}
	}
	return c.anyListener(func(in inboundListener) bool { return slices.Contains(in.Addrs, addr) })
}

// anyListener reports whether a listener of any node matches.
func (c *checker) anyListener(matches func(inboundListener) bool) bool {
	return slices.ContainsFunc(c.profiles, func(p profile) bool { return slices.ContainsFunc(p.Inbound, matches) })
}

// areAllOurs reports whether addrs are known to lead to no server but the nodes that were checked.
func (c *checker) areAllOurs(addrs []netip.Addr) bool {
	return !c.profilesIncomplete && !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !c.isOurs(a) })
}

// addressConflict returns advice that says why name must not be made to resolve to addr, or "" if it may.
func (c *checker) addressConflict(ctx context.Context, name string, addr netip.Addr) string {
	const lookupAdvice = "A lookup failed, so it is unknown whether another server uses the name."
	addrs, origin, err := c.resolver.LookupHost(ctx, name)
	if slices.Contains(addrs, addr) {
		return ""
	}
	wildcard, probeErr := c.wildcardFor(ctx, name)
	if isLookupFailure(err) || probeErr != nil || c.mxLookupFailed {
		return lookupAdvice
	}
	isMX := slices.ContainsFunc(c.mxHosts, func(host string) bool {
		_, target, _ := c.resolver.LookupHost(ctx, host) // checkMXHost reports a failure
		return host == name || target.Name == name
	})
	if isMX && !c.anyListener(func(in inboundListener) bool { return !in.Refuses }) {
		return name + " is an MX host, and the nodes would reject its mail. Give them their own EHLO name."
	}
	isMailDomain := isWithin(c.domain, name)
	if wildcard.isCovered() && !isMailDomain {
		return ""
	}
	isNode := slices.ContainsFunc(c.profiles, func(p profile) bool { return p.Hostname == name })
	for _, other := range slices.DeleteFunc(addrs, c.isOurs) {
		// The record is evidently out of date if reverse DNS assigns the name to addr, and other has no valid name.
		ourPTRs, _, ourErr := c.resolver.LookupRecords(ctx, dns.ReverseName(addr), "PTR")
		theirName, theirErr := c.resolver.LookupAddr(ctx, other)
		if isLookupFailure(ourErr) || theirErr != nil {
			return lookupAdvice
		}
		if (isMX && !isNode) || isMailDomain || origin.Name != name || theirName != "" || !pointsTo(ourPTRs, name) {
			return name + " resolves to " + other.String() + ", which may be another server. If so, give the nodes their own EHLO name; otherwise remove that record and repeat the check."
		}
	}
	return ""
}

// pointsTo reports whether a PTR record has one of the names.
func pointsTo(records []dns.Record, names ...string) bool {
	return slices.ContainsFunc(records, func(r dns.Record) bool { return slices.Contains(names, dns.Canonical(r.Value)) })
}
