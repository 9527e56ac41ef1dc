package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// restrictionLists names the lists that are evaluated for each recipient, in order.
var restrictionLists = []string{
	"smtpd_client_restrictions", "smtpd_helo_restrictions", "smtpd_sender_restrictions",
	"smtpd_relay_restrictions", "smtpd_recipient_restrictions",
}

// policyParameters names the other parameters that can make services differ in the mail that they accept.
var policyParameters = []string{
	"smtpd_reject_unlisted_recipient", "mynetworks", "relay_domains", "mydestination", "smtpd_sender_login_maps", "smtpd_sasl_auth_enable", "content_filter",
	"smtpd_client_restrictions", "smtpd_restriction_classes", "#screen", "receive_override_options",
	"local_recipient_maps", "relay_recipient_maps", "smtpd_reject_unlisted_sender", "smtpd_relay_before_recipient_restrictions",
}

// relayGuards lists the restrictions of which Postfix requires at least one, to prevent open relaying.
var relayGuards = []string{
	"reject", "defer", "defer_if_permit", "reject_unauth_destination", "defer_unauth_destination", "check_relay_domains",
}

// rcptRefusalVar is the policy variable that holds the routers' rejection of a recipient.
const rcptRefusalVar = "rcpt.refusal"

// listenerGroup is a set of listeners that share the same policy settings.
type listenerGroup struct {
	p         *parameters
	listeners []string
	signature string
	// others holds the settings of the services that share the rules generated from p.
	others []*parameters
}

// convertPolicy groups the listeners by their restrictions, and generates policy.rcpt rules for each group.
func (c *conversion) convertPolicy() {
	c.requireHelo()
	var groups []*listenerGroup
	for _, s := range c.services {
		listener := s.options.settings["#listener"].text
		if listener == "" {
			continue
		}
		var all []string
		for _, name := range append(slices.Clone(restrictionLists), policyParameters...) {
			all = append(all, strings.Join(splitList(s.options.value(name)), " "))
		}
		for _, class := range splitList(s.options.value("smtpd_restriction_classes")) {
			all = append(all, s.options.value(class))
		}
		signature := strings.Join(all, "\n")
		i := slices.IndexFunc(groups, func(g *listenerGroup) bool { return g.signature == signature })
		if i < 0 {
			i = len(groups)
			groups = append(groups, &listenerGroup{p: s.options, signature: signature})
		} else {
			groups[i].others = append(groups[i].others, s.options)
		}
		groups[i].listeners = append(groups[i].listeners, strings.Fields(listener)...)
	}
	for _, g := range groups {
		scopeCond := migrate.Always()
		suffix := ""
		if len(groups) > 1 {
			scopeCond = onListeners(g.listeners)
			suffix = " (" + strings.Join(g.listeners, ", ") + ")"
		}
		c.addGroupRules(g.p, scopeCond, suffix)
		c.reportSharedSettings(g)
	}
}

// requireHelo converts smtpd_helo_required to a rule, because a listener lets its trusted clients omit HELO.
func (c *conversion) requireHelo() {
	var listeners []string
	for _, s := range c.services {
		if names := strings.Fields(s.options.settings["#listener"].text); len(names) > 0 && isEnabled(s.options, "smtpd_helo_required") {
			listeners = append(listeners, names...)
			c.report(s.options, "smtpd_helo_required", migrate.Converted, "the rule no HELO")
		}
	}
	if len(listeners) > 0 {
		missing := migrate.And(onListeners(listeners), migrate.Not(nonEmpty("client.helo")))
		c.result.Rcpt = append(c.result.Rcpt,
			migrate.Mapping{}.With("name", "no HELO").WithCondition(missing).With("do", "reject").With("reply", "503 5.5.1 Send HELO or EHLO first"))
	}
}

// reportSharedSettings reports the settings that were converted for the first service of a group as converted for
// the others too.
func (c *conversion) reportSharedSettings(g *listenerGroup) {
	for _, name := range slices.Concat(restrictionLists, policyParameters, splitList(g.p.value("smtpd_restriction_classes"))) {
		if first, set := g.p.find(name); !c.reported[first] && (set || !slices.Contains(restrictionLists, name)) {
			continue
		}
		for _, p := range g.others {
			if s, own := p.settings[name]; own && s.file != "" && !c.reported[s] {
				c.report(p, name, migrate.Converted, "the value is the same as for the listener "+g.listeners[0]+", whose rules and report entries apply")
			}
		}
	}
}

