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
		c.add(unknownFinding(checkMX, "Only %d of the %d MX records were checked.", maxHosts, len(mx.records)))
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

// mxHost is an MX host.
type mxHost struct {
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
	inboundListener
	// chains is empty if it does not offer STARTTLS.
	chains [][]*x509.Certificate
	// hasAddress is set if the MX host resolves to the listener's address.
	hasAddress bool
	// isKnownOurs is set unless the MX host may be another server that shares a NAT address or a certificate.
	isKnownOurs bool
}

// checkInbound checks the MX, MTA-STS and TLSA records.
func (c *checker) checkInbound(ctx context.Context, mx mxRecords) {
	var hosts []mxHost
	for _, r := range mx.records {
		if _, name := splitMX(r); name != "" {
			hosts = append(hosts, c.resolveMXHost(ctx, name, r))
		}
	}
	if isLookupFailure(mx.err) {
		c.add(lookupFailureFinding(checkMX, "MX", c.domain, mx.err))
	} else if len(hosts) == 0 {
		c.add(c.missingMXFinding(ctx, mx))
	}
	for i := range hosts {
		c.checkTLSA(ctx, &hosts[i], mx)
	}
	usesSTS := c.checkSTS(ctx, hosts)
	for i := range hosts {
		c.checkMXHost(ctx, &hosts[i], hosts, usesSTS)
	}
}

