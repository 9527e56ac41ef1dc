package relaycheck

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/memo"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/policy/table"
	"quorumta/smtp/rules"
)

// foreignDomain and untrustedDomain stand for the recipient and sender domains that a configuration does not know.
const (
	foreignDomain   = "elsewhere.invalid"
	untrustedDomain = "stranger.invalid"
)

// OpenRelayWarning describes the result of FindOpening. It returns "" for a closed listener.
func OpenRelayWarning(f *config.File, c *rules.Clients, l *value.Listener) string {
	opening, open := FindOpening(f, c, l)
	if !open {
		return ""
	}
	clients := "any client"
	if opening.Claim != "" {
		clients += " that gives " + opening.Claim
	}
	reason := "policy rule " + opening.Rule + " lets " + clients + " send to any recipient; restrict the rule and its networks"
	if i := entryIndex(f, opening.Rule); i >= 0 {
		reason = "application " + f.Applications[i].Name + " lets " + clients + " send to any recipient" +
			describeSafeguards(&f.Applications[i]) + "; restrict its networks"
	}
	return fmt.Sprintf("%s: listener %s is an open relay: %s to your own clients, or set open_relay: true on the listener if a firewall keeps all others out",
		f.Path(), l.Name, reason)
}

// entryIndex returns the index of the application whose entry accepts mail under the name of a rule, or -1.
func entryIndex(f *config.File, rule string) int {
	return slices.IndexFunc(f.ApplicationSet().Entries(), func(e *applications.Entry) bool { return e.RuleName() == rule })
}

// describeAcceptor names the policy rule or the application that accepts mail under the name of a rule.
func describeAcceptor(f *config.File, rule string) string {
	if i := entryIndex(f, rule); i >= 0 {
		return "application " + f.Applications[i].Name
	}
	return "policy rule " + rule
}

// describeSafeguards says in parentheses why the other keys of an entry do not close the relay, or returns "".
func describeSafeguards(a *value.Application) string {
	switch {
	case a.Sandbox != nil:
		return " (its sandbox redirects the mail, but keeps nobody out)"
	case a.Senders != nil:
		return " (anyone can claim one of its senders)"
	}
	return ""
}

// FindOpening reports whether a listener is an open relay without declaring it. The tables of f must be bound, and c
// must come from NewClients for f.
func FindOpening(f *config.File, c *rules.Clients, l *value.Listener) (rules.RelayOpening, bool) {
	return findOpeningFrom(f, c, l, nil)
}

// findOpeningFrom is like FindOpening, with a value for rules.RelayProbe.From.
func findOpeningFrom(f *config.File, c *rules.Clients, l *value.Listener, from []netip.Addr) (rules.RelayOpening, bool) {
	found, open := probeListener(f, c, l, from)
	return found, open && !isLocalOnlyListener(f, l, func(other *value.Listener) bool {
		_, open := probeListener(f, c, other, from)
		return open
	})
}

// isLocalOnlyListener reports whether an open listener serves only programs on this host, such as a content filter, while
// the clients use another one. If all listeners are open and on loopback, something may forward clients to them.
func isLocalOnlyListener(f *config.File, l *value.Listener, isOpen func(*value.Listener) bool) bool {
	return isLoopbackOnly(l) && slices.ContainsFunc(f.Listeners, func(other value.Listener) bool {
		if !isLoopbackOnly(&other) {
			return !other.IsUnixSocket()
		}
		return !isOpen(&other)
	})
}

// isLoopbackOnly reports whether a listener has a loopback address and no load balancer.
func isLoopbackOnly(l *value.Listener) bool {
	host, _, _ := net.SplitHostPort(l.Address) // "" on error
	return l.Proxy == "" && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// probeListener is like findOpeningFrom, but assumes that everyone can reach the listener.
func probeListener(f *config.File, c *rules.Clients, l *value.Listener, from []netip.Addr) (rules.RelayOpening, bool) {
	if l.OpenRelay || l.IsUnixSocket() {
		return rules.RelayOpening{}, false
	}
	p := rules.RelayProbe{Listener: l.Name, Domain: foreignDomain, From: from}
	if l.Proxy != "" {
		p.IsBalancer = func(addr netip.Addr) bool { return f.Env().InNetwork(addr, l.Proxy) }
		if p.TrustsAnyBalancer() { // reading the files is slow
			p.Forged = networkAddresses(f)
		}
	}
	found, open := runProbe(f.Memo(), c, p)
	if !open || mayRouteForeignDomains(f) {
		return found, open
	}
	p.Unroutable = true // the rules may leave it to the routers to refuse other domains
	return runProbe(f.Memo(), c, p)
}

// probeResult is the result of rules.Clients.FindOpening.
type probeResult struct {
	opening rules.RelayOpening
	open    bool
}

// errTablesChanged keeps a probe from being cached if a table was reloaded meanwhile.
var errTablesChanged = errors.New("a table has changed during the probe")

// runProbe is like c.FindOpening, but does not repeat a probe of the same rules and tables.
func runProbe(store *memo.Store, c *rules.Clients, p rules.RelayProbe) (rules.RelayOpening, bool) {
	if c.Fingerprint == nil {
		return c.FindOpening(p)
	}
	fingerprint, ok := c.Fingerprint()
	if !ok {
		return c.FindOpening(p)
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %t %v %v", fingerprint, c.Samples, p.Listener, p.Domain, p.Unroutable, p.Forged, p.From))
	result, err := memo.CacheOf[memo.Digest, probeResult](store).Get(key, func() (*probeResult, error) {
		opening, open := c.FindOpening(p)
		if after, _ := c.Fingerprint(); after != fingerprint {
			return nil, errTablesChanged
		}
		return &probeResult{opening, open}, nil
	})
	if err != nil {
		return c.FindOpening(p)
	}
	return result.opening, result.open
}

// networkAddresses returns an address from each named network, and from the first applications.
func networkAddresses(f *config.File) (list []netip.Addr) {
	for _, name := range slices.Sorted(maps.Keys(f.Nets)) {
		n := f.Nets[name]
		if len(n.List) > 0 {
			list = append(list, netip.Prefix(n.List[0]).Addr())
		}
		var lowest netip.Addr
		table.Scan(n.File, table.Options{SingleLine: true}, func(key, _ string) {
			text, _, _ := strings.Cut(key, "/")
			if addr, err := netip.ParseAddr(text); err == nil && (!lowest.IsValid() || addr.Less(lowest)) {
				lowest = addr
			}
		})
		if lowest.IsValid() {
			list = append(list, lowest)
		}
	}
	limit := len(list) + maxSamples
	for _, e := range f.ApplicationSet().Entries() {
		if len(e.Networks) > 0 && len(list) < limit {
			list = append(list, e.Networks[0].Addr())
		}
	}
	return list
}

// mayRouteForeignDomains reports whether the condition of a delivering router can match an unknown domain.
func mayRouteForeignDomains(f *config.File) bool {
	return slices.ContainsFunc(f.Routers, func(r config.Router) bool { return r.Redirect == nil && mayRoute(f, &r, foreignDomain) })
}

// mayRoute reports whether the condition of a router can match a domain.
func mayRoute(f *config.File, r *config.Router, domain string) bool {
	p := policy.PartialEvaluator{Env: f.Env(), KnownVariables: []string{"rcpt.domain"}, Input: &policy.Input{
		Rcpt: mail.Address{Local: "anybody", Domain: domain}, Queries: policy.NewOfflineCache(),
	}}
	canMatch, _ := p.EvalCondition(r.If)
	return canMatch
}
