package site

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"

	"quorumta/delivery/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
)

// HostOf returns the remote host of a connection, or false for a transport without hosts.
func HostOf(c transport.Conn) (route.Host, bool) {
	s, ok := c.(*session)
	if !ok {
		return route.Host{}, false
	}
	return s.host, true
}

// TryOn returns the start of the record of a transaction on c: its address and TLS level.
func TryOn(c transport.Conn) failover.Try {
	s, ok := c.(*session)
	if !ok {
		return failover.Try{}
	}
	return failover.Try{Address: addressOf(s.host), Level: s.level}
}

// addressOf returns the identity of a host in an attempt's history.
func addressOf(h route.Host) failover.Address {
	return failover.Address{Name: h.Name, AddrPort: netip.AddrPortFrom(h.Addr, h.Port)}
}

// Addresses returns the destination's addresses that the egress settings can reach.
func (s *Site) Addresses() []failover.Address {
	s.mu.Lock()
	defer s.mu.Unlock()
	return reachableAddresses(s.target)
}

// reachableAddresses returns the addresses of t that its egress settings can reach.
func reachableAddresses(t route.Target) (list []failover.Address) {
	for _, h := range t.Hosts {
		if t.Egress.CanReach(h.Addr) {
			list = append(list, addressOf(h))
		}
	}
	return list
}

// Avoid records that a host dropped a session, so that other hosts are preferred for a while.
func (s *Site) Avoid(h route.Host) {
	s.mu.Lock()
	c := connector{Site: s, target: s.target}
	s.mu.Unlock()
	s.set.health.markFailed(c.endpointOf(h))
}

// candidate is an address to connect to. Lower tiers are tried first.
type candidate struct {
	route.Host
	tier int
}

// candidates returns the addresses that step allows, in the order to try them: by preference, and equally
// preferred hosts in random order. Addresses that have failed recently come last.
func (c *connector) candidates(step failover.Step) []candidate {
	order := map[string]int{}
	egressConfig := c.target.Egress
	var list []candidate
	for _, h := range c.target.Hosts {
		if _, ok := order[h.Name]; !ok {
			order[h.Name] = rand.Int()
		}
		if egressConfig.CanReach(h.Addr) {
			list = append(list, candidate{Host: h})
		}
	}
	slices.SortStableFunc(list, func(a, b candidate) int {
		return cmp.Or(a.Group-b.Group, cmp.Compare(order[a.Name], order[b.Name]), egressConfig.CompareAddresses(a.Addr, b.Addr),
			// Otherwise IPv6 comes first.
			b.Addr.Unmap().BitLen()-a.Addr.Unmap().BitLen())
	})
	// Lower tiers are tried first: 0 is normal, 1 a last resort, 2 backing off, and 3 skipped by this attempt.
	for i := range list {
		switch h := list[i].Host; {
		case i < c.history.Skipped():
			list[i].tier = 3
		case c.set.health.isBackingOff(c.endpointOf(h)):
			list[i].tier = 2
		case slices.Contains(step.LastResort, addressOf(h)):
			list[i].tier = 1
		}
	}
	slices.SortStableFunc(list, func(a, b candidate) int { return a.tier - b.tier })
	return filterCandidates(list, step)
}

// filterCandidates removes the candidates that step does not list.
func filterCandidates(list []candidate, step failover.Step) []candidate {
	return slices.DeleteFunc(list, func(x candidate) bool { return !slices.Contains(step.Addresses, addressOf(x.Host)) })
}

// nextRace returns the leading candidates that are dialed in one race: the addresses of one host, of both
// families unless one is preferred.
func (c *connector) nextRace(list []candidate) (race []route.Host) {
	first := list[0]
	for _, x := range list {
		if x.Name != first.Name || x.Port != first.Port || x.Group != first.Group ||
			x.tier != first.tier || c.target.Egress.CompareAddresses(x.Addr, first.Addr) != 0 {
			break
		}
		race = append(race, x.Host)
	}
	return race
}