// hasOverride reports whether receive_override_options contains word.
func hasOverride(p *parameters, word string) bool {
	return slices.Contains(splitList(p.value("receive_override_options")), word)
}

// orderedLists returns the names of a service's restriction lists in the order in which Postfix evaluates
// them.
func (c *conversion) orderedLists(p *parameters) []string {
	lists := slices.Clone(restrictionLists)
	if !isEnabled(p, "smtpd_relay_before_recipient_restrictions") {
		lists[3], lists[4] = lists[4], lists[3]
	}
	return lists
}

// preventsRelaying reports whether a service's relay or recipient restrictions include one of relayGuards.
func (c *conversion) preventsRelaying(p *parameters) bool {
	is, known := c.relayGuarded[p]
	if !known {
		is = slices.ContainsFunc([]string{"smtpd_relay_restrictions", "smtpd_recipient_restrictions"}, func(name string) bool {
			return slices.ContainsFunc(splitList(p.value(name)), func(word string) bool { return slices.Contains(relayGuards, strings.ToLower(word)) })
		})
		c.relayGuarded[p] = is
	}
	return is
}

// addGroupRules generates the policy.rcpt rules for the listeners that the condition scopeCond selects, and appends
// suffix to their names.
func (c *conversion) addGroupRules(p *parameters, scopeCond migrate.Expression, suffix string) {
	steps := [][]migrate.Step{c.screeningSteps(p)}
	last := ""
	for _, name := range c.orderedLists(p) {
		value := strings.TrimSpace(p.value(name))
		if name == "smtpd_relay_restrictions" && !c.preventsRelaying(p) {
			value = "permit_mynetworks permit_sasl_authenticated defer_unauth_destination"
			c.report(p, name, migrate.Stricter, "no restriction prevents open relaying, which Postfix itself refuses to run with; the default Postfix relay restrictions are used instead")
		}
		if value == "" {
			c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+"the list is empty")
			continue
		}
		list := c.convertRestrictions(p, name, value, 0)
		if !c.requiresLogin(p, name) {
			list = migrate.AdmitApplications(list)
		}
		c.report(p, name, migrate.Converted, "policy.rcpt")
		if value == last && len(steps) > 1 { // repeating the same list cannot change the result
			steps = steps[:len(steps)-1]
		}
		last = value
		if len(list) > 0 {
			steps = append(steps, list)
		}
	}
	if slices.ContainsFunc(steps[len(steps)-1], mayDefer) || !c.routedToError().IsNever() { // Postfix checks for unknown recipients last
		steps = append(steps, nil)
	}
	final := steps[len(steps)-1]
	if isEnabled(p, "smtpd_reject_unlisted_recipient") && !hasOverride(p, "no_unknown_recipient_checks") { // also applies to clients that an earlier restriction permits
		unlisted := c.unlistedRecipientSteps(p)
		final = append(unlisted, slices.DeleteFunc(slices.Clone(final), func(s migrate.Step) bool {
			return slices.ContainsFunc(unlisted, func(u migrate.Step) bool { return u.Name == s.Name && u.If.Text == s.If.Text })
		})...)
	}
	if isEnabled(p, "smtpd_reject_unlisted_sender") {
		sender, _ := c.convertRestriction(p, "reject_unlisted_sender", "", 0)
		final = append(sender, final...)
		c.report(p, "smtpd_reject_unlisted_sender", migrate.Converted, "the rule unlisted sender")
	}
	steps[len(steps)-1] = append(final, migrate.Step{Name: "rest", Action: "accept"})
	names := migrate.NameAllocator{}
	for _, row := range c.result.Rcpt {
		names[row.Get("name").(string)] = 1
	}
	for i, list := range steps {
		for _, row := range migrate.StepsToRules(list, scopeCond, i == len(steps)-1) {
			row[0].Value = names.Reserve(row[0].Value.(string) + suffix)
			c.result.Rcpt = append(c.result.Rcpt, row)
		}
	}
}

// requiresLogin reports whether a service in master.cf replaces the named list with one that permits logins but no
// networks, as a submission port does. An application must log in there too.
func (c *conversion) requiresLogin(p *parameters, name string) bool {
	words := splitList(p.value(name))
	return p.value(name) != c.main.value(name) && slices.Contains(words, "permit_sasl_authenticated") && !slices.Contains(words, "permit_mynetworks")
}

// mayDefer reports whether a step could defer or discard an unknown recipient in one of the server's own
// domains.
func mayDefer(s migrate.Step) bool {
	return (s.Action == "defer" && s.Name != "relay") || (s.Verdict.Text != "" && s.Verdict.Text != rcptRefusalVar)
}