// resolveMXHost looks up an MX host and finds our listeners behind it: those that have one of its addresses, and those
// whose node has its name. If there are none, as behind NAT or a load balancer, it takes those whose certificate has
// the name. A lookup error is returned in the field err.
func (c *checker) resolveMXHost(ctx context.Context, name string, record dns.Record) mxHost {
	host := mxHost{name: name, record: record}
	host.addrs, host.origin, host.err = c.resolver.LookupHost(ctx, name)
	var byAddress, byHostname, byCertificate []endpoint
	for _, nodeProfile := range c.profiles {
		for _, listener := range nodeProfile.Inbound {
			e := endpoint{node: nodeProfile.Node, inboundListener: listener, chains: parseChains(listener.Chains[name])}
			// A NAT gateway may forward port 25 to another server, so its address proves nothing.
			e.isKnownOurs = nodeProfile.Hostname == name || slices.ContainsFunc(host.addrs, func(a netip.Addr) bool {
				return slices.Contains(listener.Addrs, a) && !slices.Contains(listener.Translated, a)
			})
			switch {
			case slices.ContainsFunc(host.addrs, func(a netip.Addr) bool { return slices.Contains(listener.Addrs, a) }):
				e.hasAddress = true
				byAddress = append(byAddress, e)
			case nodeProfile.Hostname == name || nodeProfile.Hostname == host.origin.Name:
				byHostname = append(byHostname, e)
			case len(e.chains) > 0 && slices.Contains(e.chains[0][0].DNSNames, name):
				// chains[0][0] is the leaf certificate that a modern client gets.
				byCertificate = append(byCertificate, e)
			}
		}
	}
	host.endpoints = append(byAddress, byHostname...)
	if len(host.endpoints) == 0 {
		host.endpoints = byCertificate
	}
	return host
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

// ownMXRecords returns an MX record for each node that has a public name and accepts the domain's mail from anyone. Mail
// for other nodes would bounce.
func (c *checker) ownMXRecords(owner string) (records []dns.Record) {
	for _, p := range c.profiles {
		if isPublicName(p.Hostname) && slices.ContainsFunc(p.Inbound, func(in inboundListener) bool { return in.Accepts }) {
			records = appendNew(records, dns.NewRecord(owner, "MX", "10 "+p.Hostname+"."))
		}
	}
	return records
}

// missingMXFinding returns the finding for a domain without MX hosts. Receivers reject mail whose sender cannot be
// answered, but behind a smarthost that is for the smarthost to decide.
func (c *checker) missingMXFinding(ctx context.Context, mx mxRecords) finding {
	proposedRecords := c.ownMXRecords(mx.origin.Name)
	sendsDirectly := false
	for _, f := range c.flows() {
		sendsDirectly = sendsDirectly || (f.Sender == c.domain && !slices.ContainsFunc(f.Sources, func(s source) bool { return s.Smarthost }))
	}
	f := errorFinding(checkMX, "%s has no MX record, so it gets no replies or bounces, and many receivers reject its mail.", c.domain).
		errorIf(sendsDirectly || len(proposedRecords) > 0)
	if len(mx.records) > 0 {
		f.Text = c.domain + " has a null MX record, so it gets no replies or bounces, and many receivers reject its mail."
	} else if addrs, _, err := c.resolver.LookupHost(ctx, c.domain); isLookupFailure(err) {
		return lookupFailureFinding(checkMX, "address", c.domain, err)
	} else if err == nil {
		f = warningFinding(checkMX, "%s has no MX record, so its mail goes to the domain's own address.", c.domain)
		if !c.areAllOurs(addrs) {
			return f.withAdvice("Add an MX record for the server that receives this domain's mail.")
		}
	}
	if len(proposedRecords) == 0 {
		return f.withAdvice("Add an MX record for the server that receives this domain's mail. The nodes' policy does not appear to accept it from the Internet.")
	}
	return f.withReplacement(mx.records, proposedRecords...).withCNAMENote(c.domain, mx.origin)
}

// checkMXHost checks that an MX host resolves, and what its listeners offer.
func (c *checker) checkMXHost(ctx context.Context, host *mxHost, all []mxHost, usesSTS bool) {
	switch {
	case parseAddr(host.name).IsValid(), host.err != nil && !isLookupFailure(host.err):
		c.add(c.danglingMXFinding(ctx, host, all))
		return
	case host.err != nil:
		c.add(lookupFailureFinding(checkMX, "address", host.name, host.err))
		return
	case host.origin.Name != host.name:
		f := warningFinding(checkMX, "The MX host %s is an alias (CNAME), which RFC 2181 forbids and some senders reject.", host.name)
		// An MTA-STS policy or TLSA records would have to change first, and a provider may change its target.
		_, _, err := c.resolver.LookupTLSA(ctx, host.name, 25)
		wildcard, probeErr := c.wildcardFor(ctx, host.name)
		lacksTLSA := err != nil && !isLookupFailure(err)
		if wildcard.isCovered() {
			f = f.withAdvice("Only a wildcard answers for the name. Give it an address record.")
		} else if !usesSTS && lacksTLSA && probeErr == nil && isWithin(host.origin.Name, c.domain) {
			preference, _ := splitMX(host.record)
			f = f.withReplacement([]dns.Record{host.record}, dns.NewRecord(host.record.Name, "MX", preference+" "+host.origin.Name+"."))
		}
		c.add(f)
	}
	if len(host.endpoints) == 0 {
		c.add(unknownFinding(checkMX, "The MX host %s is not recognizably one of the nodes checked, so its certificate was not checked.", host.name))
	}
	for _, e := range host.endpoints {
		f := passedFinding(checkMX, "The MX host %s is listener %s, which has a certificate for that name.", host.name, e.Name)
		if len(e.chains) == 0 {
			f = warningFinding(checkMX, "The MX host %s is listener %s, which does not offer STARTTLS.", host.name, e.Name)
		} else if e.chains[0][0].VerifyHostname(host.name) != nil {
			f = warningFinding(checkMX, "The MX host %s is listener %s, whose certificate is not for that name.", host.name, e.Name)
		} else if !e.hasAddress {
			f = unknownFinding(checkMX, "Listener %s has a certificate for the MX host %s, but not its address. It is assumed to be behind NAT or a load balancer.", e.Name, host.name)
		}
		c.add(f.forNodes(e.node))
		if !slices.ContainsFunc(host.endpoints, func(other endpoint) bool { return other.node == e.node && !other.Refuses }) {
			c.add(c.rejectingMXFinding(host.name, e).forNodes(e.node))
		}
	}
}

// rejectingMXFinding returns the finding for an MX host whose listener rejects the domain's mail.
func (c *checker) rejectingMXFinding(host string, e endpoint) finding {
	if !e.isKnownOurs {
		return unknownFinding(checkMX, "Listener %s rejects mail for %s from the Internet, so the MX host %s must lead to another server.", e.Name, c.domain, host)
	}
	return errorFinding(checkMX, "The MX host %s is listener %s, which rejects mail for %s from the Internet.", host, e.Name, c.domain).
		withAdvice("Accept this domain's recipients in policy.rcpt and route them to its mailbox server, or name that server in the MX record.")
}

// danglingMXFinding returns the finding for an MX record that names no existing host.
func (c *checker) danglingMXFinding(ctx context.Context, x *mxHost, all []mxHost) finding {
	if parseAddr(x.name).IsValid() { // some senders deliver to it
		return errorFinding(checkMX, "An MX record has the IP address %s instead of a host name.", x.name).
			withAdvice("Give that server a name, and put the name in the record.")
	}
	f := errorFinding(checkMX, "The MX host %s has no address.", x.name)
	_, origin, err := c.lookUp(ctx, x.name, "A")
	if isLookupFailure(err) {
		return f
	}
	// A host in another zone may be missing only from an internal view of that zone.
	if evidence, err := c.findInternalView(ctx, x.name, nil); err != nil || evidence != "" {
		return f.withAdvice("It may exist in public DNS.", publicViewAdvice)
	}
	accepting := slices.DeleteFunc(slices.Clone(x.endpoints), func(e endpoint) bool { return e.Refuses })
	var records []dns.Record
	for _, e := range accepting {
		for _, addr := range e.Public {
			records = appendNew(records, addressRecord(origin.Name, addr))
		}
	}
	mayWork := func(other mxHost) bool { return other.err == nil || isLookupFailure(other.err) }
	works := func(other mxHost) bool { return other.err == nil && !parseAddr(other.name).IsValid() }
	switch own := c.ownMXRecords(x.record.Name); {
	case len(records) > 0:
		return f.withReplacement(nil, records...).withCNAMENote(x.name, origin)
	case len(accepting) > 0:
		return f.withAdvice("Add an A record with the public address of the node or its load balancer.")
	case slices.ContainsFunc(all, works):
		return f.withAdvice("Add its address, or remove the record:").withReplacement([]dns.Record{x.record})
	case len(own) > 0 && !slices.ContainsFunc(all, mayWork):
		return f.withAdvice("Add its address, or name the nodes instead:").withReplacement([]dns.Record{x.record}, own...)
	}
	return f.withAdvice("Name the server that receives this domain's mail, and publish its address.")
}
