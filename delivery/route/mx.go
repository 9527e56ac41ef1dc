package route

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"quorumta/dns"
)

// routeByMX routes to the domain's mail exchangers (RFC 5321, section 5.1).
func (t *Table) routeByMX(ctx context.Context, r *router, domain string) Decision {
	if strings.HasPrefix(domain, "[") {
		return t.routeByLiteral(r, domain)
	}
	if domain == "" {
		return failDecision(r.Name, 550, "5.1.3", "the address has no domain")
	}
	options := &r.HostOptions
	found, d := t.lookupMailHosts(ctx, r, domain)
	if found == nil {
		return d
	}
	selfLoop := failDecision(r.Name, 554, "5.4.6", "the MX of "+domain+" points back to this relay, which has no other route for it")
	notSecondary := declineDecision(r.Name, "this relay is not a secondary MX for "+domain)
	switch {
	case len(found.groups) == 0 && options.Secondary:
		return notSecondary
	case len(found.groups) == 0:
		return options.Self.override(selfLoop)
	}
	target := r.newTarget(siteKey(&r.Router, found.groups))
	target.TLSRequirements.Domain = dns.Canonical(domain)
	if !found.fromSRV { // MTA-STS applies only to MX hosts
		target.TLSRequirements.STS = r.TLSRequirements.STS
		target.TLSRequirements.Alias = found.origin.Name
	}
	// With an implicit MX the host is the domain itself, so its name needs no DNSSEC validation.
	target.TLSRequirements.Secure = found.origin.Secure || found.implicit
	hosts, err := t.resolveHosts(ctx, found.groups)
	resolvedCount := len(hosts)
	excluded := slices.ContainsFunc(hosts, options.excludes)
	hosts, loop := t.preferredOverOwnAddress(options.dropPlaceholders(hosts))
	hosts, _ = options.dropIgnored(hosts)
	switch {
	case options.Secondary && !found.backupMX && (loop == "" || len(hosts) == 0):
		return notSecondary
	case len(hosts) > 0:
		target.Hosts = hosts
		return Decision{Kind: Deliver, Router: r.Name, Target: target}
	case errors.Is(err, dns.ErrTemporary):
		return options.Timeout.override(deferDecision(r.Name, "4.4.3", dns.FailureReason(err)+" for the mail hosts of "+domain)).markBogus(domain, err)
	case loop != "":
		selfLoop.Reply.Text = "the MX of " + domain + " points back to this relay (" + loop + "), which has no other route for it"
		return options.Self.override(selfLoop)
	case excluded && found.implicit: // the sender may be untrusted, so these replies name no address
		return options.NotFound.override(failDecision(r.Name, 550,
			"5.4.4", "this relay's ignore_target_hosts excludes all addresses of "+domain+", which has no MX record"))
	case excluded:
		return options.NotFound.override(failDecision(r.Name, 550,
			"5.4.4", "this relay's ignore_target_hosts excludes all addresses of the mail hosts of "+domain))
	case resolvedCount > 0:
		return options.NotFound.override(failDecision(r.Name, 550, "5.4.4", "the mail hosts of "+domain+" have no address that is reachable from this relay"))
	case found.implicit:
		return options.domainNotFound(domain, failDecision(r.Name, 550, "5.1.2", "domain "+domain+" has no MX or address record"))
	}
	return options.domainNotFound(domain, failDecision(r.Name, 550, "5.4.4", "the MX hosts of "+domain+" have no address"))
}

// UsesMX reports whether the named router finds its hosts in the DNS records of the recipient's domain.
func (t *Table) UsesMX(router string) bool {
	i, ok := t.index[router]
	return ok && t.routers[i].MX
}

// domainNotFound applies FailDefer and NotFound to the default decision for a domain without usable records.
func (f *HostOptions) domainNotFound(domain string, decision Decision) Decision {
	if matchesDomain(f.FailDefer, domain) {
		return ActionDefer.override(decision)
	}
	return f.NotFound.override(decision)
}

// mailHosts is the DNS result for a domain, without this relay and less preferred hosts.
type mailHosts struct {
	groups [][]endpoint
	// implicit is set if there is no MX record and the domain's own address is used.
	implicit bool
	// backupMX is set if this relay is an MX but others are preferred.
	backupMX bool
	// fromSRV is set if the hosts come from SRV records.
	fromSRV bool
	origin  dns.Origin
}

// lookupMailHosts looks up the SRV or MX records of a domain. If it returns nil, the Decision gives the
// reason.
func (t *Table) lookupMailHosts(ctx context.Context, r *router, domain string) (*mailHosts, Decision) {
	if found, d := t.lookupSRV(ctx, r, domain); found != nil || d.Kind != 0 {
		return found, d
	}
	options := &r.HostOptions
	list, origin, err := t.resolver.LookupMX(ctx, domain)
	implicit := errors.Is(err, dns.ErrNoData) || (errors.Is(err, dns.ErrTemporary) && matchesDomain(options.MXFail, domain))
	if err != nil {
		switch {
		case implicit && matchesDomain(options.MXDomains, domain):
			return nil, options.domainNotFound(domain, failDecision(r.Name, 550, "5.1.2", "domain "+domain+" has no MX record"))
		case implicit:
			list = []dns.MX{{Host: dns.Canonical(domain)}}
		case errors.Is(err, dns.ErrNullMX):
			// RFC 7505, section 4.
			return nil, failDecision(r.Name, 556, "5.1.10", "domain "+domain+" does not accept mail (null MX)")
		case errors.Is(err, dns.ErrNotFound):
			return nil, options.domainNotFound(domain, failDecision(r.Name, 550, "5.1.2", "domain "+domain+" does not exist"))
		default:
			return nil, options.Timeout.override(deferDecision(r.Name, "4.4.3", dns.FailureReason(err)+" for the MX of "+domain)).markBogus(domain, err)
		}
	}
	preferred := t.preferredOverOwnName(list)
	return &mailHosts{
		groups: groupByPreference(preferred, r.Port), implicit: implicit, origin: origin,
		backupMX: len(preferred) > 0 && len(preferred) < len(list),
	}, Decision{}
}

