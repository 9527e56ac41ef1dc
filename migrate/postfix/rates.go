package postfix

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/migrate"
)

// rateExceptions is the parameter that lists the clients without rate limits.
const rateExceptions = "smtpd_client_event_limit_exceptions"

// rateParameters pairs the anvil(8) rate limits with their keys in rates.
var rateParameters = [][2]string{
	{"smtpd_client_message_rate_limit", "messages"}, {"smtpd_client_recipient_rate_limit", "recipients"}, {"smtpd_client_connection_rate_limit", "connections"},
}

// convertRateLimits adds an entry of rates for each group of listeners with the same limits and exceptions.
func (c *conversion) convertRateLimits() {
	c.reportConverted("anvil_rate_time_unit", "used as the period of the limits in rates")
	var groups []*listenerGroup
	for _, s := range c.services {
		listeners := strings.Fields(s.options.settings["#listener"].text)
		if len(listeners) == 0 {
			continue
		}
		var signature strings.Builder
		for _, r := range rateParameters {
			signature.WriteString(s.options.value(r[0]) + "\n")
		}
		signature.WriteString(s.options.value(rateExceptions))
		i := slices.IndexFunc(groups, func(g *listenerGroup) bool { return g.signature == signature.String() })
		if i < 0 {
			i = len(groups)
			groups = append(groups, &listenerGroup{signature: signature.String()})
		}
		groups[i].others = append(groups[i].others, s.options)
		groups[i].listeners = append(groups[i].listeners, listeners...)
	}
	names := migrate.NameAllocator{}
	for _, g := range groups {
		var limits migrate.Mapping
		var cond migrate.Expression
		for _, p := range g.others { // the results are equal, but each service's settings need a report line
			limits = c.rateLimits(p)
			if len(limits) > 0 {
				cond = migrate.Not(c.isExemptFromRates(p))
			}
		}
		if len(limits) == 0 || cond.IsNever() {
			continue
		}
		if len(groups) > 1 {
			cond = migrate.And(onListeners(g.listeners), cond)
		}
		row := migrate.Mapping{}.With("name", names.Reserve("clients")).WithCondition(cond).With("per", "string(client.ip)")
		c.result.Rates = append(c.result.Rates, append(row, limits...))
	}
}

// rateLimits returns the keys of rates for the limits of a service.
func (c *conversion) rateLimits(p *parameters) (row migrate.Mapping) {
	period := c.main.value("anvil_rate_time_unit")
	if numberPattern.MatchString(period) {
		period += "s"
	}
	period = cmp.Or(map[string]string{"60s": "1m"}[period], period)
	for _, r := range rateParameters {
		s, set := p.find(r[0])
		c.report(p, r[0], migrate.Converted, "rates")
		if set && p.value(r[0]) != "0" {
			row = row.With(r[1], p.value(r[0])+"/"+period).WithSource(migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " = " + s.text})
		}
	}
	return row
}

// exemptsMyNetworks reports whether the clients without rate limits are those in mynetworks, as they are by default.
func exemptsMyNetworks(p *parameters) bool {
	return slices.Equal(splitList(p.value(rateExceptions)), splitList(p.value("mynetworks")))
}

// isExemptFromRates returns a condition that the rate limits of a service do not apply to the client.
func (c *conversion) isExemptFromRates(p *parameters) migrate.Expression {
	c.report(p, rateExceptions, migrate.Converted, "rates[].if")
	if exemptsMyNetworks(p) {
		return c.inMyNetworks(p)
	}
	all, err := c.parseLists(p.value(rateExceptions))
	if err != nil {
		c.report(p, rateExceptions, migrate.Stricter, err.Error()+"; the rate limits apply to all clients")
	}
	return firstMatch(all, func(l listRun) migrate.Expression {
		if slices.ContainsFunc(l.tables, func(spec string) bool { return strings.HasPrefix(spec, "static:") }) {
			return migrate.Always()
		}
		return c.clientInList(l, rateExceptions, "rate_exceptions")
	})
}
