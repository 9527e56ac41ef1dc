package postfix

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"quorumta/migrate"
)

// screeningSteps returns the steps that precede all restrictions: the selection of the content filter, and the
// postscreen(8) checks. It also adds the greeting delay of postscreen to policy.connect.
func (c *conversion) screeningSteps(p *parameters) []migrate.Step {
	steps := c.contentFilterSteps(p)
	for i := range steps {
		steps[i].Name = "content filter"
	}
	// Only a service behind postscreen has this pseudo-parameter.
	if p.value("#screen") == "" {
		return steps
	}
	permitted := migrate.Never()
	for _, spec := range splitList(p.value("postscreen_access_list")) {
		if spec == "permit_mynetworks" {
			permitted = migrate.Or(permitted, c.inMyNetworks(p))
			continue
		}
		lookup, err := c.convertTable(spec)
		if err != nil {
			c.report(p, "postscreen_access_list", migrate.MorePermissive, err.Error())
			continue
		}
		result := lookup(c.accessKey("client.ip"), emptyString())
		word := func(word string) migrate.Expression { return migrate.EqualFold(result, word) }
		if cmp.Or(p.value("postscreen_denylist_action"), p.value("postscreen_blacklist_action"), "ignore") != "ignore" {
			steps = append(steps, rejectSteps("screen", migrate.And(migrate.Not(permitted), word("reject")), "550 5.3.2 Service currently unavailable")...)
		}
		permitted = migrate.Or(permitted, word("permit"))
	}
	c.report(p, "postscreen_access_list", migrate.Converted, "permitted clients skip the greeting delay and the DNSBL checks")
	for _, name := range []string{"postscreen_denylist_action", "postscreen_blacklist_action"} {
		c.report(p, name, migrate.Converted, "the rule screen")
	}
	if greet := p.value("postscreen_greet_action"); greet == "enforce" || greet == "drop" {
		c.result.Connect = append(c.result.Connect, migrate.Mapping{}.With("name", "greeting").WithCondition(migrate.Not(permitted)).With("delay", "6s"))
		c.report(p, "postscreen_greet_action", migrate.Converted, "converted to a greeting delay in policy.connect; clients that talk before the greeting are rejected")
	}
	return append(steps, c.dnsblScoreSteps(p, permitted)...)
}

// contentFilterSteps returns the step that sends a service's mail to its content_filter, if it has one.
func (c *conversion) contentFilterSteps(p *parameters) []migrate.Step {
	filter := p.value("content_filter")
	if filter == "" {
		c.report(p, "content_filter", migrate.Converted, "this mail bypasses the content filter")
		return nil
	}
	if !strings.Contains(filter, ":") {
		filter += ":"
	}
	c.usesContentFilter = true
	c.report(p, "content_filter", migrate.Converted, "the router access_filter")
	return []migrate.Step{{Name: "content filter for programs", Verdict: migrate.Text("FILTER " + filter)}}
}

// dnsblScoreSteps converts postscreen's weighted DNSBL checks. Clients that match own are exempt.
func (c *conversion) dnsblScoreSteps(p *parameters, own migrate.Expression) []migrate.Step {
	action := p.value("postscreen_dnsbl_action")
	sites := splitList(p.value("postscreen_dnsbl_sites"))
	c.report(p, "postscreen_dnsbl_action", migrate.Converted, "the rule screened")
	c.report(p, "postscreen_dnsbl_threshold", migrate.Converted, "the rule screened")
	c.report(p, "postscreen_dnsbl_sites", migrate.Converted, "the rule screened")
	if len(sites) == 0 || (action != "enforce" && action != "drop") {
		return nil
	}
	threshold, _ := strconv.Atoi(p.value("postscreen_dnsbl_threshold"))
	if threshold < 1 {
		threshold = 1
	}
	var sum []string
	any := migrate.Never()
	for _, site := range sites {
		zone, weight, weighted := strings.Cut(site, "*")
		n, err := strconv.Atoi(weight)
		if !weighted || err != nil {
			n = 1
		}
		is := isFound(migrate.Function("dnsbl", migrate.Text(zone), migrate.Member("client.ip")))
		sum = append(sum, fmt.Sprintf("(%s ? %d : 0)", is.Text, n))
		any = migrate.Or(any, is)
		if n < threshold {
			any = migrate.Always()
		}
	}
	if any.IsAlways() {
		any = migrate.Relation(migrate.Member(strings.Join(sum, " + ")), ">=", migrate.Member(strconv.Itoa(threshold)))
	}
	return rejectSteps("screened", migrate.And(migrate.Not(own), any), "550 5.7.1 Service unavailable: ${client.ip} is on a block list")
}
