package domaincheck

import (
	"context"
	"crypto/x509"
	"net/netip"
	"slices"
	"strings"

	"quorumta/dns"
)

// maxHosts is the number of MX hosts that are checked.
const maxHosts = 32

// mxRecords is the answer to the domain's MX query.
type mxRecords struct {
	records []dns.Record
	origin  dns.Origin
	err     error
}

// lookUpMX looks up the domain's MX records.
func (c *checker) lookUpMX(ctx context.Context) (mx mxRecords) {
	mx.records, mx.origin, mx.err = c.lookUp(ctx, c.domain, "MX")
	slices.SortFunc(mx.records, func(a, b dns.Record) int { return strings.Compare(a.Value, b.Value) })
	if len(mx.records) > maxHosts {
		c.add(unknown(checkMX, "Only %d of the %d MX records were checked.", maxHosts, len(mx.records)))
		mx.records = mx.records[:maxHosts]
	}
	return mx
}

// splitMX returns the preference and the host of an MX record. The host of a null MX is "".
func splitMX(r dns.Record) (preference, host string) {
	preference, host, _ = strings.Cut(r.Value, " ")
	return preference, dns.Canonical(host)
}

// hosts returns the distinct hosts.
func (mx mxRecords) hosts() (all []string) {
	for _, r := range mx.records {
		if _, host := splitMX(r); host != "" {
			all = appendNew(all, host)
		}
	}
	return all
}

// exchanger is an MX host.
type exchanger struct {
	name   string
	record dns.Record
	addrs  []netip.Addr
	origin dns.Origin
	err    error
	// endpoints lists our listeners that answer under the name.
	endpoints []endpoint
}

// endpoint is a listener as the clients of one MX host see it.
type endpoint struct {
	node string
	inbound
	// chains is empty if it does not offer STARTTLS.
	chains [][]*x509.Certificate
	// hasAddress is set if the MX host resolves to the listener's address.
	hasAddress bool
	// certain is set unless the MX host may be another server that shares a NAT address or a certificate.
	certain bool
}

// checkInbound checks the MX, MTA-STS and TLSA records.
func (c *checker) checkInbound(ctx context.Context, mx mxRecords) {
	var hosts []exchanger
	for _, r := range mx.records {
		if _, name := splitMX(r); name != "" {
			hosts = append(hosts, c.resolveExchanger(ctx, name, r))
		}
	}
	if isFailure(mx.err) {
		c.add(lookupFailed(checkMX, "MX", c.domain, mx.err))
	} else if len(hosts) == 0 {
		c.add(c.missingMX(ctx, mx))
	}
	for i := range hosts {
		c.checkTLSA(ctx, &hosts[i], mx)
	}
	usesSTS := c.checkSTS(ctx, hosts)
	for i := range hosts {
		c.checkExchanger(ctx, &hosts[i], hosts, usesSTS)
	}
}

// resolveExchanger looks up an MX host and finds the listeners behind it: those that have its address or, failing
// that, its name as their node's host name or in their certificate, as behind NAT or a load balancer.
func (c *checker) resolveExchanger(ctx context.Context, name string, record dns.Record) exchanger {
	x := exchanger{name: name, record: record}
	x.addrs, x.origin, x.err = c.resolver.LookupHost(ctx, name)
	var byAddress, byHostname, byCertificate []endpoint
	for _, p := range c.profiles {
		for _, in := range p.Inbound {
			e := endpoint{node: p.Node, inbound: in, chains: parseChains(in.Chains[name])}
			e.certain = p.Hostname == name || slices.ContainsFunc(x.addrs, func(a netip.Addr) bool {
				return slices.Contains(in.Addrs, a) && !slices.Contains(in.Translated, a)
			})
			switch {
			case slices.ContainsFunc(x.addrs, func(a netip.Addr) bool { return slices.Contains(in.Addrs, a) }):
				e.hasAddress = true
				byAddress = append(byAddress, e)
			case p.Hostname == name || p.Hostname == x.origin.Name:
				byHostname = append(byHostname, e)
			case len(e.chains) > 0 && slices.Contains(e.chains[0][0].DNSNames, name):
				byCertificate = append(byCertificate, e)
			}
		}
	}
	if x.endpoints = append(byAddress, byHostname...); len(x.endpoints) == 0 {
		x.endpoints = byCertificate
	}
	return x
}

