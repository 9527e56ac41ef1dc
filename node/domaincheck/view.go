package domaincheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/dns"
)

// publicViewAdvice says how to get past an internal view.
const publicViewAdvice = "List a resolver that sees public DNS in domain_check.servers, and repeat the check."

// findInternalView returns evidence that the resolver serves an internal version of the zone of name, or "" if there
// is none. Those of hosts that are in the zone count as well.
func (c *checker) findInternalView(ctx context.Context, name string, hosts []string) (string, error) {
	servers := c.file.DomainCheck.Servers
	if len(servers) > 0 {
		if !slices.ContainsFunc(servers, isInternalServer) {
			return "", nil
		}
		hosts = nil // some public zones list private hosts, and the operator vouches for these resolvers
	}
	for zone := range c.file.DNS.Zones {
		if len(servers) == 0 && isWithin(name, dns.Canonical(zone)) {
			return "its records come from dns.zones", nil
		}
	}
	zone, nameServers, err := c.findZone(ctx, name)
	if err != nil {
		return "", err
	}
	hosts = slices.DeleteFunc(append([]string{zone}, hosts...), func(host string) bool { return !isWithin(host, zone) })
	for _, host := range append(hosts, nameServers...) {
		addrs, _, err := c.resolver.LookupHost(ctx, host)
		if isLookupFailure(err) {
			return "", err
		}
		if i := slices.IndexFunc(addrs, isPrivate); i >= 0 {
			return fmt.Sprintf("%s has the private address %s", host, addrs[i]), nil
		}
	}
	controllers, _, err := c.resolver.LookupRecords(ctx, "_ldap._tcp.dc._msdcs."+zone, "SRV")
	switch {
	case isLookupFailure(err):
		return "", err
	case len(controllers) > 0:
		return zone + " lists Active Directory domain controllers", nil
	}
	return "", nil
}

// isInternalServer reports whether an entry of domain_check.servers is not on the Internet.
func isInternalServer(text string) bool {
	server, _ := config.ParseDNSServer(text) // already validated
	return isPrivate(server.Addr()) || server.Addr().IsLoopback()
}

// findZone returns the apex and the name servers of the zone that contains name. It stops below the top-level domain.
func (c *checker) findZone(ctx context.Context, name string) (apex string, servers []string, err error) {
	for apex = name; ; apex = parentOf(apex) {
		records, origin, err := c.resolver.LookupRecords(ctx, apex, "NS")
		if isLookupFailure(err) {
			return "", nil, err
		}
		for _, r := range records {
			if origin.Name == apex {
				servers = append(servers, dns.Canonical(r.Value))
			}
		}
		if len(servers) > 0 || strings.Count(apex, ".") < 2 {
			return apex, slices.Sorted(slices.Values(servers)), nil
		}
	}
}

// mailHosts returns the domain, its MX hosts, and the names under which the nodes appear.
func (c *checker) mailHosts() []string {
	hosts := append([]string{c.domain}, c.mxHosts...)
	for _, p := range c.profiles {
		hosts = appendNew(hosts, p.Hostname)
	}
	for _, f := range c.flows() {
		for _, s := range f.Sources {
			hosts = appendNew(hosts, s.Helo)
		}
	}
	return hosts
}

// markDNSFindingsUnknown makes all findings about DNS unknown. If any was an error, so is the view, because public DNS
// may have the same fault.
func (c *checker) markDNSFindingsUnknown(evidence string) {
	hasErrors := false
	for i, f := range c.findings {
		hasErrors = hasErrors || f.Result == api.DomainError
		if f.Result != api.DomainUnknown {
			c.findings[i] = unknownFinding(f.Check, "In the internal view: %s", f.Text).forNodes(f.Nodes...)
		}
	}
	c.add(errorFinding(checkSetup, "The resolver appears to serve an internal view of %s: %s. The public records are unknown, so none are proposed.", c.domain, evidence).
		errorIf(hasErrors).withAdvice(publicViewAdvice))
}

// removeInternalViewProposals removes the proposals for other zones, such as that of an EHLO name, that are seen in an
// internal view.
func (c *checker) removeInternalViewProposals(ctx context.Context) error {
	hosts := c.mailHosts()
	for i, f := range c.findings {
		for _, r := range slices.Concat(f.Add, f.Remove) {
			evidence, err := c.findInternalView(ctx, r.Name, hosts)
			if err != nil {
				return err
			}
			if evidence != "" {
				c.findings[i] = f.withoutProposal().withAdvice("No record is proposed, because this appears to be an internal view: "+evidence+".",
					publicViewAdvice)
				break
			}
		}
	}
	return nil
}

// removeAllProposals removes all proposals, because err has left it unknown what they would affect.
func (c *checker) removeAllProposals(err error) {
	for i, f := range c.findings {
		if len(f.Add)+len(f.Remove) > 0 {
			c.findings[i] = f.withoutProposal()
		}
	}
	c.add(temporaryFinding(checkSetup, "No records are proposed, because the test for internal views and wildcards failed: %s.", dns.FailureReason(err)))
}
