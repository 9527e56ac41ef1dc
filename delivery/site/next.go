package site

import (
	"context"
	"slices"

	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/security/tlspolicy"
)

// HostOf is the host that a connection goes to; false where it goes to none.
func HostOf(c transport.Conn) (route.Host, bool) {
	s, ok := c.(*session)
	if !ok {
		return route.Host{}, false
	}
	return s.host, true
}

// Others reports whether the site has a host for a message that those tried have
// put off.
func (s *Site) Others(tried []route.Host) bool { return len(others(s.Hosts(), tried)) > 0 }

// Next is Connect for a message that hosts have put off: it goes to another one.
// Its failure says nothing of the site, of which a host was reached.
func (s *Site) Next(ctx context.Context, policy *tlspolicy.Policy, tried []route.Host) (transport.Conn, *Failure) {
	return s.connect(ctx, policy, func(hosts []route.Host) []route.Host { return others(hosts, tried) })
}

// Avoid notes that a host has ended a session: others are preferred for a while.
func (s *Site) Avoid(h route.Host) {
	s.mu.Lock()
	c := call{Site: s, target: s.target}
	s.mu.Unlock()
	s.set.health.failed(c.at(h))
}

// others are the hosts that have another name or port than those tried. The
// addresses of one name are taken for one host, which must not hear the same many
// times. Where there is no other name a second address gets a try, in the same
// family, for it may be another machine.
func others(hosts, tried []route.Host) []route.Host {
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