// parseChains parses certificate chains, and omits those that cannot be parsed.
func parseChains(encoded [][][]byte) (chains [][]*x509.Certificate) {
	for _, der := range encoded {
		if chain, err := x509.ParseCertificates(slices.Concat(der...)); err == nil && len(chain) > 0 {
			chains = append(chains, chain)
		}
	}
	return chains
}

// ownMX returns an MX record for each node that has a public name and accepts the domain's mail from anyone. Mail
// for other nodes would bounce.
func (c *checker) ownMX(owner string) (records []dns.Record) {
	for _, p := range c.profiles {
		if isPublicName(p.Hostname) && slices.ContainsFunc(p.Inbound, func(in inbound) bool { return in.Accepts }) {
			records = appendNew(records, dns.NewRecord(owner, "MX", "10 "+p.Hostname+"."))
		}
	}
	return records
}

// missingMX returns the finding for a domain without MX hosts. Receivers reject mail whose sender cannot be
// answered, but behind a smarthost that is for the smarthost to decide.
func (c *checker) missingMX(ctx context.Context, mx mxRecords) finding {
	own, direct := c.ownMX(mx.origin.Name), false
	for _, f := range c.flows() {
		direct = direct || f.Sender == c.domain && !slices.ContainsFunc(f.Sources, func(s source) bool { return s.Smarthost })
	}
	f := failed(checkMX, "%s has no MX record, so it gets no replies or bounces, and many receivers reject its mail.", c.domain).errorIf(direct || len(own) > 0)
	if len(mx.records) > 0 {
		f.Text = c.domain + " has a null MX record, so it gets no replies or bounces, and many receivers reject its mail."
	} else if addrs, _, err := c.resolver.LookupHost(ctx, c.domain); isFailure(err) {
		return lookupFailed(checkMX, "address", c.domain, err)
	} else if err == nil {
		f = warning(checkMX, "%s has no MX record, so its mail goes to the domain's own address.", c.domain)
		if !c.areAllOurs(addrs) {
			return f.advise("Add an MX record for the server that receives this domain's mail.")
		}
	}
	if len(own) == 0 {
		return f.advise("Add an MX record for the server that receives this domain's mail. The nodes' policy does not appear to accept it from the Internet.")
	}
	return f.replace(mx.records, own...).via(c.domain, mx.origin)
}

