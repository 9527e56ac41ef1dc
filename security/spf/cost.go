package spf

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"quorumta/dns"
)

// maxWalkedRecords limits the included records that a survey reads.
const maxWalkedRecords = 100

// cost describes what a term takes to evaluate for a client that matches nothing, and whom it matches.
type cost struct {
	lookups, voids int
	// networks lists the clients that the term matches, unless it is opaque.
	networks []netip.Prefix
	opaque   bool
	// fault is the reason why the term gives a permerror. missing is set if it is an include that can match nobody.
	fault   string
	missing bool
}

// add adds the cost of a term of an included record.
func (c *cost) add(other cost) {
	c.lookups += other.lookups
	c.voids += other.voids
	c.networks = append(c.networks, other.networks...)
	c.opaque = c.opaque || other.opaque
	c.fault = cmp.Or(c.fault, other.fault)
}

// costWalker follows all terms of a record, whereas an evaluation stops at the first match.
type costWalker struct {
	evaluation
	// path lists the records that include the current one.
	path    []string
	records int
	// err is the first lookup failure.
	err error
}

// termCost returns the cost of a directive in the record of domain.
func (s *costWalker) termCost(d directive, domain string) cost {
	switch {
	case d.net.IsValid():
		return cost{networks: []netip.Prefix{d.net}}
	case d.mechanism == "exists", d.mechanism == "ptr", slices.ContainsFunc(d.domain, func(p macroPiece) bool { return p.letter != 0 }):
		return cost{lookups: 1, opaque: true} // it depends on the client
	}
	name := dns.Canonical(s.targetName(d.domain, domain))
	if d.mechanism == "include" {
		s.path = append(s.path, domain)
		c := s.recordCost(name)
		s.path = s.path[:len(s.path)-1]
		c.lookups++
		return c
	}
	c := cost{lookups: 1}
	hosts := []string{name}
	if d.mechanism == "mx" {
		var err error
		hosts, err = s.resolver.LookupMX(s.ctx, name)
		s.recordFailure(&c, err)
		if len(hosts) > maxHosts {
			return cost{lookups: 1, opaque: true, fault: fmt.Sprintf("%s has more than %d MX hosts", name, maxHosts)}
		}
	}
	for _, host := range hosts {
		for i, bits := range []int{d.prefixLen4, d.prefixLen6} {
			addrs, err := s.resolver.LookupAddrs(s.ctx, host, i == 1)
			s.recordFailure(&c, err)
			for _, addr := range addrs {
				if network, err := addr.Prefix(bits); err == nil {
					c.networks = append(c.networks, network)
				}
			}
		}
	}
	if !c.opaque && (len(hosts) == 0 || (d.mechanism == "a" && len(c.networks) == 0)) {
		c.voids = 1
	}
	return c
}

// recordCost returns the cost of the terms in an included record.
func (s *costWalker) recordCost(name string) (c cost) {
	if slices.Contains(s.path, name) {
		return cost{opaque: true, missing: true, fault: "the record of " + name + " includes itself"}
	}
	s.records++
	if s.records > maxWalkedRecords {
		return cost{opaque: true}
	}
	r, err := s.lookupRecord(name)
	if p, ok := errors.AsType[*evaluationError](err); ok {
		return cost{opaque: true, fault: p.reason}
	}
	s.recordFailure(&c, err)
	if err != nil {
		return c
	}
	if r == nil {
		return cost{opaque: true, missing: true, fault: "it refers to " + name + ", which has no SPF record"}
	}
	for _, d := range r.directives {
		if d.mechanism == "all" {
			c.opaque = c.opaque || d.result == Pass
			return c
		}
		c.add(s.termCost(d, name))
		c.opaque = c.opaque || d.result != Pass
	}
	if r.redirect != nil {
		c.add(s.termCost(directive{mechanism: "include", domain: r.redirect}, name))
	}
	return c
}

// recordFailure makes c opaque if a lookup has failed.
func (s *costWalker) recordFailure(c *cost, err error) {
	if err == nil || isNegative(err) {
		return
	}
	c.opaque = true
	if s.err == nil {
		s.err = err
	}
}
