package route

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"quorumta/dns"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

const (
	// OverrideName takes the place of a router's name for rerouted mail.
	OverrideName = "rerouted"
	// implicitTLSPort is the port on which TLS starts before the greeting (RFC 8314).
	implicitTLSPort = 465
)

// tlsModes lists the modes from the weakest to the strictest.
var tlsModes = []TLSMode{TLSOff, TLSTry, TLSRequire, TLSVerify}

// exceeds reports whether m is stricter than other.
func (m TLSMode) exceeds(other TLSMode) bool {
	return slices.Index(tlsModes, m) > slices.Index(tlsModes, other)
}

// CheckHost validates the syntax of a host given by an operator, which may end in "/tls=MODE".
func CheckHost(host string) error {
	if _, _, err := parseOverride([]string{host}); err != nil {
		return &RouterError{OverrideName, err}
	}
	hosts, _, _ := event.CutTLSMode([]string{host}) // one entry cannot differ from another
	name := strings.TrimSuffix(strings.ToLower(hosts[0]), "/mx")
	if withoutPort, _, err := net.SplitHostPort(name); err == nil {
		name = withoutPort
	}
	if _, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return nil
	}
	labels := strings.Split(strings.TrimSuffix(name, "."), ".")
	switch {
	case slices.ContainsFunc(labels, isInvalidLabel):
		return fmt.Errorf("%q is not a valid host; use name, name:port, [address]:port or name/mx", host)
	case strings.Trim(labels[len(labels)-1], "0123456789") == "":
		return fmt.Errorf("%q is neither a host name nor an IP address; write a port after a colon, as in 192.0.2.1:2525", host)
	}
	return nil
}

// isInvalidLabel reports whether text cannot be a label of a host name, which may be internationalized.
func isInvalidLabel(text string) bool {
	isInvalid := func(r rune) bool {
		return r != '-' && r != '_' && !unicode.In(r, unicode.Letter, unicode.Digit, unicode.Mark)
	}
	return text == "" || strings.Trim(text, "-") != text || strings.ContainsFunc(text, isInvalid)
}

// parseOverride returns a router for the hosts of a routing override, and whether they specify its TLS mode.
func parseOverride(entries []string) (r router, hasTLS bool, err error) {
	hosts, mode, err := event.CutTLSMode(entries)
	if err != nil {
		return router{}, false, err
	}
	r, err = newRouter(Router{Name: OverrideName, Hosts: slices.Collect(slices.Chunk(hosts, 1)), TLS: TLSMode(mode)})
	return r, mode != "", err
}

// routeOverride routes to the hosts of an operator's routing override, in the given order. The mail keeps the
// settings of its normal route and, unless the override specifies a TLS mode, its TLS requirements.
func (w *walk) routeOverride(ctx context.Context, normal *normalRoute) Decision {
	r, hasTLS, err := parseOverride(w.OverrideHosts)
	if err != nil {
		return deferDecision(OverrideName, "4.3.5", "the hosts given to reroute are invalid; reroute the message again")
	}
	var replaced []Target
	if !hasTLS {
		replaced = w.findMXTargets(ctx, normal)
		r.TLS = normal.tls
		r.TLSRequirements.DANE = normal.dane
	}
	transport, listed := w.chooseTransport(normal.router, slices.Concat(r.groups...))
	r.Transport = transport
	r.key = siteKey(&r.Router, r.groups)
	d := w.routeByHosts(ctx, &r)
	if d.Kind == Deliver {
		d.Handling = normal.handling
		d.Target.Unlisted = !listed
		d.Target.replaced = replaced
	}
	return d
}

// normalRoute describes how a recipient would be delivered without a routing override.
type normalRoute struct {
	// router would deliver to the recipient's own address, with handling. It is nil if none would, as for an alias.
	router   *router
	handling mail.Handling
	// tls and dane are the strictest settings for any address that the recipient leads to.
	tls  TLSMode
	dane tlspolicy.DANEMode
	// mxDomains holds the domains of these addresses that would be routed by MX, and their routers.
	mxDomains map[string]*router
	// discarded is set if the mail for one of these addresses is discarded, or may be after a failed lookup is repeated.
	discarded bool
}

// findOverriddenRoute returns the route that an operator's override replaces. It returns nil if there is no override,
// or if it would deliver mail that a sandbox or a router keeps from its recipient. An alias is then expanded as usual,
// and each of its members can be rerouted.
func (w *walk) findOverriddenRoute(ctx context.Context) *normalRoute {
	if len(w.OverrideHosts) == 0 || w.confined {
		return nil
	}
	normal := w.findNormalRoute(ctx)
	if normal.discarded {
		return nil
	}
	return normal
}

// discards reports whether a decision drops the mail.
func (t *Table) discards(d *Decision) bool {
	if d.Kind == Expand {
		return len(d.Children) == 0
	}
	i, ok := t.index[d.Router]
	if !ok {
		return d.Kind == Deliver && t.filter != nil && t.filter.HostOptions.Templates.Transports[d.Target.Transport].Discards
	}
	return d.Kind == Deliver && t.routers[i].HostOptions.Templates.Transports[d.Target.Transport].Discards
}