// unlistedRecipientSteps returns the steps that reject recipients who are not in the tables of their address
// class.
func (c *conversion) unlistedRecipientSteps(p *parameters) []migrate.Step {
	steps := []migrate.Step{}
	// The routers are asked only where Postfix would know the answer without DNS.
	routed := c.routedToError()
	// Each pair is a domains parameter and the middle of the name of its unknown_*_reject_code parameter.
	for _, class := range [][2]string{{"mydestination", "local_recipient"}, {"virtual_alias_domains", "virtual_alias"}} {
		if class[0] == "mydestination" && !c.routersKnowAccounts(p) {
			continue
		}
		inClass := c.inAddressClass(p, class[0], "rcpt.domain")
		if class[0] == "mydestination" && !inClass.IsNever() {
			c.result.ReportGeneral(c.Main, "aliases for unknown users",
				"a local recipient whose aliases lead only to a user that does not exist is rejected at RCPT time (550), whereas Postfix accepts the mail and bounces it")
		}
		if reply := c.buildReply(p, "unknown_"+class[1]+"_reject_code", ".1.1", "User unknown"); !strings.HasPrefix(reply, "550") {
			steps = append(steps, rejectSteps("unknown "+class[1],
				migrate.And(migrate.And(inClass, migrate.Not(migrate.Or(c.isMapped(p, "rcpt"), c.routedToError()))),
					migrate.Not(migrate.Member("rcpt.known"))), reply)...)
		}
		routed = migrate.Or(routed, inClass)
	}
	if !routed.IsNever() {
		steps = append(steps, migrate.Step{
			Name: "unknown", If: migrate.And(routed, migrate.Not(c.isMapped(p, "rcpt"))), Verdict: migrate.Member(rcptRefusalVar),
		})
	}
	// class[2] is the name of the address class.
	for _, class := range addressClasses {
		steps = append(steps, rejectSteps("unknown "+class[2], c.notInTables(p, class, "rcpt"),
			c.buildReply(p, "unknown_"+strings.ReplaceAll(class[2], " ", "_")+"_reject_code", ".1.1", "User unknown in "+class[2]+" table"))...)
	}
	return steps
}

// routersKnowAccounts reports whether the routers for mydestination reject exactly the recipients that have no
// account or alias, so that local_recipient_maps needs no rule of its own.
func (c *conversion) routersKnowAccounts(p *parameters) bool {
	text := p.raw("local_recipient_maps")
	return !c.hasMailboxFallback() && p.value("transport_maps") == "" && !strings.Contains(p.value("masquerade_classes"), "envelope_recipient") &&
		(text == "" || (len(splitList(text)) == 2 && strings.Contains(text, "passwd.byname") && strings.Contains(text, "alias_maps")))
}

// unlistedSenderSteps returns the step that rejects senders who are not in the tables of their address class.
func (c *conversion) unlistedSenderSteps(p *parameters) []migrate.Step {
	is := migrate.And(c.senderInOwnDomains(p), migrate.Not(migrate.Member("sender.known")))
	for _, class := range addressClasses {
		is = migrate.Or(is, c.notInTables(p, class, "sender"))
	}
	return rejectSteps("unlisted sender", migrate.And(nonEmpty("sender.address"), is), "550 5.1.0 Unknown sender ${sender}")
}

// addressClasses lists, for each Postfix address class, its domains parameter, its recipient tables parameter
// and its name.
var addressClasses = [][3]string{
	{"relay_domains", "relay_recipient_maps", "relay recipient"},
	{"virtual_mailbox_domains", "virtual_mailbox_maps", "virtual mailbox"},
	{"mydestination", "local_recipient_maps", "local recipient"},
}

