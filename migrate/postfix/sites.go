package postfix

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"quorumta/migrate"
)

// The suffixes of the parameters that limit a transport. Their prefix is its name, or "default".
const (
	concurrencyLimit = "_destination_concurrency_limit"
	recipientLimit   = "_destination_recipient_limit"
	destinationDelay = "_destination_rate_delay"
	transportDelay   = "_transport_rate_delay"
)

// defaultConcurrency is the default of default_destination_concurrency_limit.
const defaultConcurrency = 20

// secondsPerUnit maps the time units of Postfix to seconds.
var secondsPerUnit = map[string]int{"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}

// transportLimits holds the limits that an administrator has set for a transport. 0 means none.
type transportLimits struct {
	connections, recipients, delaySeconds int
}

// limitSetting returns the parameter that sets a limit of a transport, and its value as a number or in seconds. The
// name is "" if the value is invalid or no parameter departs from the defaults of Postfix, which suit fewer
// destinations than the provider profiles do.
func (c *routeConverter) limitSetting(transport, suffix string) (name string, value int) {
	p := c.serviceParameters("qmgr") // the transport's own process does not read these parameters
	name = transport + suffix
	if _, set := p.find(name); !set {
		name = "default" + suffix
	}
	text := strings.TrimSpace(p.value(name))
	isCustom := builtInTransports[transport] == "" && name == transport+suffix
	digits := strings.TrimRight(text, "smhdw")
	value, err := strconv.Atoi(digits)
	if err != nil || value < 0 || !durationPattern.MatchString(text) || (text == parameterDefaults["default"+suffix] && !isCustom) {
		return "", 0
	}
	return name, value * secondsPerUnit[text[len(digits):]]
}

// limitsOf returns the limits of an SMTP transport for each destination.
func (c *routeConverter) limitsOf(transport string) (l transportLimits) {
	_, l.recipients = c.limitSetting(transport, recipientLimit)
	if l.recipients != 1 { // otherwise these limits apply to each recipient
		_, l.connections = c.limitSetting(transport, concurrencyLimit)
		_, l.delaySeconds = c.limitSetting(transport, destinationDelay)
	}
	_, delay := c.limitSetting(transport, transportDelay)
	l.delaySeconds = max(l.delaySeconds, delay)
	if l.delaySeconds > 0 { // Postfix waits between deliveries, so they never overlap
		l.connections = 1
	}
	// The process limit in master.cf also limits the connections.
	for _, s := range c.services {
		isLower := s.processes < l.connections || (l.connections == 0 && s.processes < defaultConcurrency)
		if s.kind == "unix" && s.name == transport && s.processes > 0 && isLower {
			l.connections = s.processes
		}
	}
	return l
}

// convertTransportLimits adds a rule to sites for the routers of each SMTP transport that has limits.
func (c *routeConverter) convertTransportLimits() {
	for _, transport := range slices.Sorted(maps.Keys(c.routersOf)) {
		c.reportTransportLimits(transport)
		l := c.limitsOf(transport)
		if l == (transportLimits{}) {
			continue
		}
		var routers []migrate.Expression
		for _, name := range c.routersOf[transport] {
			routers = append(routers, migrate.Text(name))
		}
		row := migrate.Mapping{}.With("name", transport).WithCondition(migrate.Relation(migrate.Member("router"), "in", migrate.List(routers...)))
		row = withLimit(row, "connections", l.connections)
		row = withLimit(row, "recipients_per_message", l.recipients)
		switch {
		case l.delaySeconds == 0:
		case l.delaySeconds <= 3:
			row = withLimit(row, "messages_per_minute", 60/l.delaySeconds)
		default: // a cluster cannot use all of a low limit per minute
			row = withLimit(row, "messages_per_hour", max(1, 3600/l.delaySeconds))
		}
		c.result.Sites = append(c.result.Sites, row)
	}
}

// withLimit adds a key to row, unless its value is 0.
func withLimit(row migrate.Mapping, key string, value int) migrate.Mapping {
	if value == 0 {
		return row
	}
	return row.With(key, strconv.Itoa(value))
}

// reportTransportLimits reports the parameters that limit a transport.
func (c *routeConverter) reportTransportLimits(transport string) {
	p := c.serviceParameters("qmgr")
	perRecipient := c.limitsOf(transport).recipients == 1
	for _, suffix := range []string{concurrencyLimit, recipientLimit, destinationDelay, transportDelay} {
		switch name, value := c.limitSetting(transport, suffix); {
		case name == "":
		case value == 0:
			c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+"it sets no limit")
		case perRecipient && (suffix == concurrencyLimit || suffix == destinationDelay):
			c.report(p, name, migrate.Omitted, "with a recipient limit of 1, Postfix applies this limit to each recipient, which sites cannot do")
		case suffix == transportDelay:
			c.report(p, name, migrate.Partial, "converted to sites, which limits each destination, not the transport as a whole")
		case suffix == destinationDelay && value > 3600:
			c.report(p, name, migrate.Partial, "converted to the lowest rate that sites allows, one message per hour")
		default:
			c.report(p, name, migrate.Converted, "sites, whose limits replace those of the provider profiles")
		}
	}
}
