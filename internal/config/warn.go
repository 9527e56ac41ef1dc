package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"quorumta/internal/config/egress"
	"quorumta/internal/policy"
	"quorumta/internal/system/hostpattern"
	"quorumta/mail"
)

// Warnings returns messages about settings that are valid but probably unintended. Each starts with a file
// name or position.
func (f *File) Warnings() []string {
	var out []string
	for i, l := range f.Listeners {
		if l.Proxy != "" || l.Local() {
			continue
		}
		for _, balancers := range f.loadBalancerNets() {
			for _, name := range slices.Sorted(maps.Keys(f.Nets)) {
				if name != balancers && !f.isOnlyIgnoredTarget(name) && prefixesOverlap(f.Nets[name].List, f.Nets[balancers].List) {
					out = append(out, fmt.Sprintf("%s: listener %d (%s) does not use the PROXY protocol, and nets.%s overlaps nets.%s, so all clients behind a load balancer would appear trusted; set proxy: %s",
						f.path, i+1, l.Name, name, balancers, balancers))
				}
			}
		}
	}
	out = append(out, f.dnsWarnings()...)
	if w := f.ACME.ChallengeWarning(f.TLS.ACME); w != "" {
		out = append(out, f.path+": "+w)
	}
	out = append(out, f.replyWarnings()...)
	out = append(out, f.weakTLSWarnings()...)
	out = append(out, f.plaintextLoginWarnings()...)
	out = append(out, f.fallbackQueueWarnings()...)
	out = append(out, f.outageWaitWarnings()...)
	out = append(out, f.ignoredWarnings()...)
	out = append(out, f.credentialWarnings()...)
	out = append(out, f.blindCopyWarnings()...)
	for i := range out {
		out[i] = f.environment.Redact(out[i])
	}
	return append(out, f.includeWarnings...)
}

// outageWaitWarnings warns about an outage_wait whose unit is probably mistyped. Clients wait 5 minutes for a greeting
// (RFC 5321, section 4.5.3.2.1).
func (f *File) outageWaitWarnings() []string {
	wait := time.Duration(f.OutageWait)
	if wait == 0 || (wait >= time.Second && wait <= 5*time.Minute) {
		return nil
	}
	return []string{f.ErrorAt("outage_wait", "a wait below 1s covers no outage, and clients give up after at most 5m; 45s suits most").Error()}
}

// ignoredWarnings warns about values of which a part is ignored.
func (f *File) ignoredWarnings() (out []string) {
	for _, path := range slices.Sorted(maps.Keys(f.ignored)) {
		out = append(out, f.ErrorAt(path, f.ignored[path]).Error())
	}
	for i := range f.Rates {
		for _, l := range f.Rates[i].Limits() {
			text := l.Text
			if t, err := f.Env().Template(text); err == nil && HasExpression(text) && !strings.Contains(text, "lookups.") {
				text, _ = t.Eval(&policy.Facts{}) // for environment variables; a failure leaves nothing to check
			}
			if err := l.CheckWhole(text); err != nil {
				out = append(out, f.ErrorAt(fmt.Sprintf("rates[%d].%s", i, l.Key), err.Error()).Error())
			}
		}
	}
	return out
}

// weakTLSWarnings warns about listeners that accept obsolete TLS versions or cipher suites.
func (f *File) weakTLSWarnings() (out []string) {
	for i := range f.Listeners {
		l := &f.Listeners[i]
		if weak := ListenerTLSMinimum(l).WeakSettings(); weak != "" {
			out = append(out, fmt.Sprintf("%s: listener %d (%s) accepts %s, which is insecure; use this only for legacy devices, on an address that other clients cannot reach", f.path, i+1, l.Name, weak))
		}
	}
	return out
}

