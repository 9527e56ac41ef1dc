package relaycheck

import (
	"fmt"
	"net/netip"

	"quorumta/internal/config"
	"quorumta/smtp/rules"
)

// Analysis looks for likely mistakes in the listeners of one configuration. It reads each table at most once.
type Analysis struct {
	file    *config.File
	clients *rules.Clients
	// acceptingByTable caches the results of acceptingKeys.
	acceptingByTable map[string]keySamples
}

// NewAnalysis returns an Analysis. f and c are as for FindOpening.
func NewAnalysis(f *config.File, c *rules.Clients) *Analysis {
	return &Analysis{file: f, clients: c, acceptingByTable: map[string]keySamples{}}
}

// Suspicions returns warnings about the likely mistakes that open a listener which FindOpening considers closed. They
// may be wrong or intended, so they must never block a change or raise an alert.
func (a *Analysis) Suspicions(l *config.Listener) (warnings []string) {
	f := a.file
	warn := func(reason string) {
		warnings = append(warnings, fmt.Sprintf("%s: listener %s may be an open relay: %s", f.Path(), l.Name, reason))
	}
	for _, n := range MistypedNetworks(f, a.clients, l) {
		warn(fmt.Sprintf("policy rule %s admits the public addresses around the private network %s, such as %s; replace %s, or a similar network, with %s",
			n.rule, n.Private, n.neighbors[1], netip.PrefixFrom(n.Private.Addr(), 8).Masked(), n.Private))
	}
	isOpen := func(l *config.Listener) bool { return a.describeWeakRule(l) != "" }
	if reason := a.describeWeakRule(l); reason != "" && !isSideListener(f, l, isOpen) {
		warn(reason)
	}
	return warnings
}

// MistypedNetwork is a private network for which a configuration has a prefix that is too short.
type MistypedNetwork struct {
	Private netip.Prefix
	// neighbors has a public address on each side. Both must relay, since an adjacent network may be the operator's own.
	neighbors []netip.Addr
	// rule accepts their mail.
	rule string
}

// mistypedNetworks are the private networks of RFC 1918 that are often written as /8. The addresses are never contacted.
var mistypedNetworks = []MistypedNetwork{
	{Private: netip.MustParsePrefix("172.16.0.0/12"), neighbors: []netip.Addr{netip.MustParseAddr("172.15.3.77"), netip.MustParseAddr("172.32.3.77")}},
	{Private: netip.MustParsePrefix("192.168.0.0/16"), neighbors: []netip.Addr{netip.MustParseAddr("192.167.3.77"), netip.MustParseAddr("192.169.3.77")}},
}

// MistypedNetworks returns the private networks whose public neighbors can relay through a listener which FindOpening
// considers closed. f and c are as for FindOpening.
func MistypedNetworks(f *config.File, c *rules.Clients, l *config.Listener) (found []MistypedNetwork) {
	for _, n := range mistypedNetworks {
		if opening, open := findOpeningFrom(f, c, l, n.neighbors); open {
			n.rule = opening.Rule
			found = append(found, n)
		}
	}
	return found
}
