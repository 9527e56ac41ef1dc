package domaincheck

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"quorumta/dns"
)

// sourceAddress is a source address with the EHLO names that are used with it.
type sourceAddress struct {
	addr   netip.Addr
	owners []string
	names  []string
}

// checkAddresses checks the reverse DNS and the EHLO names of each source address.
func (c *checker) checkAddresses(ctx context.Context) {
	clients := map[netip.Addr]*sourceAddress{}
	for node, f := range c.flows() {
		for _, s := range f.Sources {
			if clients[s.Addr] == nil {
				clients[s.Addr] = &sourceAddress{addr: s.Addr}
			}
			x := clients[s.Addr]
			x.owners = appendNew(x.owners, s.owner(node))
			switch {
			case isPublicName(s.Helo):
				x.names = appendNew(x.names, s.Helo)
			case s.Helo != "":
				c.staticFindings = append(c.staticFindings,
					errorFinding(checkEHLO, "The EHLO name %s is not a public host name, which many receivers reject.", s.Helo).forNodes(node).
						withAdvice("Set hostname, or helo in the transport or pool, to a name in one of your domains."))
			}
		}
	}
	for _, x := range clients {
		c.startTask(func() {
			confirmed := !x.addr.IsValid() || c.checkReverse(ctx, x)
			for _, name := range x.names {
				c.add(c.checkHelo(ctx, name, x.addr, confirmed))
			}
		})
	}
}

// checkReverse checks that an address has a PTR record whose name resolves to it (RFC 8601, section 2.7.3). It
// returns false if the address is known to have none.
func (c *checker) checkReverse(ctx context.Context, x *sourceAddress) bool {
	reverse := dns.ReverseName(x.addr)
	label := describeAddresses(map[netip.Addr]string{x.addr: x.owners[0]})
	records, origin, err := c.resolver.LookupRecords(ctx, reverse, "PTR")
	confirmedName := ""
	if !isLookupFailure(err) {
		confirmedName, err = c.resolver.LookupAddr(ctx, x.addr)
	}
	if err != nil {
		c.add(lookupFailureFinding(checkPTR, "reverse", label, err))
		return true
	}
	matchesHelo := pointsTo(records, x.names...)
	var f finding
	switch {
	case len(records) == 0:
		f = errorFinding(checkPTR, "%s has no reverse DNS name.", label)
	case confirmedName == "":
		f = errorFinding(checkPTR, "The reverse DNS name of %s is %s, which does not resolve to that address.", label, dns.Canonical(records[0].Value))
	case matchesHelo || len(x.names) == 0:
		f = passedFinding(checkPTR, "The reverse DNS name of %s is %s.", label, confirmedName)
	default:
		f = warningFinding(checkPTR, "The reverse DNS name of %s is %s, but its EHLO name is %s.", label, confirmedName, x.names[0])
	}
	switch {
	case len(x.names) == 0:
		c.add(unknownFinding(checkEHLO, "No public EHLO name is known for %s, so none was compared with its reverse DNS.", label))
	case matchesHelo && confirmedName == "":
		f = f.withAdvice("The finding about the EHLO name says what to do.")
	case !matchesHelo && confirmedName != "":
		f = f.withAdvice("Keep the record if another server shares the address. Otherwise ask the provider of the address to change it.")
	case !matchesHelo:
		f = c.proposeReverse(ctx, f, x, records, origin.Name)
	}
	c.add(f)
	return confirmedName != ""
}

// proposeReverse returns f with a PTR record at owner that replaces the unconfirmed records, if that is safe.
func (c *checker) proposeReverse(ctx context.Context, f finding, x *sourceAddress, records []dns.Record, owner string) finding {
	for _, r := range records {
		if addrs, _, err := c.resolver.LookupHost(ctx, r.Value); isLookupFailure(err) || slices.ContainsFunc(addrs, isPrivate) {
			return f.withAdvice("That name may resolve differently in public DNS.", publicViewAdvice)
		}
	}
	if c.addressConflict(ctx, x.names[0], x.addr) != "" {
		return f.withAdvice("Correct the EHLO name first.")
	}
	return f.withReplacement(records, dns.NewRecord(owner, "PTR", x.names[0]+".")).withAdvice("The provider of the address usually sets this record.")
}

// checkHelo checks that an EHLO name resolves to addr, or exists if addr is unknown. A mismatch is only a warning
// if the address has another confirmed name.
func (c *checker) checkHelo(ctx context.Context, name string, addr netip.Addr, confirmed bool) finding {
	if !addr.IsValid() {
		switch _, _, err := c.resolver.LookupHost(ctx, name); {
		case isLookupFailure(err):
			return lookupFailureFinding(checkEHLO, "address", name, err)
		case err != nil:
			return errorFinding(checkEHLO, "The EHLO name %s has no address.", name).
				withAdvice("Add an A record with the public address from which the node sends.")
		}
		return unknownFinding(checkEHLO, "The EHLO name %s exists, but the address that it must have is unknown.", name)
	}
	wanted := addressRecord(name, addr)
	records, origin, err := c.lookUp(ctx, name, wanted.Type)
	switch {
	case isLookupFailure(err):
		return lookupFailureFinding(checkEHLO, wanted.Type, name, err)
	case slices.ContainsFunc(records, func(r dns.Record) bool { return parseAddr(r.Value) == addr }):
		return passedFinding(checkEHLO, "The EHLO name %s resolves to %s.", name, addr)
	}
	f := errorFinding(checkEHLO, "The EHLO name %s does not resolve to %s.", name, addr).errorIf(!confirmed || errors.Is(err, dns.ErrNotFound))
	if obstacle := c.addressConflict(ctx, name, addr); obstacle != "" {
		return f.withAdvice(obstacle)
	}
	h, _ := c.wildcardFor(ctx, name) // lookUp has returned any error
	if h.isCovered() {
		f = f.withAdvice("Only a wildcard answers for the name.")
	} else if len(records) > 0 {
		f = f.withAdvice("It resolves to " + records[0].Value + ". Remove that record if it is out of date; if it is for another server, give this address its own EHLO name instead.")
	}
	return f.withReplacement(nil, addressRecord(origin.Name, addr)).withCNAMENote(name, origin)
}

// addressRecord returns the A or AAAA record for addr.
func addressRecord(name string, addr netip.Addr) dns.Record {
	if addr.Is4() {
		return dns.NewRecord(name, "A", addr.String())
	}
	return dns.NewRecord(name, "AAAA", addr.String())
}
