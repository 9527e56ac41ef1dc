package postfix

import (
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"quorumta/migrate"
)

// splitClients returns the networks and the host name patterns among the literal items of a list in the named
// parameter. It reports invalid networks and removes duplicate ones.
func (c *sourceReader) splitClients(texts []string, parameter string) (nets, names []string) {
	for _, text := range texts {
		switch net, err := netip.ParsePrefix(withPrefixLength(text)); {
		case isNetwork(text) && (err != nil || net != net.Masked()):
			c.result.AddEntry(migrate.ReportEntry{
				File: c.Main, Line: c.main.settings[parameter].line, Option: parameter + ": " + text,
				Outcome: migrate.Stricter, Reason: "this is not a valid network, so it is omitted",
			})
		case isNetwork(text):
			nets = append(nets, text)
		case text == "localhost":
			nets = append(nets, "127.0.0.0/8", "::1")
		case c.parentDomainForm(parameter) != "parents":
			names = append(names, text)
		case !strings.HasPrefix(text, "."): // in this mode a name with a leading dot matches nothing
			names = append(names, text, "*."+text)
		}
	}
	if c.gainsIPv6() && slices.ContainsFunc(nets, func(text string) bool {
		net, err := netip.ParsePrefix(withPrefixLength(text))
		return err == nil && net.Contains(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}) {
		nets = append(nets, "::1") // a client that connects to localhost tries this address first
	}
	// Reserve returns another name for a text that it has already seen.
	seen := migrate.NameAllocator{}
	return slices.DeleteFunc(nets, func(text string) bool { return seen.Reserve(text) != text }), names
}

// addNetworkSets adds network sets for literal networks and for files, and returns references to them.
func (c *sourceReader) addNetworkSets(preferred string, nets, files []string) (sets []migrate.Expression) {
	if len(nets) > 0 {
		sets = append(sets, c.result.AddNet(preferred, nets))
	}
	for _, file := range files {
		sets = append(sets, c.result.AddNet(preferred, migrate.Mapping{}.With("file", file)))
	}
	return sets
}

// clientInList returns a condition that the client's IP address or host name is in l, which is part of the named
// parameter. The sets that it adds are named after preferred.
func (c *sourceReader) clientInList(l listRun, parameter, preferred string) migrate.Expression {
	is := migrate.Never()
	nets, names := c.splitClients(l.texts, parameter)
	for _, set := range c.addNetworkSets(preferred, nets, l.files) {
		is = migrate.Or(is, migrate.Relation(migrate.Member("client.ip"), "in", set))
	}
	for _, spec := range l.tables {
		if t, err := c.convertTable(spec); err == nil {
			is = migrate.Or(is, isFound(t(c.accessKey("client.ip"), emptyString())))
		}
	}
	if len(names) > 0 {
		is = migrate.Or(is, migrate.Relation(migrate.Member("client.name"), "in", c.result.AddList(preferred+"_names", names)))
	}
	return is
}

// trustedNetName returns the name of one network set for all of mynetworks, for listener settings that accept no
// condition.
func (c *sourceReader) trustedNetName(p *parameters) string {
	if name := c.combineClients(p, "mynetworks", "mynetworks"); name != "" {
		return name
	}
	return c.netName("machine", "127.0.0.0/8", "::1")
}

// combineClients returns the name of one network set for the clients in the named parameter, or "" if there are none.
// It reports the items that are not networks.
func (c *sourceReader) combineClients(p *parameters, parameter, preferred string) string {
	all, err := c.parseLists(p.value(parameter))
	if err != nil {
		c.report(p, parameter, migrate.Stricter, err.Error())
	}
	var parts []string
	for _, l := range all {
		nets, others := c.splitClients(l.texts, parameter)
		sets := c.addNetworkSets(preferred, nets, l.files)
		for _, spec := range l.tables {
			more, complete := c.addTableNetworks(spec, parameter, preferred)
			sets = append(sets, more...)
			if !complete {
				others = append(others, spec)
			}
		}
		prefix := ""
		if l.negated {
			prefix = "!"
		} else if len(others) > 0 {
			c.report(p, parameter, migrate.Stricter, "listeners[].bare_lf and listeners[].submission select clients only by network, so bare line feeds and "+
				"addresses without a domain are rejected from other clients in "+
				strings.Join(others, ", ")+"; add their networks to the sets that these keys name")
		}
		for _, set := range sets {
			parts = append(parts, prefix+strings.TrimPrefix(set.Text, "nets."))
		}
	}
	switch {
	case !slices.ContainsFunc(parts, func(part string) bool { return part[0] != '!' }):
		return ""
	case len(parts) == 1:
		return parts[0]
	}
	return strings.TrimPrefix(c.result.AddNet("all_"+preferred, migrate.Mapping{}.With("include", parts)).Text, "nets.")
}

// addTableNetworks adds network sets for the keys of a table in the named parameter. complete is false if the table
// can also match other clients.
func (c *sourceReader) addTableNetworks(spec, parameter, preferred string) (sets []migrate.Expression, complete bool) {
	kind, name, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
	inner, _, isInline := cutBraces(strings.TrimSpace(name))
	var keys []string
	switch {
	case kind == "static":
		return []migrate.Expression{c.result.AllNetworks()}, true
	case isInline && (kind == "cidr" || kind == "inline"):
		for _, entry := range splitList(inner) {
			key, _ := splitEntry(strings.Replace(entry, "=", " ", 1))
			keys = append(keys, normalizeNetwork(key))
		}
	case kind == "cidr":
		return c.addNetworkSets(preferred, nil, []string{c.resolveQueuePath(name)}), true
	case slices.Contains(indexedTableTypes, kind):
		path := c.resolveQueuePath(strings.TrimSuffix(name, ".db"))
		usable := true // a file of nets allows only networks, followed by words
		for _, l := range c.readTable(path) {
			key, result := splitEntry(l.text)
			keys = append(keys, normalizeNetwork(key))
			usable = usable && isNetwork(key) && !strings.ContainsFunc(result, unicode.IsDigit)
		}
		if usable {
			return c.addNetworkSets(preferred, nil, []string{path}), true
		}
		c.result.AddEntry(migrate.ReportEntry{
			File: path, Option: "table",
			Outcome: migrate.Partial, Reason: "its addresses are copied to nets for listeners[].bare_lf and listeners[].submission, so later changes to the file do not affect these keys",
		})
	default:
		return nil, false
	}
	nets, names := c.splitClients(keys, parameter)
	return c.addNetworkSets(preferred, nets, nil), len(names) == 0
}