// isOnlyIgnoredTarget reports whether a network is used in no policy.rcpt condition, and either is in a router's
// ignore_target_hosts or is the one that init defines for that purpose.
func (f *File) isOnlyIgnoredTarget(net string) bool {
	return (net == "private" || slices.ContainsFunc(f.Routers, func(r Router) bool { return slices.Contains(r.IgnoreTargetHosts, net) })) &&
		!slices.ContainsFunc(f.Policy.RCPT, func(r Rule) bool { return strings.Contains(r.If, "nets."+net) })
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
func prefixesOverlap(a, b []Prefix) bool {
	for _, p := range a {
		for _, q := range b {
			if netip.Prefix(p).Overlaps(netip.Prefix(q)) {
				return true
			}
		}
	}
	return false
}

// transportUse describes the next hops to which one router delivers through a transport.
type transportUse struct {
	router *Router
	// path is the router's key path.
	path string
	mx   bool
	// lists holds the router's lists of hosts: its own, its fallback hosts and those of each upstream.
	lists [][]string
}

// credentialWarnings warns about relay credentials that would reach the wrong hosts, or none.
func (f *File) credentialWarnings() (out []string) {
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		uses := f.usesOfTransport(t.Name)
		for j := range t.SMTP.Auth {
			l, path := &t.SMTP.Auth[j], fmt.Sprintf("transports[%d].smtp.auth[%d]", i, j)
			switch {
			case len(l.Hosts) > 0 && len(uses) > 0 && !slices.ContainsFunc(uses, func(u transportUse) bool { return u.mayReach(l.Hosts) }):
				message := fmt.Sprintf("these credentials are never sent, because none of their hosts is a host of a router that uses transport %s", t.Name)
				out = append(out, f.ErrorAt(path+".hosts", message).Error())
			case len(l.Hosts) == 0 && (l.Password+l.PasswordFile+l.TokenFile != "" || l.OAuth != nil):
				out = append(out, f.leakWarnings(t.Name, path, l, uses)...)
			}
		}
	}
	return out
}

// usesOfTransport returns the routers that deliver through the named SMTP transport, in order.
func (f *File) usesOfTransport(name string) (uses []transportUse) {
	for i := range f.Routers {
		r := &f.Routers[i]
		u := transportUse{router: r, path: fmt.Sprintf("routers[%d]", i)}
		if cmp.Or(r.Transport, "smtp") == name && (r.MX != nil || len(r.Hosts) > 0) {
			u.mx, u.lists = r.MX != nil, [][]string{slices.Concat(r.Hosts...), r.Fallback}
		}
		for k := range r.Upstreams {
			if one := r.UpstreamRouter(k); cmp.Or(one.Transport, "smtp") == name {
				u.lists = append(u.lists, slices.Concat(one.Hosts...))
			}
		}
		if u.lists != nil {
			uses = append(uses, u)
		}
	}
	return uses
}

// mayReach reports whether the router can deliver to a host that matches one of the patterns.
func (u transportUse) mayReach(patterns []string) bool {
	return u.mx || slices.ContainsFunc(slices.Concat(u.lists...), func(entry string) bool {
		h := hostpattern.Parse(entry)
		unknown := h.Template != "" || strings.HasSuffix(h.Name, "/mx") || !strings.ContainsAny(h.Name, ".:")
		return unknown || hostpattern.Match(patterns, h)
	})
}

var (
	// nextHopVariable matches the variables through which expressions select credentials by next hop.
	nextHopVariable = regexp.MustCompile(`\b(site\.hosts|rcpt\.data)\b`)
	// anyHostKey matches lookup keys that find credentials whatever the host is: the sender, or a constant that
	// is tried after the host's name.
	anyHostKey = regexp.MustCompile(`\bsender\b|site\.hosts \+ \["`)
)

// isSelectedByHost reports whether the expressions of an auth entry tie its credentials to hosts.
func isSelectedByHost(l *egress.Login) bool {
	texts := l.User + l.Password
	return nextHopVariable.MatchString(l.If) || nextHopVariable.MatchString(texts) && !anyHostKey.MatchString(texts)
}

