package route

import (
	"fmt"
	"net/netip"
	"slices"

	"quorumta/dns"
	"quorumta/mail"
)

// HostOptions holds the options that control how a router finds hosts. The zero value follows RFC 5321. Its functions
// are called concurrently.
type HostOptions struct {
	// Upstreams lists upstreams with their own transports. It replaces Router.Hosts.
	Upstreams []Upstream
	// Ignore reports IP addresses that are treated as nonexistent (ignore_target_hosts).
	Ignore func(netip.Addr) bool
	// MXDomains reports domains that must have an MX or SRV record; an address record is not enough.
	MXDomains func(domain string) bool
	// MXFail reports domains for which a temporary DNS failure counts as "no MX record" (mx_fail_domains).
	MXFail func(domain string) bool
	// FailDefer reports domains that are deferred instead of failed if they do not exist (fail_defer_domains).
	FailDefer func(domain string) bool
	// SRV is a service name, such as "smtp", whose SRV records are looked up before MX records (check_srv). It
	// may be empty.
	SRV string
	// Secondary restricts the router to domains for which this relay is an MX, but not the preferred one
	// (check_secondary_mx).
	Secondary bool
	// NotFound is the action if there are no hosts (host_find_failed), and Self if only this relay is left
	// (self). Both default to fail for MX routers and to defer for Hosts routers. Timeout is the action on a
	// temporary DNS failure and defaults to defer (pass_on_timeout).
	NotFound, Timeout, Self Action
	// Fallback lists hosts that are tried, in order, after those from Hosts or MX.
	Fallback []string
	// Templates supports hosts that contain expressions.
	Templates HostTemplates
}

// dropIgnored removes the hosts with ignored addresses and reports whether there were any.
func (f *HostOptions) dropIgnored(hosts []Host) (rest []Host, ignored bool) {
	rest = slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return f.ignores(h.Addr) })
	return rest, len(rest) < len(hosts)
}

// ignores reports whether addr is unroutable or matched by Ignore.
func (f *HostOptions) ignores(addr netip.Addr) bool {
	return dns.IsNonHostAddr(addr) || (f.Ignore != nil && slices.ContainsFunc(dns.EffectiveAddrs(addr), f.Ignore))
}

// excludes reports whether the host's address could be used if it were not matched by Ignore.
func (f *HostOptions) excludes(h Host) bool { return !dns.IsNonHostAddr(h.Addr) && f.ignores(h.Addr) }

// dropPlaceholders removes addresses that domain owners publish to mean "no host": unroutable addresses and
// ignored loopback addresses. They must not count as a loop to this relay, which would hide the less preferred
// hosts.
func (f *HostOptions) dropPlaceholders(hosts []Host) []Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool {
		loopback := slices.ContainsFunc(dns.EffectiveAddrs(h.Addr), netip.Addr.IsLoopback)
		return dns.IsNonHostAddr(h.Addr) || (loopback && f.ignores(h.Addr))
	})
}

// Action overrides what happens to a recipient for which no host is found. The empty value keeps the router's
// default.
type Action string

// Action values.
const (
	ActionFail    Action = "fail"
	ActionDefer   Action = "defer"
	ActionPass    Action = "pass"
	ActionDecline Action = "decline"
)

// validate checks that the actions are known.
func (f *HostOptions) validate() error {
	for _, a := range []Action{f.NotFound, f.Timeout, f.Self} {
		switch a {
		case "", ActionFail, ActionDefer, ActionPass, ActionDecline: // valid
		default:
			return fmt.Errorf(`invalid router action %q; expected "fail", "defer", "pass" or "decline"`, a)
		}
	}
	return nil
}

// matchesDomain reports whether list is set and matches domain.
func matchesDomain(list func(string) bool, domain string) bool { return list != nil && list(domain) }

// override returns the default decision changed according to the action.
func (a Action) override(decision Decision) Decision {
	d := decision
	switch a {
	case ActionFail:
		d.Kind = Fail
		d.Reply = withClass(decision.Reply, '5')
	case ActionDefer:
		d.Kind = Defer
		d.Reply = withClass(decision.Reply, '4')
	case ActionPass:
		d.Kind = pass
	case ActionDecline:
		d.Kind = decline
	}
	return d
}

// withClass converts a locally generated reply to class '4' or '5'. RFC 3463 uses the same subject and detail
// in both.
func withClass(r mail.Reply, class byte) mail.Reply {
	if r.Enhanced == "" || r.Enhanced[0] == class {
		return r
	}
	r.Enhanced = string(class) + r.Enhanced[1:]
	r.Code = map[byte]int{'4': 451, '5': 550}[class]
	return r
}
