package exim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/settings"
)

// atPort has a router's hosts at the port that its transport names, but for those with their own.
func (c *conversion) atPort(row migrate.Row, transport string) migrate.Row {
	i := slices.IndexFunc(c.file.Drivers["transports"], func(d settings.Driver) bool { return d.Name == transport })
	if i < 0 {
		return slices.Clip(row)
	}
	o, ok := settings.Get(c.file.Drivers["transports"][i].Options, "port")
	if protocol, _ := settings.Get(c.file.Drivers["transports"][i].Options, "protocol"); !ok && protocol.Value == "smtps" {
		o, ok = protocol, true
		o.Value = "465"
	}
	if o.Value = strings.ToLower(o.Value); ports[o.Value] != "" {
		o.Value = ports[o.Value]
	}
	if !ok || o.Value == "25" {
		return slices.Clip(row)
	}
	row = slices.Clone(row)
	for i, k := range row {
		if hosts, is := k.Value.([]string); is && k.Name == "hosts" && digits.MatchString(o.Value) {
			row[i].Value = withPort(hosts, o.Value)
			c.took(o, "routers[].hosts")
			return row
		}
	}
	c.note(o, migrate.Elsewhere, "port 25 is used instead; add the port to the hosts of the router "+row.Get("name").(string))
	return row
}

var (
	// ports are those that Exim's files name.
	ports = map[string]string{"smtp": "25", "smtps": "465", "ssmtp": "465", "submissions": "465", "submission": "587", "lmtp": "24"}
	// digits are a port.
	digits = regexp.MustCompile(`^\d+$`)
	// atHost is a host that has a port, or is made by an expression.
	atHost = regexp.MustCompile(`^(\[.*\]|[^:\[]*):\d+$`)
)

// withPort are hosts at a port, but for those that have one.
func withPort(hosts []string, port string) []string {
	all := slices.Clone(hosts)
	for i, host := range all {
		if whole, ok := strings.CutSuffix(host, `"$1[$2]")}`); ok { // hostsOf has made it
			all[i] = whole + `"$1[$2]").replaceMatches(r"\]([^:]|$)", "]:` + port + `$1")}`
		} else if name, ok := strings.CutSuffix(host, "/mx"); ok && !atHost.MatchString(name) {
			all[i] = name + ":" + port + "/mx"
		} else if !ok && !atHost.MatchString(host) {
			all[i] = host + ":" + port
		}
	}
	return all
}

// by has a router's mail go by a transport.
func (c *conversion) by(d settings.Driver, row migrate.Row, transport string) ([]migrate.Row, error) {
	i := slices.IndexFunc(c.file.Drivers["transports"], func(t settings.Driver) bool { return t.Name == transport })
	if i < 0 || !c.has(transport) {
		return nil, fmt.Errorf("the router's transport %s cannot be converted", transport)
	}
	t := c.file.Drivers["transports"][i]
	kind, _ := settings.Get(d.Options, "driver")
	own, hasHosts := settings.Get(t.Options, "hosts")
	override, _ := settings.Get(t.Options, "hosts_override")
	switch speaks, _ := settings.Get(t.Options, "driver"); {
	case hasHosts && (kind.Value == "accept" || isTrue(override.Value)):
		hops, err := c.hops(own.Value)
		if err != nil {
			return nil, err
		}
		row = without(without(row, "mx"), "hosts").With("hosts", hops)
		c.took(own, "routers[].hosts")
		c.took(override, "routers[].hosts")
	case hasHosts && speaks.Value == "smtp":
		c.took(own, "not needed: the router's hosts take precedence")
	case speaks.Value != "smtp":
		return []migrate.Row{without(without(slices.Clip(row), "mx"), "hosts").With("accept", transport)}, nil
	case kind.Value == "accept":
		return nil, fmt.Errorf("the router's transport %s has no hosts", transport)
	}
	if transport != "smtp" {
		row = slices.Clip(row).With("transport", transport)
	}
	return []migrate.Row{c.secured(slices.Clip(append(c.atPort(row, transport), c.leaving(transport)...)), t)}, nil
}