// checkExchanger checks that an MX host resolves, and what its listeners offer.
func (c *checker) checkExchanger(ctx context.Context, x *exchanger, all []exchanger, usesSTS bool) {
	switch {
	case parseAddr(x.name).IsValid(), x.err != nil && !isFailure(x.err):
		c.add(c.danglingMX(ctx, x, all))
		return
	case x.err != nil:
		c.add(lookupFailed(checkMX, "address", x.name, x.err))
		return
	case x.origin.Name != x.name:
		f := warning(checkMX, "The MX host %s is an alias (CNAME), which RFC 2181 forbids and some senders reject.", x.name)
		// An MTA-STS policy or TLSA records would have to change first, and a provider may change its target.
		_, _, err := c.resolver.LookupTLSA(ctx, x.name, 25)
		h, probeErr := c.inherited(ctx, x.name)
		lacksTLSA := err != nil && !isFailure(err)
		if h.isCovered() {
			f = f.advise("Only a wildcard answers for the name. Give it an address record.")
		} else if !usesSTS && lacksTLSA && probeErr == nil && isWithin(x.origin.Name, c.domain) {
			preference, _ := splitMX(x.record)
			f = f.replace([]dns.Record{x.record}, dns.NewRecord(x.record.Name, "MX", preference+" "+x.origin.Name+"."))
		}
		c.add(f)
	}
	if len(x.endpoints) == 0 {
		c.add(unknown(checkMX, "The MX host %s is not recognizably one of the nodes checked, so its certificate was not checked.", x.name))
	}
	for _, e := range x.endpoints {
		f := passed(checkMX, "The MX host %s is listener %s, which has a certificate for that name.", x.name, e.Name)
		if len(e.chains) == 0 {
			f = warning(checkMX, "The MX host %s is listener %s, which does not offer STARTTLS.", x.name, e.Name)
		} else if e.chains[0][0].VerifyHostname(x.name) != nil {
			f = warning(checkMX, "The MX host %s is listener %s, whose certificate is not for that name.", x.name, e.Name)
		} else if !e.hasAddress {
			f = unknown(checkMX, "Listener %s has a certificate for the MX host %s, but not its address. It is assumed to be behind NAT or a load balancer.", e.Name, x.name)
		}
		c.add(f.on(e.node))
		if !slices.ContainsFunc(x.endpoints, func(other endpoint) bool { return other.node == e.node && !other.Refuses }) {
			c.add(c.refusingMX(x.name, e).on(e.node))
		}
	}
}

// refusingMX returns the finding for an MX host whose listener rejects the domain's mail.
func (c *checker) refusingMX(host string, e endpoint) finding {
	if !e.certain {
		return unknown(checkMX, "Listener %s rejects mail for %s from the Internet, so the MX host %s must lead to another server.", e.Name, c.domain, host)
	}
	return failed(checkMX, "The MX host %s is listener %s, which rejects mail for %s from the Internet.", host, e.Name, c.domain).
		advise("Accept this domain's recipients in policy.rcpt and route them to its mailbox server, or name that server in the MX record.")
}

// danglingMX returns the finding for an MX record that names no existing host.
func (c *checker) danglingMX(ctx context.Context, x *exchanger, all []exchanger) finding {
	if parseAddr(x.name).IsValid() { // some senders deliver to it
		return failed(checkMX, "An MX record has the IP address %s instead of a host name.", x.name).advise("Give that server a name, and put the name in the record.")
	}
	f := failed(checkMX, "The MX host %s has no address.", x.name)
	_, origin, err := c.lookUp(ctx, x.name, "A")
	if isFailure(err) {
		return f
	}
	// A host in another zone may be missing only from an internal view of that zone.
	if evidence, err := c.findInternalView(ctx, x.name, nil); err != nil || evidence != "" {
		return f.advise("It may exist in public DNS.", publicViewAdvice)
	}
	accepting := slices.DeleteFunc(slices.Clone(x.endpoints), func(e endpoint) bool { return e.Refuses })
	var records []dns.Record
	for _, e := range accepting {
		for _, addr := range e.Public {
			records = appendNew(records, addressRecord(origin.Name, addr))
		}
	}
	mayWork := func(other exchanger) bool { return other.err == nil || isFailure(other.err) }
	works := func(other exchanger) bool { return other.err == nil && !parseAddr(other.name).IsValid() }
	switch own := c.ownMX(x.record.Name); {
	case len(records) > 0:
		return f.replace(nil, records...).via(x.name, origin)
	case len(accepting) > 0:
		return f.advise("Add an A record with the public address of the node or its load balancer.")
	case slices.ContainsFunc(all, works):
		return f.advise("Add its address, or remove the record:").replace([]dns.Record{x.record})
	case len(own) > 0 && !slices.ContainsFunc(all, mayWork):
		return f.advise("Add its address, or name the nodes instead:").replace([]dns.Record{x.record}, own...)
	}
	return f.advise("Name the server that receives this domain's mail, and publish its address.")
}
