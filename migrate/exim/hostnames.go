package exim

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"quorumta/migrate"
)

// hostListOptions lists the transport options that select TLS and logins by host.
var hostListOptions = []string{"hosts_require_auth", "hosts_try_auth", "hosts_require_tls", "tls_verify_hosts", "hosts_avoid_tls"}

// hostVariable returns the expression for $host, which is the canonical name of the next hop.
func (c *conversion) hostVariable() migrate.Expression {
	return c.canonical.Canonical(migrate.Member(firstHost))
}

// listMatchesHost reports whether the items from hostNames match a next hop. Exim compares a plain name by its
// addresses, so aliases of one host match each other.
func (c *conversion) listMatchesHost(items []string, host string) bool {
	canonical := cmp.Or(c.canonical[host], host)
	for _, item := range items {
		pattern, negated := strings.CutPrefix(item, "!")
		asWritten, _ := path.Match(pattern, host) // hostNames admits only valid patterns
		asResolved, _ := path.Match(cmp.Or(c.canonical[pattern], pattern), canonical)
		if asWritten || asResolved {
			return !negated
		}
	}
	return len(items) > 0 && strings.HasPrefix(items[len(items)-1], "!")
}

// checkNextHops collects the names that must be resolved for a router and its transport, and reports the smarthosts
// that may lose their login or their TLS requirement.
func (c *conversion) checkNextHops(router, transport driverConfig, row migrate.Mapping) {
	var smarthosts, tableHosts []string
	routes, _ := row.Get("hosts").([]string)
	for _, route := range routes {
		if !strings.ContainsAny(route, "$/") {
			smarthosts = append(smarthosts, migrate.HostNamesIn(route)...)
		}
	}
	data, _ := findOption(router.Options, "route_data")
	for _, m := range bracedPath.FindAllStringSubmatch(data.Value, -1) {
		entries, _ := readEntries(m[1]) // compiling the lookup has rejected a binary file
		for _, e := range entries {
			tableHosts = append(tableHosts, migrate.HostNamesIn(e.value)...)
		}
	}
	for _, name := range hostListOptions {
		o, _ := findOption(transport.Options, name)
		items, isComplete := c.hostNames(o.Value, 0)
		listsHosts := len(items) > 0 && items[0] != "*"
		credentialsByHost := strings.HasSuffix(name, "_auth") && o.Value != "" && c.credentialsUseHost
		if !listsHosts && !credentialsByHost {
			continue
		}
		literalNames := slices.DeleteFunc(slices.Clone(items), func(item string) bool { return strings.Contains(item, "*") })
		c.namesToResolve = slices.Concat(c.namesToResolve, smarthosts, tableHosts, migrate.HostNamesIn(strings.Join(literalNames, " ")))
		for _, host := range slices.Concat(smarthosts, tableHosts) {
			selected := !isComplete || c.listMatchesHost(items, host)
			unresolved := c.Resolve != nil && c.canonical[host] == ""
			switch {
			case !selected && unresolved:
				c.report(o, migrate.Changed, "the canonical name of "+host+" could not be looked up; if this list matches it, import again when DNS works")
			case selected && credentialsByHost && (unresolved || slices.Contains(smarthosts, host)):
				c.checkPasswordTables(host)
			}
		}
	}
}

// checkPasswordTables reports a next hop if the tables of credentials have entries, but none for it.
func (c *conversion) checkPasswordTables(host string) {
	lacking := ""
	for _, table := range c.hostTables {
		entries, _ := readEntries(table) // compiling the lookup has rejected a binary file
		for _, e := range entries {
			lacking = table
			for _, name := range []string{host, c.canonical[host]} {
				if matches, _ := path.Match(strings.ToLower(e.key), name); matches {
					return
				}
			}
		}
	}
	if lacking != "" {
		c.result.ReportMissingPassword(lacking, host, c.canonical)
	}
}
