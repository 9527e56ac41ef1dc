package site

import (
	"context"
	"slices"

	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/security/tlspolicy"
)

// HostOf returns the remote host of a connection, or false for a transport without hosts.
func HostOf(c transport.Conn) (route.Host, bool) {
	s, ok := c.(*session)
	if !ok {
		return route.Host{}, false
	}
	return s.host, true
}

// Others reports whether the destination has another host for a message that the tried hosts deferred.
func (s *Site) Others(tried []route.Host) bool { return len(untriedHosts(s.Hosts(), tried)) > 0 }

// Next is like Connect but skips the hosts that deferred the message. Its failure should not count against the
// destination, since another host was reached.
func (s *Site) Next(ctx context.Context, policy *tlspolicy.Policy, tried []route.Host) (transport.Conn, *Failure) {
	return s.connect(ctx, policy, func(hosts []route.Host) []route.Host { return untriedHosts(hosts, tried) })
}

// Avoid records that a host dropped a session, so that other hosts are preferred for a while.
func (s *Site) Avoid(h route.Host) {
	s.mu.Lock()
	c := connector{Site: s, target: s.target}
	s.mu.Unlock()
	s.set.health.markFailed(c.endpointOf(h))
}

// untriedHosts returns the hosts whose name or port differs from all tried ones. Addresses of one name count
// as one host, which should not see the same message repeatedly. If one host was tried and there is no other
// name, it returns that host's other addresses in the same family, which may be different machines.
func untriedHosts(hosts, tried []route.Host) []route.Host {
	same := func(a, b route.Host) bool { return a.Name == b.Name && a.Port == b.Port }
	rest := slices.DeleteFunc(slices.Clone(hosts), func(h route.Host) bool {
		return slices.ContainsFunc(tried, func(t route.Host) bool { return same(h, t) })
	})
	if len(rest) > 0 || len(tried) != 1 {
		return rest
	}
	return slices.DeleteFunc(slices.Clone(hosts), func(h route.Host) bool {
		return !same(h, tried[0]) || h.Addr == tried[0].Addr || h.Addr.Unmap().Is4() != tried[0].Addr.Unmap().Is4()
	})
}
