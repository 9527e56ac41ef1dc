package rules

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config"
)

// inside are addresses that no mail host on the internet has, and why a message
// must not be led there by those who write its recipient's DNS.
var inside = []struct {
	what    string
	samples []netip.Addr
	// chosen: companies have mail hosts there that their own DNS names, so that
	// who ignores something has chosen to leave them out.
	chosen bool
}{
	{"loopback", []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("::1")}, false},
	{"link-local", []netip.Addr{netip.MustParseAddr("169.254.169.254"), netip.MustParseAddr("fe80::1")}, false},
	{"private", []netip.Addr{
		netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("172.16.0.1"), netip.MustParseAddr("192.168.0.1"), netip.MustParseAddr("fd00::1"),
	}, true},
}

// ofDomains is a condition that picks recipients' domains: whoever wrote it
// knows where they lead.
var ofDomains = regexp.MustCompile(`\brcpt\.domain\s*(==|in\b)`)

var (
	// byTable is what a host's template asks tables: their texts are the operator's.
	byTable = regexp.MustCompile("lookups\\.(`[^`]*`|\\w+)\\.(find|get)\\([^()]*\\)")
	// byStranger is what it takes from the message and its client.
	byStranger = regexp.MustCompile(`\b(rcpt|sender|from|header|client\.name|client\.helo)\b`)
)

// led reports whether strangers choose a router's hosts: by the MX records of their domains,
// or by names that stand in its hosts.
func led(r *config.Router) bool {
	return r.MX != nil || slices.ContainsFunc(slices.Concat(append(r.Hosts[:len(r.Hosts):len(r.Hosts)], r.Fallback)...), func(host string) bool {
		return config.HasExpression(host) && byStranger.MatchString(byTable.ReplaceAllString(host, ""))
	})
}

// Exposed names what others reach who should not: where strangers lead mail, and secrets
// that every user of the machine may read; file:line:column: what, hint.
func Exposed(f *config.File) []string { return append(ledInside(f), Secrets(f)...) }

// ledInside names the routers that take what strangers write into their DNS for a
// mail host where it is an address inside: file:line:column: what, hint.
func ledInside(f *config.File) []string {
	var out []string
	for i := range f.Routers {
		r := &f.Routers[i]
		if !led(r) || ofDomains.MatchString(r.If) && !strings.Contains(r.If, "!") {
			continue
		}
		ignore := find(f, r).Ignore
		if ignore == nil {
			ignore = func(netip.Addr) bool { return false }
		}
		var open []string
		for _, in := range inside {
			taken := slices.ContainsFunc(in.samples, func(a netip.Addr) bool { return !ignore(a) })
			if taken && !(in.chosen && len(r.IgnoreTargetHosts) > 0) {
				open = append(open, in.what)
			}
		}
		if len(open) > 0 {
			what := fmt.Sprintf("router %s will connect to %s addresses if a recipient domain's DNS records point there; define a network with these addresses and list it in ignore_target_hosts",
				r.Name, strings.Join(open, ", "))
			out = append(out, f.Fault(fmt.Sprintf("routers[%d]", i), what).Error())
		}
	}
	return out
}
