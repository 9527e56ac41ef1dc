package route

import (
	"fmt"
	"net/netip"
	"slices"

	"quorumta/internal/dns"
	"quorumta/mail"
)

// Find has the fine points of how a router finds hosts; its zero value is what
// RFC 5321 and common sense want. The functions are called from many goroutines.
type Find struct {
	// WaysOut stand in the place of Hosts, where these have different transports.
	WaysOut []WayOut
	// Ignore are addresses that are taken for absent (ignore_target_hosts).
	Ignore func(netip.Addr) bool
	// MXDomains must have an MX or SRV record: their own address does not do.
	MXDomains func(domain string) bool
	// MXFail are domains for which name servers that do not answer are taken to
	// say that there is no MX record (mx_fail_domains).
	MXFail func(domain string) bool
	// FailDefer are domains that wait when they do not exist
	// (fail_defer_domains).
	FailDefer func(domain string) bool
	// SRV is the service whose hosts are asked for before MX records, as "smtp"
	// (check_srv); "" for none.
	SRV string
	// Secondary takes only domains that this relay is a mail exchanger of, but
	// not the best one (check_secondary_mx).
	Secondary bool
	// NotFound is what to do where there are no hosts: fail by MX, wait by Hosts
	// (host_find_failed). Timeout: where no name server answers; wait
	// (pass_on_timeout). Self: where only this relay itself is left; fail by MX,
	// wait by Hosts (self).
	NotFound, Timeout, Self Action
	// Fallback are hosts, each tried when no host before it can be reached: those
	// of Hosts or MX come first.
	Fallback []string
	// Texts are for hosts with expressions.
	Texts Texts
}

// usable leaves out the hosts that are ignored, and reports whether there were
// some.
func (f *Find) usable(hosts []Host) (rest []Host, ignored bool) {
	rest = slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return f.ignores(h.Addr) })
	return rest, len(rest) < len(hosts)
}

func (f *Find) ignores(addr netip.Addr) bool {
	return dns.Nobodys(addr) || f.Ignore != nil && slices.ContainsFunc(dns.Reached(addr), f.Ignore)
}

// elsewhere leaves out what strangers write for no host at all: an address that
// nobody has, and a loopback address that is ignored. They do not mean this relay
// by it, so that the hosts behind are still to be tried.
func (f *Find) elsewhere(hosts []Host) []Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool {
		loopback := slices.ContainsFunc(dns.Reached(h.Addr), netip.Addr.IsLoopback)
		return dns.Nobodys(h.Addr) || loopback && f.ignores(h.Addr)
	})
}

// Action is what to do about a recipient for whom there is no host; "" is what
// the kind of router does by itself.
type Action string

// The actions.
const (
	ActFail    Action = "fail"
	ActDefer   Action = "defer"
	ActPass    Action = "pass"
	ActDecline Action = "decline"
)

func (f *Find) check() error {
	for _, a := range []Action{f.NotFound, f.Timeout, f.Self} {
		switch a {
		case "", ActFail, ActDefer, ActPass, ActDecline:
		default:
			return fmt.Errorf("invalid value %q; expected fail, defer, pass or decline", a)
		}
	}
	return nil
}

// holds reports whether a domain is in a list, which may be absent.
func holds(list func(string) bool, domain string) bool { return list != nil && list(domain) }

// instead is the decision of an action in the place of the one that the kind of
// router takes by itself.
func (a Action) instead(of Decision) Decision {
	d := of
	switch a {
	case ActFail:
		d.Kind = Fail
		d.Reply = classed(of.Reply, '5')
	case ActDefer:
		d.Kind = Defer
		d.Reply = classed(of.Reply, '4')
	case ActPass:
		d.Kind = pass
	case ActDecline:
		d.Kind = decline
	}
	return d
}

// classed is a reply of ours in another class: RFC 3463 has the same details in
// both.
func classed(r mail.Reply, class byte) mail.Reply {
	if r.Enhanced == "" || r.Enhanced[0] == class {
		return r
	}
	r.Enhanced = string(class) + r.Enhanced[1:]
	r.Code = map[byte]int{'4': 451, '5': 550}[class]
	return r
}