// lookupSRV looks up the router's SRV service for a domain (RFC 2782). It returns nil and a zero Decision if
// there are no records.
func (t *Table) lookupSRV(ctx context.Context, r *router, domain string) (*mailHosts, Decision) {
	if r.HostOptions.SRV == "" {
		return nil, Decision{}
	}
	list, origin, err := t.resolver.LookupSRV(ctx, "_"+r.HostOptions.SRV+"._tcp."+dns.Canonical(domain))
	switch {
	case errors.Is(err, dns.ErrNotFound), errors.Is(err, dns.ErrNoData):
		return nil, Decision{}
	case errors.Is(err, dns.ErrNoService):
		return nil, failDecision(r.Name, 556, "5.1.10", "domain "+domain+" does not accept mail (its SRV record says that the service is unavailable)")
	case err != nil:
		return nil, r.HostOptions.Timeout.override(deferDecision(r.Name, "4.4.3", dns.FailureReason(err)+" for the SRV record of "+domain))
	}
	found := mailHosts{fromSRV: true, origin: origin}
	for i, srv := range list {
		if i == 0 || srv.Priority != list[i-1].Priority {
			found.groups = append(found.groups, nil)
		}
		last := len(found.groups) - 1
		found.groups[last] = append(found.groups[last], endpoint{name: dns.Canonical(srv.Target), port: srv.Port, weight: int(srv.Weight)})
	}
	return &found, Decision{}
}

// routeByLiteral routes to an address literal (RFC 5321, section 4.1.3).
func (t *Table) routeByLiteral(r *router, domain string) Decision {
	text := strings.TrimSuffix(strings.TrimPrefix(domain, "["), "]")
	if len(text) > 5 && strings.EqualFold(text[:5], "ipv6:") {
		text = text[5:]
	}
	addr, err := netip.ParseAddr(text)
	if err != nil || !strings.HasSuffix(domain, "]") {
		return failDecision(r.Name, 550, "5.1.2", "the address literal is not a valid IP address")
	}
	addr = addr.Unmap().WithZone("")
	target := r.newTarget(siteKey(&r.Router, [][]endpoint{{{name: addr.String(), port: r.Port}}}))
	hosts, loop := t.dropOwnListeners(r.HostOptions.dropPlaceholders([]Host{{Name: addr.String(), Addr: addr, Port: r.Port}}))
	if loop != "" {
		return r.HostOptions.Self.override(failDecision(r.Name, 554, "5.4.6", "the address literal points back to this relay ("+loop+")"))
	}
	if r.HostOptions.excludes(Host{Addr: addr}) {
		return r.HostOptions.NotFound.override(failDecision(r.Name, 550, "5.4.4", "this relay's ignore_target_hosts excludes the address literal"))
	}
	if len(hosts) == 0 {
		return r.HostOptions.NotFound.override(failDecision(r.Name, 550, "5.4.4", "the address literal is not reachable from this relay"))
	}
	target.Hosts = hosts
	return Decision{Kind: Deliver, Router: r.Name, Target: target}
}

// preferredOverOwnName returns the exchangers that are preferred over this relay's host name. The others would
// send the mail back (RFC 5321, section 5.1).
func (t *Table) preferredOverOwnName(exchangers []dns.MX) []dns.MX {
	limit := -1
	for _, mx := range exchangers {
		if dns.Canonical(mx.Host) == t.hostname {
			limit = int(mx.Preference)
			break // the list is sorted by preference
		}
	}
	if limit < 0 {
		return exchangers
	}
	for i, mx := range exchangers {
		if int(mx.Preference) >= limit {
			return exchangers[:i]
		}
	}
	return exchangers
}

// preferredOverOwnAddress is like preferredOverOwnName but matches listener addresses, since an MX record may
// use any name for us.
func (t *Table) preferredOverOwnAddress(hosts []Host) (others []Host, loop string) {
	_, loop = t.dropOwnListeners(hosts)
	if loop == "" {
		return hosts, ""
	}
	for i, h := range hosts {
		if _, isOwn := t.ownListener(netip.AddrPortFrom(h.Addr, h.Port)); isOwn {
			first := slices.IndexFunc(hosts[:i+1], func(x Host) bool { return x.Group == h.Group })
			return hosts[:first], loop
		}
	}
	return hosts, loop
}

// groupByPreference groups sorted MX records by equal preference.
func groupByPreference(exchangers []dns.MX, port uint16) [][]endpoint {
	var groups [][]endpoint
	for i, mx := range exchangers {
		if i == 0 || mx.Preference != exchangers[i-1].Preference {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], endpoint{name: dns.Canonical(mx.Host), port: port})
	}
	return groups
}
