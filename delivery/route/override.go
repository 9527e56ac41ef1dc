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

// CheckOverride returns an error if a host of a routing override leads only back to this relay. A host that cannot be
// resolved passes, because routing checks its addresses again.
func (t *Table) CheckOverride(ctx context.Context, host string) error {
	r, _, err := parseOverride([]string{host})
	if err != nil {
		return err
	}
	groups, _, _ := t.expandMX(ctx, r.groups)
	resolved, _ := t.resolveHosts(ctx, groups)
	if others, loop := t.dropOwnListeners(resolved); loop != "" && len(others) == 0 {
		return fmt.Errorf("the host %s would send the mail back to this relay (%s); give another host or port", host, loop)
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
		var bogus bool
		replaced, bogus = w.findMXTargets(ctx, normal)
		r.TLS = normal.tls
		if bogus { // invalid DNSSEC may hide a TLS policy
			r.TLS = TLSVerify
		}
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
	// router would deliver to a remote host, with handling. It is nil if none would.
	router   *router
	handling mail.Handling
	// tls and dane are the strictest settings of the routers that may take the recipient.
	tls  TLSMode
	dane tlspolicy.DANEMode
}

// findOverriddenRoute returns the route that an operator's override replaces, or nil if none applies. An override
// changes the host and not the recipients, so it leaves sandboxes, discards, aliases and copies to the routers. The
// members of an alias are rerouted in their turn, but not its commands and files.
//
// Hosts are resolved only if that selects the router, because they may be what the operator is working around. If a
// condition or lookup fails, every router's requirements apply.
func (w *walk) findOverriddenRoute(ctx context.Context) *normalRoute {
	if len(w.OverrideHosts) == 0 || w.confined || w.Item != "" {
		return nil
	}
	probe := w.newWalk(Request{Input: w.Input, Ancestors: w.Ancestors, Sandbox: w.Sandbox, Copy: w.Copy}, new(preview))
	d := probe.route(ctx)
	r := probe.preview.decider
	decided := r != nil && r.Name == d.Router
	n := &normalRoute{tls: TLSTry}
	switch {
	case d.Kind == Expand, w.discards(&d), d.Kind == Fail && decided && r.Redirect != nil:
		return nil
	case d.IsUnresolved() && w.mayChangeRecipientFrom(d.Router):
		return nil
	case decided && r.Redirect == nil:
		n.require(r)
		if r.Accept == "" {
			n.router = r
			n.handling = d.Handling
		}
	case d.IsUnresolved():
		for i := range w.routers {
			n.require(&w.routers[i])
		}
	}
	return n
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

// mayChangeRecipientFrom reports whether the named router or a later one may expand, copy or discard a recipient.
func (t *Table) mayChangeRecipientFrom(name string) bool {
	filtered := t.filter != nil && name == t.filter.Name // a filter gets the recipients as they are
	return slices.ContainsFunc(t.routers[t.index[name]:], func(r router) bool {
		expands := r.Redirect != nil || r.Flow.Unseen
		return (expands && !filtered) || r.HostOptions.Templates.Transports[r.Accept].Discards
	})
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

// findMXTargets returns the destinations whose published TLS policies the normal route would honor, and whether the
// DNSSEC of the recipient's domain is invalid.
func (w *walk) findMXTargets(ctx context.Context, n *normalRoute) (targets []Target, bogus bool) {
	if w.assume != nil || n.tls == TLSVerify || n.router == nil || !n.router.MX {
		return nil, false
	}
	domain := dns.Canonical(w.Input.Rcpt.Domain)
	switch d := w.routeByMX(ctx, n.router, domain); {
	case d.BogusDomain != "":
		return nil, true
	case d.Kind == Deliver:
		return []Target{d.Target}, false
	}
	// An MTA-STS policy is cached, and needs no MX records.
	return []Target{{Hosts: []Host{{Name: domain}}, TLSRequirements: tlspolicy.Requirements{Domain: domain, STS: n.router.TLSRequirements.STS}}}, false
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
