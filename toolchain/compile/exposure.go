package compile

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/policy"
)

// internalRanges are the kinds of address that no internet mail host has. A recipient's DNS records must not
// be able to direct mail there.
var internalRanges = []struct {
	desc    string
	samples []netip.Addr
	// optional marks ranges that companies use for their own mail hosts. Any ignore_target_hosts setting is
	// taken as a deliberate choice about them.
	chosen bool
}{
	{"loopback", []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("::1")}, false},
	{"link-local", []netip.Addr{netip.MustParseAddr("169.254.169.254"), netip.MustParseAddr("fe80::1")}, false},
	{"private", []netip.Addr{
		netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("172.16.0.1"), netip.MustParseAddr("192.168.0.1"), netip.MustParseAddr("fd00::1"),
	}, true},
}

// untrustedVariables come from the message or its client.
var untrustedVariables = []string{"rcpt", "sender", "from", "header", "client.name", "client.helo"}

// hasUntrustedHosts reports whether outsiders can choose a router's hosts, through MX records or variables in
// its host templates. The values of tables are trusted.
func hasUntrustedHosts(z *policy.Analyzer, r *config.Router) bool {
	if r.MX != nil {
		return true
	}
	for _, host := range append(slices.Concat(r.Hosts...), r.Fallback...) {
		for _, expression := range z.AnalyzeTemplate(host) {
			if expression.UsesOutsideKeys(untrustedVariables...) {
				return true
			}
		}
	}
	return false
}

// SecurityWarnings returns security warnings: routers that can be directed to internal addresses, and world-readable
// secrets.
func SecurityWarnings(f *config.File) []strict.Finding {
	return append(internalRouteWarnings(f), ReadableSecretWarnings(f)...)
}

// internalRouteWarnings returns a warning for each router that untrusted DNS records can direct to internal
// addresses.
func internalRouteWarnings(f *config.File) []strict.Finding {
	var out []strict.Finding
	z := f.Env().NewAnalyzer()
	for i := range f.Routers {
		r := &f.Routers[i]
		// The operator knows the hosts of specific recipient domains.
		if !hasUntrustedHosts(z, r) || z.Analyze(r.If).SelectsBy("rcpt.domain") {
			continue
		}
		ignore := hostOptions(f, r).Ignore
		if ignore == nil {
			ignore = func(netip.Addr) bool { return false }
		}
		var open []string
		for _, in := range internalRanges {
			reachable := slices.ContainsFunc(in.samples, func(a netip.Addr) bool { return !ignore(a) })
			if reachable && !(in.chosen && len(r.IgnoreTargetHosts) > 0) {
				open = append(open, in.desc)
			}
		}
		if len(open) > 0 {
			desc := fmt.Sprintf("router %s will connect to %s addresses if a recipient domain's DNS records point there; define a network with these addresses and list it in ignore_target_hosts",
				r.Name, strings.Join(open, ", "))
			out = append(out, f.FindingAt(fmt.Sprintf("routers[%d]", i), desc))
		}
	}
	return out
}
