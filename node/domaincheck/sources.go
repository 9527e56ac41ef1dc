package domaincheck

import (
	"cmp"
	"net/netip"
	"slices"

	"quorumta/config"
	"quorumta/dns"
)

// smtpSettings returns the settings of a transport, or nil if it does not use SMTP.
func (p *profiler) smtpSettings(transport string) *config.SMTPTransport {
	for _, t := range p.File.Transports {
		if t.Name == transport {
			return t.SMTP
		}
	}
	return &config.SMTPTransport{} // the built-in transport
}

// sources returns the clients that MX hosts can see when a transport delivers the sample's class of mail. A zero source
// stands for an unknown client. A finding is added for everything that cannot be determined.
func (p *profiler) sources(s sample, transport string) (all []source) {
	t := p.smtpSettings(transport)
	pools, complete := s.EvalText(t.Pool)
	for _, pool := range p.File.Pools {
		if !complete || slices.Contains(pools, pool.Name) || p.isThrottlePool(pool.Name) {
			all = append(all, p.poolSources(&pool)...)
		}
	}
	if len(t.Socks) > 0 {
		p.addFinding(unknownFinding(checkSetup, "Transport %s connects through a SOCKS proxy, whose source addresses cannot be checked from here.", transport))
		return []source{{}}
	}
	if slices.Contains(pools, "") || (!complete && selectsNoPool(s, t.Pool)) {
		all = append(all, p.unpooledSources(s, transport, t)...)
	}
	all = slices.DeleteFunc(all, func(x source) bool { return (t.IP == "4" && x.Addr.Is6()) || (t.IP == "6" && x.Addr.Is4()) })
	if len(all) == 0 {
		p.addFinding(unknownFinding(checkSetup, "No usable source address was found for transport %s.", transport))
		return []source{{}}
	}
	names, complete := s.EvalText(t.Helo)
	heloVaries := !complete || len(names) != 1
	if heloVaries {
		names = []string{""}
		p.addFinding(unknownFinding(checkEHLO, "Transport %s chooses the EHLO name for each message, so the name was not checked.", transport))
	}
	for i := range all {
		x := &all[i]
		x.Helo = dns.Canonical(cmp.Or(names[0], x.Helo))
		if heloVaries {
			x.Helo = ""
		}
		if public, ok := publicAddress(p.File, x.Addr); ok {
			x.Addr = public
			continue
		}
		p.addFinding(unknownFinding(checkSetup, "Mail leaves from the private address %s, so its public address, SPF result and reverse DNS are unknown.", x.Addr).
			withAdvice("Map it to its public address in domain_check.nat."))
		x.Addr = netip.Addr{}
	}
	return all
}

// selectsNoPool reports whether a pool expression yields "" for the sample itself.
func selectsNoPool(s sample, expr string) bool {
	names, _ := s.withKnown("client", "sender", "rcpt", "message").EvalText(expr)
	return slices.Contains(names, "")
}

// isThrottlePool reports whether a destination's reply can move mail to a pool.
func (p *profiler) isThrottlePool(name string) bool {
	for i := range p.File.Sites {
		for _, reply := range p.File.Sites[i].Replies {
			if reply.Pool == name {
				return true
			}
		}
	}
	return false
}

// poolSources returns all addresses of a pool, including those of nodes that are down. It marks the pool as used.
func (p *profiler) poolSources(pool *config.AddressPool) (all []source) {
	p.usedPools[pool.Name] = true
	local := p.host.addresses()
	for _, member := range pool.Addresses {
		for _, text := range member.Source {
			x := source{Addr: parseAddr(text), Helo: member.Helo, Pool: pool.Name + "/" + member.Name}
			// An address of this node without its own EHLO name uses the node's host name.
			if x.Helo == "" &&
				(slices.Contains(member.Nodes, p.File.Node) || (len(member.Nodes) == 0 && (slices.Contains(local, x.Addr) || x.Addr.IsLoopback()))) {
				x.Helo = p.Hostname
			}
			all = append(all, x)
		}
	}
	return all
}

// unpooledSources returns the addresses that a transport's source expression or the routing table can select.
func (p *profiler) unpooledSources(s sample, transport string, t *config.SMTPTransport) (all []source) {
	values, complete := s.EvalText(t.Source)
	if !complete {
		p.addFinding(unknownFinding(checkSetup, "Transport %s computes the source address for each message, so not all of its addresses were checked.", transport))
		all = append(all, source{Helo: p.Hostname})
	}
	for _, text := range values {
		addrs := []netip.Addr{parseAddr(text)}
		if text == "" && t.Proxy.Server == "" {
			addrs = []netip.Addr{p.host.defaultSource(false), p.host.defaultSource(true)}
		}
		addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return !a.IsValid() })
		if len(addrs) == 0 {
			p.addFinding(unknownFinding(checkSetup, "The source address of transport %s is unknown: it is invalid, a proxy chooses it, or the node has no route to the Internet.", transport))
			all = append(all, source{Helo: p.Hostname})
		}
		for _, addr := range addrs {
			all = append(all, source{Addr: addr, Helo: p.Hostname})
		}
	}
	return all
}