// notInTables returns a condition that the address variable is in a domain of the class but in none of its tables.
// class is an entry of addressClasses: the domains parameter, the recipient tables parameter and the name. It reports
// the outcome for the tables parameter.
func (c *conversion) notInTables(p *parameters, class [3]string, variable string) migrate.Expression {
	inClass := c.inAddressClass(p, class[0], variable+".domain")
	if inClass.IsNever() || p.value(class[1]) == "" {
		if !inClass.IsNever() && class[0] == "mydestination" && c.routersKnowAccounts(p) {
			c.report(p, class[1], migrate.Stricter, "recipients without an account or alias are rejected at RCPT time (550), whereas Postfix accepts the mail and bounces it")
		}
		c.report(p, class[1], migrate.Converted, migrate.NotNeededPrefix+"this parameter does not reject any recipients")
		return migrate.Never()
	}
	if class[0] == "mydestination" {
		if c.routersKnowAccounts(p) {
			c.report(p, class[1], migrate.Converted, "the routers determine which recipients exist")
			return migrate.Never()
		}
		alwaysValid := migrate.List(migrate.Text("postmaster"), migrate.Text("mailer-daemon")) // smtpd(8) does not look these up
		inClass = migrate.And(inClass, migrate.Not(migrate.Relation(migrate.Member(variable+".local.lowerAscii()"), "in", alwaysValid)))
	}
	known, err := c.inAnyTable(p.value(class[1]), variable)
	if err != nil {
		c.report(p, class[1], migrate.MorePermissive, err.Error()+"; recipients are not checked against this table")
		return migrate.Never()
	}
	c.report(p, class[1], migrate.Converted, "the rule unknown "+class[2])
	return migrate.And(inClass, migrate.Not(migrate.Or(known, c.isMapped(p, variable))))
}

// isMapped returns a condition that the address variable is in a virtual alias or canonical table, which makes it
// valid for smtpd(8).
func (c *conversion) isMapped(p *parameters, variable string) migrate.Expression {
	is := migrate.Never()
	for _, name := range []string{
		"virtual_alias_maps", map[string]string{"rcpt": "recipient", "sender": "sender"}[variable] + "_canonical_maps", "canonical_maps",
	} {
		if found, err := c.inAnyTable(p.value(name), variable); err == nil {
			is = migrate.Or(is, found)
		}
	}
	return is
}

// routedToError returns a condition that Postfix resolves the recipient to the error or retry transport, which
// smtpd(8) rejects at once.
func (c *conversion) routedToError() migrate.Expression {
	is, _ := c.inAnyTable(c.main.value("relocated_maps"), "rcpt") // convertRouting reports the error
	is = migrate.Or(is, c.tableSelects("error"))
	for _, class := range [][2]string{{"default_transport", ""}, {"relay_transport", "relay_domains"}, {"virtual_transport", "virtual_mailbox_domains"}} {
		transport, _, _ := strings.Cut(c.main.value(class[0]), ":")
		if c.transportKind(transport) != "error" {
			continue
		}
		if class[1] == "" {
			is = migrate.Or(is, migrate.Not(c.inAcceptedDomains(c.main)))
		} else {
			is = migrate.Or(is, c.inAddressClass(c.main, class[1], "rcpt.domain"))
		}
	}
	return is
}

// inAddressClass returns a condition that the domain subject is listed in the named parameter, but not in that
// of an address class that takes precedence.
func (c *sourceReader) inAddressClass(p *parameters, name, subject string) migrate.Expression {
	is := c.domainInParameter(p, name, subject)
	order := []string{"mydestination", "virtual_alias_domains", "virtual_mailbox_domains", "relay_domains"}
	for _, earlier := range order[:slices.Index(order, name)] {
		if c.mayOverlap(p.value(name), p.value(earlier)) {
			is = migrate.And(is, migrate.Not(c.domainInParameter(p, earlier, subject)))
		}
	}
	return is
}

// mayOverlap reports whether a domain in the list inner might also match the list outer, directly or as a
// subdomain.
func (c *sourceReader) mayOverlap(outer, inner string) bool {
	var texts [2][]string
	for i, names := range []string{outer, inner} {
		all, _ := c.parseLists(strings.TrimSpace(names)) // a list with an error matches nothing
		for _, l := range all {
			if len(l.tables)+len(l.files) > 0 {
				return true
			}
			texts[i] = append(texts[i], l.texts...)
		}
	}
	return slices.ContainsFunc(texts[1], func(in string) bool {
		return slices.ContainsFunc(texts[0], func(out string) bool {
			return strings.HasSuffix("."+strings.ToLower(in), "."+strings.ToLower(strings.TrimPrefix(out, ".")))
		})
	})
}

// inAnyTable returns a condition that the address variable is in one of the tables listed in value.
func (c *sourceReader) inAnyTable(value, variable string) (migrate.Expression, error) {
	is := migrate.Never()
	for _, spec := range splitList(value) {
		if c.isMissingDefaultAliases(spec) {
			continue
		}
		t, err := c.convertTable(spec)
		if err != nil {
			return is, err
		}
		is = migrate.Or(is, isFound(t(c.addressKey(variable), emptyString())))
	}
	return is, nil
}
