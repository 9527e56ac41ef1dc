package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
)

// Warnings returns the findings about settings that are valid but probably unintended.
func (f *File) Warnings() []strict.Finding {
	var out []strict.Finding
	for i, l := range f.Listeners {
		if l.Proxy != "" || l.IsUnixSocket() {
			continue
		}
		for _, balancers := range f.loadBalancerNets() {
			for _, name := range slices.Sorted(maps.Keys(f.Nets)) {
				if name != balancers && !f.isOnlyIgnoredTarget(name) && prefixesOverlap(f.Nets[name].List, f.Nets[balancers].List) {
					out = append(out, strict.Warningf(f.path, "listener %d (%s) does not use the PROXY protocol, and nets.%s overlaps nets.%s, so all clients behind a load balancer would appear trusted; set proxy: %s",
						i+1, l.Name, name, balancers, balancers))
				}
			}
			if name := f.applicationIn(f.Nets[balancers].List); name != "" {
				out = append(out, strict.Warningf(f.path, "listener %d (%s) does not use the PROXY protocol, and the clients of application %s overlap nets.%s, so all clients behind a load balancer could relay; set proxy: %[4]s",
					i+1, l.Name, name, balancers))
			}
		}
	}
	out = append(out, f.resolverWarnings()...)
	if w := f.ACME.ChallengeWarning(f.TLS.ACME); w != "" {
		out = append(out, strict.Warningf(f.path, "%s", w))
	}
	out = append(out, f.replyWarnings()...)
	out = append(out, f.weakTLSWarnings()...)
	out = append(out, f.plaintextLoginWarnings()...)
	out = append(out, f.fallbackQueueWarnings()...)
	out = append(out, f.outageWaitWarnings()...)
	out = append(out, f.ignoredWarnings()...)
	for i := range out {
		out[i].Message = f.environment.Redact(out[i].Message)
	}
	return append(out, f.includeWarnings...)
}

// applicationIn returns the name of the first application that has clients in one of the networks, or "".
func (f *File) applicationIn(networks []value.Prefix) string {
	for _, e := range f.applicationSet.Entries() {
		for _, network := range e.Networks {
			if prefixesOverlap([]value.Prefix{value.Prefix(network)}, networks) {
				return e.Name
			}
		}
	}
	return ""
}

// outageWaitWarnings warns about an outage_wait whose unit is probably mistyped. Clients wait 5 minutes for a greeting
// (RFC 5321, section 4.5.3.2.1).
func (f *File) outageWaitWarnings() []strict.Finding {
	wait := time.Duration(f.OutageWait)
	if wait == 0 || (wait >= time.Second && wait <= 5*time.Minute) {
		return nil
	}
	return []strict.Finding{f.FindingAt("outage_wait", "a wait below 1s covers no outage, and clients give up after at most 5m; 45s suits most")}
}

// ignoredWarnings warns about values of which a part is ignored.
func (f *File) ignoredWarnings() (out []strict.Finding) {
	for _, path := range slices.Sorted(maps.Keys(f.ignored)) {
		out = append(out, f.FindingAt(path, f.ignored[path]))
	}
	for i := range f.Rates {
		for _, l := range f.Rates[i].Limits() {
			text := l.Text
			if t, err := f.Env().Template(text); err == nil && HasExpression(text) && !strings.Contains(text, "lookups.") {
				text, _ = t.Eval(&policy.Input{}) // for environment variables; a failure leaves nothing to check
			}
			if err := l.CheckWhole(text); err != nil {
				out = append(out, f.FindingAt(fmt.Sprintf("rates[%d].%s", i, l.Key), err.Error()))
			}
		}
	}
	return out
}

// weakTLSWarnings warns about listeners that accept obsolete TLS versions or cipher suites.
func (f *File) weakTLSWarnings() (out []strict.Finding) {
	for i := range f.Listeners {
		l := &f.Listeners[i]
		if weak := ListenerTLSMinimum(l).WeakSettings(); weak != "" {
			out = append(out, strict.Warningf(f.path,
				"listener %d (%s) accepts %s, which is insecure; use this only for legacy devices, on an address that other clients cannot reach", i+1, l.Name, weak))
		}
	}
	return out
}

// isOnlyIgnoredTarget reports whether a network is used in no policy.rcpt condition, and either is in a router's
// ignore_target_hosts or is the one that init defines for that purpose.
func (f *File) isOnlyIgnoredTarget(net string) bool {
	z := f.Env().NewAnalyzer()
	return (net == "private" || slices.ContainsFunc(f.Routers, func(r Router) bool { return slices.Contains(r.IgnoreTargetHosts, net) })) &&
		!slices.ContainsFunc(f.Policy.RCPT, func(r value.Rule) bool { return z.Analyze(r.If).Uses("nets." + net) })
}

// loadBalancerNets returns the names of the networks from which a listener accepts PROXY headers, plus
// "balancers" if that network is defined.
func (f *File) loadBalancerNets() []string {
	names := map[string]bool{}
	if f.Nets["balancers"] != nil {
		names["balancers"] = true
	}
	for _, l := range f.Listeners {
		if l.Proxy != "" {
			names[l.Proxy] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// prefixesOverlap reports whether any prefix in a overlaps one in b.
func prefixesOverlap(a, b []value.Prefix) bool {
	for _, p := range a {
		for _, q := range b {
			if netip.Prefix(p).Overlaps(netip.Prefix(q)) {
				return true
			}
		}
	}
	return false
}

// otherMTAVariable matches variables in the syntax of other MTAs: $client_address, $sender_host_address,
// $&{client_addr}.
var otherMTAVariable = lazyregexp.New(`\$(?:[a-z]+_[a-z_]+|&\{?[a-z_]+\}?)`)

// replyWarnings warns about other MTAs' variables in the replies and added headers of policy rules, where they
// would appear unexpanded.
func (f *File) replyWarnings() []strict.Finding {
	var out []strict.Finding
	warn := func(path, text string) {
		if name := otherMTAVariable.FindString(text); name != "" {
			out = append(out,
				f.FindingAt(path, fmt.Sprintf("%s looks like a variable from another MTA and will not be expanded; write expressions in the form ${client.ip}", name)))
		}
	}
	for stage, rules := range map[string][]value.Rule{"policy.connect": f.Policy.Connect, "policy.rcpt": f.Policy.RCPT, "policy.content": f.Policy.Content} {
		for i, r := range rules {
			path := stage + "[" + strconv.Itoa(i) + "]"
			warn(path+".reply", r.Reply.Text)
			for j, field := range r.HeadersAdd {
				warn(path+".headers_add["+strconv.Itoa(j)+"]", field)
			}
		}
	}
	return out
}
