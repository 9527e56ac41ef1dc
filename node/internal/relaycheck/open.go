package relaycheck

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/smtp/rules"
)

// foreignDomain stands for the domains that a configuration does not know.
const foreignDomain = "elsewhere.invalid"

// FindOpening reports whether a listener is an open relay without declaring it. The tables of f must be bound, and c
// must come from NewClients for f.
func FindOpening(f *config.File, c *rules.Clients, l *config.Listener) (rules.Opening, bool) {
	if l.OpenRelay || l.Local() {
		return rules.Opening{}, false
	}
	p := rules.Probe{Listener: l.Name, Domain: foreignDomain}
	if l.Proxy != "" {
		p.IsBalancer = func(addr netip.Addr) bool { return f.Env().In(addr, l.Proxy) }
		p.Forged = networkAddresses(f)
	}
	found, open := c.FindOpening(p)
	if !open || mayRouteForeignDomains(f) {
		return found, open
	}
	p.Unroutable = true // the rules may leave it to the routers to refuse other domains
	return c.FindOpening(p)
}

// networkAddresses returns an address from each named network.
func networkAddresses(f *config.File) (list []netip.Addr) {
	for _, name := range slices.Sorted(maps.Keys(f.Nets)) {
		n := f.Nets[name]
		if len(n.List) > 0 {
			list = append(list, netip.Prefix(n.List[0]).Addr())
		}
		for _, key := range fileKeys(n.File) {
			text, _, _ := strings.Cut(key, "/")
			if addr, err := netip.ParseAddr(text); err == nil {
				list = append(list, addr)
				break
			}
		}
	}
	return list
}

// mayRouteForeignDomains reports whether the condition of a delivering router can match an unknown domain.
func mayRouteForeignDomains(f *config.File) bool {
	p := policy.Partial{Env: f.Env(), Known: []string{"rcpt.domain"}, Facts: &policy.Facts{
		Rcpt: mail.Address{Local: "anybody", Domain: foreignDomain}, Fields: policy.Fields{Queries: policy.NewOfflineCache()},
	}}
	return slices.ContainsFunc(f.Routers, func(r config.Router) bool {
		canMatch, _ := p.Condition(r.If)
		return canMatch && r.Redirect == nil
	})
}
