package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// cleanupParameters returns the parameters of the cleanup service that processes a listener's mail.
func (c *conversion) cleanupParameters(listener *parameters) *parameters {
	return c.serviceParameters(listener.value("cleanup_service_name"))
}

// convertContentChecks converts header checks and message_drop_headers to rules in policy.content and to
// header_edits, and reports on the data restrictions.
func (c *conversion) convertContentChecks() {
	c.convertHeaderChecks()
	c.result.RemoveHeaders(splitList(c.main.value("message_drop_headers"))...)
	c.reportConverted("message_drop_headers", "these headers are removed from all mail")
	if rows := c.loadHeaderChecks(c.main, "smtp_header_checks"); len(rows) > 0 {
		rows = exceptMIME(rows)
		c.addHeaderEdits(rows, migrate.Mapping{}.With("transports", c.transportsSharing("smtp_header_checks")))
		c.reportRewrittenPrepends(rows)
		for _, row := range slices.DeleteFunc(rows, headerCheck.editsHeader) {
			c.reportCheck(row, migrate.Converted, migrate.NotNeededPrefix+"in this table, the action does not change the mail")
		}
	}
	for _, p := range c.allParameters() {
		for _, name := range []string{"smtpd_data_restrictions", "smtpd_end_of_data_restrictions"} {
			for _, word := range splitList(p.value(name)) {
				word = strings.ToLower(word)
				if word != "reject_unauth_pipelining" && !strings.HasPrefix(word, "permit") &&
					!strings.HasPrefix(word, "inet:") && !strings.HasPrefix(word, "unix:") {
					c.report(p, name, migrate.MorePermissive, word+" cannot be converted"+migrate.OmittedAndAcceptedSuffix)
				}
			}
			c.report(p, name, migrate.Converted, "clients that send commands out of turn are always rejected")
		}
		if outcome := migrate.Rerouted; hasOverride(p, "no_address_mappings") {
			if c.usesContentFilter { // the mail is mapped once either way
				outcome = migrate.Partial
			}
			c.report(p, "receive_override_options", outcome, "aliases and rewrites apply to mail from all listeners, but aliases are not expanded for mail that is sent to a content filter")
		}
		c.report(p, "receive_override_options", migrate.Converted, "the listed checks and milters are disabled for this listener")
	}
}

// convertHeaderChecks converts header_checks and mime_header_checks. Entries that change headers become header_edits,
// and the others become rules in policy.content, for each group of listeners with the same tables.
func (c *conversion) convertHeaderChecks() {
	names := migrate.NameAllocator{}
	for _, name := range []string{"header_checks", "mime_header_checks"} {
		for _, g := range c.groupByChecks(name) {
			isMIME := name == "mime_header_checks"
			if isMIME && g.signature == g.p.value("header_checks") { // the default
				c.report(g.p, name, migrate.Converted, "the value is the same as that of header_checks")
				continue
			}
			scopeCond := migrate.Always()
			if len(g.listeners) < len(c.result.Listeners) {
				scopeCond = onListeners(g.listeners)
			}
			rows := c.loadHeaderChecks(g.p, name)
			if !isMIME {
				if g.p.value("mime_header_checks") != g.signature {
					rows = exceptMIME(rows)
				}
				c.addHeaderEdits(rows, migrate.Mapping{}.WithCondition(migrate.And(migrate.Not(migrate.Member("message.report")), scopeCond)))
				c.reportLateEdits(rows)
				c.reportCompletedHeaders(rows)
				c.reportNestedChecks(g.p, rows)
			}
			fields := migrate.Member("fields")
			if !isMIME && g.p.value("nested_header_checks") == g.signature {
				fields = migrate.Member("(fields + message.attached_fields)")
			}
			// Postfix goes on to the next header after HOLD, whereas the first rule that decides is the last.
			for _, inPass := range []func(headerCheck) bool{
				headerCheck.endsMessage,
				func(h headerCheck) bool { return !h.endsMessage() && h.action != "HOLD" },
				func(h headerCheck) bool { return h.action == "HOLD" },
			} {
				for i, row := range rows {
					if inPass(row) && !row.editsHeader() {
						c.addContentRule(names.Reserve("header"), scopeCond, fields, row, rows[:i], isMIME)
					} else if inPass(row) && isMIME {
						c.reportCheck(row, migrate.Changed, "the headers of MIME parts are not changed")
					}
				}
			}
		}
	}
}

// reportNestedChecks reports how the entries of header_checks apply to attached messages.
func (c *conversion) reportNestedChecks(p *parameters, rows []headerCheck) {
	const name = "nested_header_checks"
	switch {
	case p.value(name) == "":
		c.report(p, name, migrate.Converted, "the headers of attached messages are not checked")
	case p.value(name) != p.value("header_checks"): // reportUnconverted lists it
	case slices.ContainsFunc(rows, headerCheck.editsHeader):
		c.report(p, name, migrate.Partial, "header_checks tests the headers of attached messages, but leaves them unchanged")
	default:
		c.report(p, name, migrate.Converted, "the rules also test message.attached_fields")
	}
}