// leakWarnings returns a warning for each router that can send the credentials l, which name no hosts, to MX
// hosts or to hosts of different operators.
func (f *File) leakWarnings(transport, path string, l *egress.Login, uses []transportUse) (out []string) {
	byHost := isSelectedByHost(l)
	if byHost && l.PerHost {
		return nil
	}
	if last := slices.IndexFunc(uses, func(u transportUse) bool { return l.If != "" && u.router.If == l.If }); last >= 0 {
		uses = uses[:last+1] // later routers do not see this mail
	}
	for _, u := range uses {
		compared := uses
		if byHost { // the expressions tell routers apart, but not the hosts of one router
			compared = []transportUse{u}
		}
		var to string
		switch operators := hostOperators(compared); {
		case u.mx && !byHost:
			to = "the MX hosts of recipient domains"
		case !byHost && !HasExpression(l.Password) && slices.ContainsFunc(slices.Concat(u.lists...), HasExpression):
			to = "any host that its expressions yield"
		case len(operators) > 1 && len(slices.Concat(u.lists...)) > 0:
			to = strings.Join(slices.Concat(u.lists...), ", ") + ", and not all hosts that receive them are related"
		default:
			continue
		}
		message := fmt.Sprintf("router %s can send the credentials of transport %s to %s; list the servers that they belong to in %s.hosts", u.router.Name, transport, to, path)
		out = append(out, f.ErrorAt(u.path, message).Error())
	}
	return out
}

// hostOperators returns one name for each party that appears to operate the routers' hosts: a registered domain,
// or a template. IP addresses and short names count as one party if they are in the same list.
func hostOperators(uses []transportUse) map[string]bool {
	operators, addresses := map[string]bool{}, map[string]string{}
	for _, u := range uses {
		for _, list := range u.lists {
			first := ""
			for _, entry := range list {
				h := hostpattern.Parse(entry)
				name := strings.TrimSuffix(h.Name, "/mx")
				domain, err := publicsuffix.EffectiveTLDPlusOne(name)
				if _, notIP := netip.ParseAddr(name); h.Template == "" && (err != nil || notIP == nil) {
					first = cmp.Or(first, addresses[name], name)
					domain, addresses[name] = first, first
				}
				operators[cmp.Or(h.Template, domain)] = true
			}
		}
	}
	return operators
}

// listWarnings warns about malformed list entries that can never match. Without the warning, a rule that
// depends on them would silently never apply.
func (f *File) listWarnings() []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		for i, entry := range f.Lists[name].List {
			if reason := mail.SyntaxProblem(entry); reason != "" && strings.TrimSpace(entry) != "<>" { // the null sender
				out = append(out, f.ErrorAt(fmt.Sprintf("lists.%s[%d]", name, i), fmt.Sprintf("lists.%s: %q can never match an address, domain or name: %s", name, entry, reason)).Error())
			}
		}
	}
	return out
}

// otherMTAVariable matches variables in the syntax of other MTAs: $client_address, $sender_host_address,
// $&{client_addr}.
var otherMTAVariable = regexp.MustCompile(`\$(?:[a-z]+_[a-z_]+|&\{?[a-z_]+\}?)`)

// replyWarnings warns about other MTAs' variables in the replies and added headers of policy rules, where they
// would appear unexpanded.
func (f *File) replyWarnings() []string {
	var out []string
	warn := func(path, text string) {
		if name := otherMTAVariable.FindString(text); name != "" {
			out = append(out, f.ErrorAt(path, fmt.Sprintf("%s looks like a variable from another MTA and will not be expanded; write expressions in the form ${client.ip}", name)).Error())
		}
	}
	for stage, rules := range map[string][]Rule{"policy.connect": f.Policy.Connect, "policy.rcpt": f.Policy.RCPT, "policy.content": f.Policy.Content} {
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
