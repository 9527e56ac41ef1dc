package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// tlsPolicyMaps is the parameter that lists the tables with the TLS policy of each next hop.
const tlsPolicyMaps = "smtp_tls_policy_maps"

// byMXName explains how the level secure differs for mail that is routed by MX records.
const byMXName = "the level secure becomes the weaker verify: the certificate must be valid for the MX host, not for the domain whose MX records name it; " +
	"to keep forged DNS records from diverting mail, name the hosts in a router"

// policyLevels returns the distinct TLS security levels that appear in the tables listed in value. It reports the
// entries that become weaker.
func (c *routeConverter) policyLevels(value string) (list []string) {
	for _, spec := range splitList(value) {
		texts := c.allResults(spec)
		if len(texts) == 0 { // a database can return any level
			texts = []string{"none", "may", "encrypt", "dane-only", "verify", "secure"}
		}
		if hasUnknownResults(spec) {
			texts = append(texts, "fingerprint")
		}
		for _, text := range texts {
			level, attributes := splitEntry(strings.ToLower(text))
			line := c.resultLine(tlsPolicyMaps, spec, text)
			switch {
			case tlsModes[level] == "":
				line.Outcome = migrate.MorePermissive
				line.Reason = "this is not a TLS security level; smtp_tls_security_level applies instead"
			case hasUnknownResults(spec):
				line = c.restrictionLine(c.main, tlsPolicyMaps, spec)
				line.Outcome = migrate.Changed
				line.Reason = "the entries of this table cannot be listed; those with the level fingerprint or attributes such as match become weaker, because only the host name is verified"
			case attributes != "" || level == "fingerprint":
				line.Outcome = migrate.Changed
				line.Reason = "only the level is converted; certificates are verified by name, and attributes such as match are ignored"
			}
			if line.Reason != "" {
				c.result.AddEntry(line)
			}
			if tlsModes[level] != "" && !slices.Contains(list, level) {
				list = append(list, level)
			}
		}
	}
	return list
}

// hasUnknownResults reports whether a table is of a type whose results allResults cannot list.
func hasUnknownResults(spec string) bool {
	kind, _, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
	return !slices.Contains(indexedTableTypes, kind) && !slices.Contains([]string{"cidr", "regexp", "pcre", "inline", "static"}, kind)
}

// reportSecureLevel reports the level secure in the settings of a service that finds some hosts by MX records.
func (c *routeConverter) reportSecureLevel(p *parameters) {
	if securityLevel(p) == "secure" {
		c.report(p, "smtp_tls_security_level", migrate.Changed, byMXName)
	}
	for _, spec := range splitList(p.value(tlsPolicyMaps)) {
		if slices.ContainsFunc(c.allResults(spec), func(text string) bool {
			level, _ := splitEntry(text)
			return strings.EqualFold(level, "secure")
		}) {
			c.report(p, tlsPolicyMaps, migrate.Changed, byMXName)
		}
	}
}

// reportSecureLevelInTables calls reportSecureLevel for a transport if the tables of the named parameter may give it a
// next hop without brackets.
func (c *routeConverter) reportSecureLevelInTables(parameter, transport string) {
	for _, spec := range splitList(c.main.value(parameter)) {
		if hasUnknownResults(spec) || slices.ContainsFunc(c.allResults(spec), func(text string) bool {
			if !strings.HasSuffix(parameter, "transport_maps") {
				text = transport + ":" + text
			}
			return text != ":" && c.resolvesMX(text, transport)
		}) {
			c.reportSecureLevel(c.serviceParameters(transport))
		}
	}
}

// reportSecureLevelOfFilters calls reportSecureLevel for a transport unless the next hops of all content filters are
// known to be in brackets.
func (c *routeConverter) reportSecureLevelOfFilters(transport string) {
	isSet := c.anyService(func(p *parameters) bool { return p.value("content_filter") != "" })
	if !isSet || c.anyService(func(p *parameters) bool {
		return p.value("content_filter") != "" && c.resolvesMX(p.value("content_filter"), transport)
	}) {
		c.reportSecureLevel(c.serviceParameters(transport))
	}
}

// resolvesMX reports whether the routers of a transport handle a result of the form transport:nexthop, and look up MX
// records for it.
func (c *routeConverter) resolvesMX(result, transport string) bool {
	resultTransport, next, _ := strings.Cut(result, ":")
	// An SMTP transport without routers of its own is handled by those of smtp.
	if resultTransport == "" || (resultTransport != transport && c.transportKind(resultTransport) == "smtp" && !c.needsOwnRouters(resultTransport)) {
		resultTransport = "smtp"
	}
	hosts := c.convertHosts(splitList(next))
	return resultTransport == transport && (len(hosts) == 0 || slices.ContainsFunc(hosts, isFoundByMX))
}

// isFoundByMX reports whether an entry of routers[].hosts stands for the MX hosts of a domain.
func isFoundByMX(host string) bool { return strings.HasSuffix(host, "/mx") }

// reportPoliciesOfFallbacks reports that hosts, which follow a router's first next hop, do not get their own entries of
// the policy tables.
func (c *routeConverter) reportPoliciesOfFallbacks(p *parameters, hosts []string) {
	if len(hosts) > 0 && p.value(tlsPolicyMaps) != "" {
		c.report(p, tlsPolicyMaps, migrate.Changed,
			strings.Join(hosts, ", ")+" get the TLS policy of the first next hop, which may be weaker than their own; see routers[].upstreams")
	}
}