// groupByChecks groups the listeners by their value of a parameter such as header_checks.
func (c *conversion) groupByChecks(name string) (all []*listenerGroup) {
	for _, s := range c.services {
		listener := s.options.settings["#listener"].text
		p := c.cleanupParameters(s.options)
		if s.text == "pickup" && c.SendmailSocket != "" {
			listener = migrate.LocalListener
		}
		if listener == "" {
			continue
		}
		if hasOverride(s.options, "no_header_body_checks") {
			c.report(p, name, migrate.Converted, "the table does not apply to listeners with no_header_body_checks")
			continue
		}
		i := slices.IndexFunc(all, func(g *listenerGroup) bool { return g.signature == p.value(name) })
		if i < 0 {
			i = len(all)
			all = append(all, &listenerGroup{p: p, signature: p.value(name)})
		}
		all[i].listeners = append(all[i].listeners, strings.Fields(listener)...)
	}
	return all
}

// maxShields limits the earlier entries whose patterns are copied into the rule for an entry.
const maxShields = 20

// addContentRule converts a header check to a rule in policy.content that tests fields. It does not apply to a header
// that one of the earlier entries matches. A pattern that mentions "name" is also tested against the file names of
// attachments.
func (c *conversion) addContentRule(name string, scopeCond, fields migrate.Expression, row headerCheck, earlier []headerCheck, mime bool) {
	// An earlier entry matters only if it can match the same header, has another action, and does not end the message.
	earlier = slices.DeleteFunc(slices.Clone(earlier), func(e headerCheck) bool { return e.endsMessage() || e.action == row.action || !e.mayMatch(row.header) })
	matches := fields.Call("exists", migrate.Member("f"), row.matches(migrate.Member("f"), earlier))
	outcome := migrate.Converted
	reason := "policy.content"
	switch {
	case row.action == "DUNNO" || row.action == "OK":
		c.reportCheck(row, migrate.Converted, "later entries do not apply to a header that matches this one")
		return
	case row.action == "WARN" || row.action == "INFO":
		c.reportCheck(row, migrate.Omitted, "a matching header is not logged; the mail is not affected")
		return
	case len(earlier) > maxShields:
		c.reportCheck(row, migrate.MorePermissive, "too many earlier entries take precedence over this one"+migrate.OmittedAndAcceptedSuffix)
		return
	case row.testsFileNames():
		disposition := migrate.Concat(migrate.Text(`Content-Disposition: attachment; filename="`), migrate.Member("p.name"), migrate.Text(`"`))
		contentType := migrate.Concat(migrate.Text("Content-Type: "), migrate.Member("p.type"),
			migrate.Text(`; name="`), migrate.Member("p.name"), migrate.Text(`"`))
		attached := migrate.And(migrate.And(nonEmpty("p.name"), nonEmpty("p.type")),
			migrate.Or(row.matches(disposition, earlier), row.matches(contentType, earlier)))
		matches = migrate.Or(matches, migrate.Member("parts").Call("exists", migrate.Member("p"), attached))
	case mime:
		c.reportCheck(row, migrate.MorePermissive, "only MIME header checks that match attachment file names can be converted"+migrate.OmittedAndAcceptedSuffix)
		return
	case strings.HasPrefix(row.header, "content-") && !row.skipsMIME():
		outcome = migrate.MorePermissive
		reason = "the rule tests only the main header, not the headers of MIME parts"
	}
	rule := migrate.Mapping{}.With("name", name).WithSource(row.source).WithCondition(migrate.And(scopeCond, matches))
	switch {
	case row.endsMessage() || row.action == "HOLD":
		action := strings.ToLower(row.action)
		reply := ""
		if row.action == "REJECT" && row.text != "" {
			reply = rejectionReply(groupReference.ReplaceAllString(row.text, ""))
			action = actionForReply(reply)
		}
		rule = rule.With("do", action).With("reply", reply)
	case (row.action == "REDIRECT" || row.action == "BCC") && !groupReference.MatchString(row.text):
		rule = rule.With(map[string]string{"REDIRECT": "redirect", "BCC": "copy"}[row.action], row.text)
		if others := c.overriddenByRedirect(); row.action == "REDIRECT" && others != "" {
			outcome = migrate.Rerouted
			reason = "Postfix sends such mail only to this address, but here " + others +
				" can still add or change recipients; exclude the address in the conditions of those routers"
		}
	default:
		c.reportCheck(row, migrate.Rerouted, "this action cannot be converted; mail with a matching header is routed normally")
		return
	}
	c.result.Content = append(c.result.Content, rule)
	c.reportCheck(row, outcome, reason)
}

// overriddenByRedirect lists the parameters in use whose effect a REDIRECT action cancels in Postfix.
func (c *conversion) overriddenByRedirect() string {
	names := []string{"always_bcc", "sender_bcc_maps", "recipient_bcc_maps", "virtual_alias_maps", "content_filter"}
	return strings.Join(slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(c.allParameters(), func(p *parameters) bool { return p.value(name) != "" })
	}), ", ")
}

// enhancedCode matches a text that starts with a negative enhanced status code.
var enhancedCode = lazyregexp.New(`^[45]\.\d+\.\d+(\s|$)`)

// rejectionReply returns the reply for the text of a REJECT action, whose status code can make it temporary.
func rejectionReply(text string) string {
	switch {
	case !enhancedCode.MatchString(text):
		return "550 5.7.1 " + text
	case text[0] == '4':
		return "451 " + text
	}
	return "550 " + text
}