// mayDiscardAfter reports whether a router that discards all of its mail can get a recipient that the named router
// has deferred.
func (t *Table) mayDiscardAfter(name string) bool {
	from, ok := t.index[name]
	if !ok || t.routers[from].Redirect != nil { // the results of an expansion start again
		from = 0
	}
	return slices.ContainsFunc(t.routers[from:], func(r router) bool {
		isBlackhole := r.Redirect != nil && strings.Contains(r.Redirect.Data.String(), ":blackhole:")
		return isBlackhole || r.HostOptions.Templates.Transports[r.Accept].Discards
	})
}

// findNormalRoute runs the routers without the override. It resolves hosts only if that selects the router, because
// they may be what the operator is working around. If a condition or lookup fails, every router's requirements apply.
func (w *walk) findNormalRoute(ctx context.Context) *normalRoute {
	n := &normalRoute{tls: TLSTry, mxDomains: map[string]*router{}}
	unresolved := false
	p := new(preview)
	p.onFinal = func(q Request, d Decision) {
		r := p.decider
		p.decider = nil
		n.discarded = n.discarded || w.discards(&d) || (d.IsUnresolved() && w.mayDiscardAfter(d.Router))
		if r == nil || r.Name != d.Router || r.Redirect != nil {
			unresolved = unresolved || d.IsUnresolved()
			return
		}
		n.require(r)
		if r.MX {
			n.mxDomains[dns.Canonical(q.Input.Rcpt.Domain)] = r
		}
		if r.Accept == "" && q.Item == w.Item && q.Input.Rcpt == w.Input.Rcpt {
			n.router = r
			n.handling = d.Handling
		}
	}
	err := p.follow(ctx, w.Table, Request{Input: w.Input, Ancestors: w.Ancestors, Item: w.Item, Sandbox: w.Sandbox, Copy: w.Copy})
	if err != nil || unresolved {
		for i := range w.routers {
			n.require(&w.routers[i])
		}
	}
	return n
}

// require raises the TLS requirements to those of a router.
func (n *normalRoute) require(r *router) {
	for _, hop := range r.destinations() {
		mode := hop.TLS
		if TLSRequire.exceeds(mode) && hop.usesImplicitTLS() {
			mode = TLSRequire
		}
		if mode.exceeds(n.tls) {
			n.tls = mode
		}
		if hop.TLSRequirements.DANE == tlspolicy.DANERequire {
			n.dane = tlspolicy.DANERequire
		}
	}
}

// findMXTargets returns the destinations whose published TLS policies the normal route would honor. A domain whose
// DNSSEC is invalid raises n.tls instead, because that may hide a policy.
func (t *Table) findMXTargets(ctx context.Context, n *normalRoute) []Target {
	if t.assume != nil || n.tls == TLSVerify {
		return nil
	}
	var targets []Target
	for domain, r := range n.mxDomains {
		d := t.routeByMX(ctx, r, domain)
		switch {
		case d.BogusDomain != "":
			n.tls = TLSVerify
		case d.Kind == Deliver:
			targets = append(targets, d.Target)
		default: // an MTA-STS policy is cached, and needs no MX records
			targets = append(targets, Target{Hosts: []Host{{Name: domain}}, TLSRequirements: tlspolicy.Requirements{Domain: domain, STS: r.TLSRequirements.STS}})
		}
	}
	return targets
}

// chooseTransport returns the transport for mail that goes to hosts instead of those of the router normal, which may
// be nil, and whether routers list all of the hosts with that transport. It never chooses another router's transport,
// whose account may belong to other senders.
func (t *Table) chooseTransport(normal *router, hosts []endpoint) (transport string, listed bool) {
	var own []router
	if normal != nil {
		own = normal.destinations()
	}
	for i := range own {
		if t.listsHosts(own[i].Transport, hosts) {
			return own[i].Transport, true
		}
	}
	if t.listsHosts("smtp", hosts) {
		return "smtp", true
	}
	if len(own) == 1 {
		// An unlisted host is expected to greet in plain SMTP.
		if info := own[0].transportInfo(); !info.LMTP && !info.ImplicitTLS {
			return own[0].Transport, false
		}
	}
	return "smtp", false
}

// listsHosts reports whether each of the hosts is configured in a router with the given transport.
func (t *Table) listsHosts(transport string, hosts []endpoint) bool {
	configured := map[string]bool{}
	for i := range t.routers {
		for _, hop := range t.routers[i].destinations() {
			if hop.Transport != transport {
				continue
			}
			for _, e := range slices.Concat(slices.Concat(hop.groups, hop.fallback)...) {
				configured[e.String()] = true
			}
		}
	}
	return !slices.ContainsFunc(hosts, func(e endpoint) bool { return !configured[e.String()] })
}

// destinations returns the router's upstreams or, if it has none, the router itself.
func (r *router) destinations() []router {
	if len(r.upstreams) > 0 {
		return r.upstreams
	}
	return []router{*r}
}

// transportInfo describes the router's transport.
func (r *router) transportInfo() TransportInfo {
	return r.HostOptions.Templates.Transports[r.Transport]
}

// usesImplicitTLS reports whether the router has a host to which it never sends in plaintext, even with TLSTry.
func (r *router) usesImplicitTLS() bool {
	onPort := slices.ContainsFunc(slices.Concat(r.groups...), func(e endpoint) bool { return e.port == implicitTLSPort })
	return r.transportInfo().ImplicitTLS || (onPort && r.TLS != TLSOff)
}
