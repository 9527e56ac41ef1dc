package relaycheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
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

// The keys of this package's findings start with exposureKey. They name no listener, so renaming one adds no defect.
const (
	exposureKey  = "relay/"
	openRelayKey = exposureKey + "open"
)

// IsExposure reports whether a finding says that untrusted clients can relay.
func IsExposure(x strict.Finding) bool { return strings.HasPrefix(x.Key, exposureKey) }

// IsOpenRelay reports whether a finding comes from OpenRelayFinding.
func IsOpenRelay(x strict.Finding) bool { return x.Key == openRelayKey }

// OpenRelayFinding converts a result of OpenRelayWarning to a defect.
func OpenRelayFinding(f *config.File, warning string) strict.Finding {
	fault := strict.ConfigError{File: f.Path(), Message: strings.TrimPrefix(warning, f.Path()+": ")}
	return strict.Finding{ConfigError: fault, IsDefect: true, Key: openRelayKey}
}

// LikelyErrors returns the mistakes that open a listener which FindOpening considers closed. They are harmful, unless a
// test that cannot be evaluated here may keep the clients out.
func (a *Analysis) LikelyErrors(l *value.Listener) (found []strict.Finding) {
	for _, n := range MistypedNetworks(a.file, a.clients, l) {
		found = append(found, a.describeNetwork(l, n))
	}
	isOpen := func(l *value.Listener) bool { return a.findWeakRule(l).reason != "" }
	if w := a.findWeakRule(l); w.reason != "" && !isLocalOnlyListener(a.file, l, isOpen) {
		found = append(found, a.describe(l, w, "rule/"+w.rule))
	}
	return found
}

// MistypedNetworkFindings returns the mistyped networks of an open relay that other rules than the open one admit.
// They outlast the correction of that rule, which must not seem to add them.
func (a *Analysis) MistypedNetworkFindings(l *value.Listener) (found []strict.Finding) {
	opening, _ := FindOpening(a.file, a.clients, l)
	for _, n := range MistypedNetworks(a.file, a.clients, l) {
		if n.rule != opening.Rule {
			found = append(found, a.describeNetwork(l, n))
		}
	}
	return found
}

// describeNetwork returns the finding for a mistyped network.
func (a *Analysis) describeNetwork(l *value.Listener, n MistypedNetwork) strict.Finding {
	reason := fmt.Sprintf("%s admits the public addresses around the private network %s, such as %s; replace %s, or a similar network, with %s",
		describeAcceptor(a.file, n.rule), n.Private, n.neighbors[1], netip.PrefixFrom(n.Private.Addr(), 8).Masked(), n.Private)
	return a.describe(l, weakRule{rule: n.rule, reason: reason, proven: true}, "network/"+n.Private.String())
}

// describe returns the finding for a weakness. identity distinguishes it from other exposures.
func (a *Analysis) describe(l *value.Listener, w weakRule, identity string) strict.Finding {
	index := slices.IndexFunc(a.file.Policy.RCPT, func(r value.Rule) bool { return r.Name == w.rule })
	path := "policy"
	if index >= 0 {
		path = fmt.Sprintf("policy.rcpt[%d]", index)
	} else if i := entryIndex(a.file, w.rule); i >= 0 {
		path = fmt.Sprintf("applications[%d]", i)
	}
	x := a.file.FindingAt(path, fmt.Sprintf("listener %s may be an open relay: %s", l.Name, w.reason))
	x.IsDefect = w.proven
	x.Key = exposureKey + identity
	return x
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

// MistypedNetworks returns the private networks whose public neighbors can relay through a listener.
// f and c are as for FindOpening.
func MistypedNetworks(f *config.File, c *rules.Clients, l *value.Listener) (found []MistypedNetwork) {
	for _, n := range mistypedNetworks {
		if opening, open := findOpeningFrom(f, c, l, n.neighbors); open {
			n.rule = opening.Rule
			found = append(found, n)
		}
	}
	return found
}
