package postfix

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
)

// headerCheck is one entry of a header_checks table.
type headerCheck struct {
	pattern
	// guards are further patterns that the header must satisfy: those of enclosing "if" lines, and the negated
	// patterns of earlier entries that end the search.
	guards []pattern
	// names lists the header names, if the pattern matches on names only.
	names  []string
	action string
	at     migrate.Line
}

var (
	// headerNamePattern matches a pattern that selects headers by name only.
	headerNamePattern = regexp.MustCompile(`^(?:\(\?i\))?\^(?:\\s\*)?(?:([\w-]+)|\(([\w|-]+)\)):?(?:\.\*)?$`)
	// receivedPattern matches a pattern that selects the Received header.
	receivedPattern = regexp.MustCompile(`^(?:\(\?i\))?\^(?:\\s\*)?\(?Received`)
)

// loadHeaderChecks returns the entries of the tables in a parameter such as header_checks. The entries are
// copied into rules, because a lookup cannot express them.
func (c *conversion) loadHeaderChecks(p *parameters, name string) []headerCheck {
	s, _ := p.find(name)
	var list []headerCheck
	for _, spec := range words(p.value(name)) {
		kind, path, _ := strings.Cut(spec, ":")
		inner, _, inline := cutBraces(strings.TrimSpace(path))
		switch {
		case kind != "regexp" && kind != "pcre":
			c.note(p, name, migrate.MorePermissive, spec+" is not a regexp or pcre table"+migrate.OmittedAndAccepted)
		case inline:
			var rows []logicalLine
			for _, row := range words(inner) {
				rows = append(rows, logicalLine{row, s.line})
			}
			list = append(list, c.parseHeaderChecks(s.file, rows)...)
		case !migrate.FileMayExist(c.resolve(path)):
			c.note(p, name, migrate.MorePermissive, path+" does not exist"+migrate.OmittedAndAccepted)
		default:
			list = append(list, c.parseHeaderChecks(c.resolve(path), c.readTable(c.resolve(path)))...)
		}
	}
	c.note(p, name, migrate.Converted, "the table entries are copied into rules, so later changes to the table have no effect")
	return list
}

// maxPassEntries limits the DUNNO and OK entries whose patterns are copied into the rules for later entries.
const maxPassEntries = 20

// parseHeaderChecks parses the entries of one table and reports those that cannot be converted.
func (c *conversion) parseHeaderChecks(file string, rows []logicalLine) (list []headerCheck) {
	var enclosing, passes []pattern
	for _, row := range rows {
		at := migrate.Line{File: file, Line: row.line, Option: row.text, Outcome: migrate.MorePermissive}
		if condition, ok := strings.CutPrefix(row.text, "if "); ok {
			p, err := parsePattern(condition + " DUNNO")
			if err != nil {
				p = pattern{}
			}
			enclosing = append(enclosing, p)
			continue
		}
		if row.text == "endif" {
			enclosing = enclosing[:max(len(enclosing)-1, 0)]
			continue
		}
		p, err := parsePattern(row.text)
		if err != nil || slices.Contains(enclosing, pattern{}) || len(passes) > maxPassEntries {
			at.Reason = "this entry, or one that it depends on, has a pattern that cannot be converted" + migrate.OmittedAndAccepted
			c.result.Note(at)
			continue
		}
		one := headerCheck{at: at, guards: slices.Concat(enclosing, passes)}
		one.action, p.text = splitEntry(p.text)
		one.action, one.pattern = strings.ToUpper(one.action), p
		if m := headerNamePattern.FindStringSubmatch(p.expr); m != nil && !p.not && len(one.guards) == 0 {
			one.names = strings.Split(m[1]+m[2], "|")
		}
		if one.action == "DUNNO" || one.action == "OK" {
			passes = append(passes, pattern{expr: p.expr, not: !p.not})
		}
		list = append(list, one)
	}
	return list
}

// matches returns a condition that the header field matches the entry's pattern and all its guards.
func (h headerCheck) matches(field migrate.Expression) migrate.Expression {
	is := migrate.Always()
	for _, p := range append([]pattern{h.pattern}, h.guards...) {
		one := field.Call("matches", migrate.Text(p.expr))
		if p.not {
			one = migrate.Not(one)
		}
		is = migrate.And(is, one)
	}
	return is
}

// cleanupParameters returns the parameters of the cleanup service that processes a listener's mail.
func (c *conversion) cleanupParameters(listener *parameters) *parameters {
	return c.serviceParameters(listener.value("cleanup_service_name"))
}

// hidesClients reports whether a header check replaces the Received header of a listener's mail.
func (c *conversion) hidesClients(listener *parameters) bool {
	return slices.ContainsFunc(append(c.loadHeaderChecks(c.cleanupParameters(listener), "header_checks"), c.loadHeaderChecks(c.main, "smtp_header_checks")...), func(row headerCheck) bool {
		return row.action == "REPLACE" && receivedPattern.MatchString(row.expr)
	})
}

// removedHeaders returns the names of the headers that smtp_header_checks removes from outbound mail.
func (c *conversion) removedHeaders() []string {
	var names []string
	for _, row := range c.loadHeaderChecks(c.main, "smtp_header_checks") {
		if row.action == "IGNORE" {
			names = append(names, row.names...)
		}
	}
	return names
}

// convertContentChecks converts header checks and message_drop_headers to rules in policy.content, and reports
// on the data restrictions.
func (c *conversion) convertContentChecks() {
	names := migrate.Names{}
	for _, name := range []string{"header_checks", "mime_header_checks"} {
		for _, g := range c.groupByChecks(name) {
			if name == "mime_header_checks" && g.signature == g.p.value("header_checks") { // the default
				if g.signature != "" {
					c.note(g.p, name, migrate.Partial, "header_checks applies to the main header and to attachment file names, but not to other headers of MIME parts or attached messages")
				}
				c.note(g.p, name, migrate.Converted, "the value is the same as that of header_checks")
				continue
			}
			scopeCond := migrate.Always()
			if len(g.listeners) < len(c.result.Listeners) {
				scopeCond = onListeners(g.listeners)
			}
			for _, row := range c.loadHeaderChecks(g.p, name) {
				c.addContentRule(names.New("header"), scopeCond, row, name == "mime_header_checks")
			}
		}
	}
	if fields := words(c.main.value("message_drop_headers")); len(fields) > 0 {
		c.result.Content = append(c.result.Content, migrate.Mapping{}.With("name", "dropped headers").With("headers_remove", fields))
		c.noteConverted("message_drop_headers", "these headers are removed from all mail")
	}
	for _, row := range c.loadHeaderChecks(c.main, "smtp_header_checks") {
		switch row.at.Outcome = migrate.Converted; {
		case row.action == "IGNORE" && row.names != nil:
			row.at.Reason = "the header is removed from mail sent by SMTP"
		case row.action == "REPLACE" && receivedPattern.MatchString(row.expr):
			row.at.Reason = hiddenClients
		default:
			row.at.Outcome, row.at.Reason = migrate.Omitted, "this action cannot be converted; the header is sent unchanged"
		}
		c.result.Note(row.at)
	}
	for _, p := range c.allParameters() {
		for _, name := range []string{"smtpd_data_restrictions", "smtpd_end_of_data_restrictions"} {
			for _, word := range words(p.value(name)) {
				if word = strings.ToLower(word); word != "reject_unauth_pipelining" && !strings.HasPrefix(word, "permit") && !strings.Contains(word, ":") {
					c.note(p, name, migrate.MorePermissive, word+" cannot be converted"+migrate.OmittedAndAccepted)
				}
			}
			c.note(p, name, migrate.Converted, "clients that send commands out of turn are always rejected")
		}
		if hasOverride(p, "no_address_mappings") {
			c.note(p, "receive_override_options", migrate.Partial, "aliases and rewrites apply to mail from all listeners, but aliases are not expanded for mail that is sent to a content filter")
		}
		c.note(p, "receive_override_options", migrate.Converted, "the listed checks and milters are disabled for this listener")
	}
}

// groupByChecks groups the listeners by their value of a parameter such as header_checks.
func (c *conversion) groupByChecks(name string) (all []*listenerGroup) {
	for _, s := range c.services {
		listener, p := s.options.set["#listener"].text, c.cleanupParameters(s.options)
		if s.text == "pickup" && c.Programs != "" {
			listener = migrate.Programs
		}
		if listener == "" {
			continue
		}
		if hasOverride(s.options, "no_header_body_checks") {
			c.note(p, name, migrate.Converted, "the table does not apply to listeners with no_header_body_checks")
			continue
		}
		i := slices.IndexFunc(all, func(g *listenerGroup) bool { return g.signature == p.value(name) })
		if i < 0 {
			i, all = len(all), append(all, &listenerGroup{p: p, signature: p.value(name)})
		}
		all[i].listeners = append(all[i].listeners, strings.Fields(listener)...)
	}
	return all
}

// hiddenClients is the report's explanation for an entry that replaces the Received header.
const hiddenClients = "converted to submission.hide_client, which omits the submitting client from the Received header"

// addContentRule converts a header check to a rule in policy.content. A pattern that mentions "name" is also
// tested against the file names of attachments.
func (c *conversion) addContentRule(name string, scopeCond migrate.Expression, row headerCheck, mime bool) {
	is := migrate.Member("fields").Call("exists", migrate.Member("f"), row.matches(migrate.Member("f")))
	line := row.at
	line.Outcome, line.Reason = migrate.Converted, "policy.content"
	if strings.Contains(strings.ToLower(row.expr), "name") && !row.not {
		field := migrate.Join(migrate.Text(`Content-Disposition: attachment; filename="`), migrate.Member("p.name"), migrate.Text(`"`))
		other := migrate.Join(migrate.Text("Content-Type: "), migrate.Member("p.type"), migrate.Text(`; name="`), migrate.Member("p.name"), migrate.Text(`"`))
		attached := migrate.And(migrate.And(nonEmpty("p.name"), nonEmpty("p.type")), migrate.Or(row.matches(field), row.matches(other)))
		is = migrate.Or(is, migrate.Member("parts").Call("exists", migrate.Member("p"), attached))
	} else if mime && (row.action == "IGNORE" || row.action == "REPLACE") {
		line.Outcome, line.Reason = migrate.Omitted, "the headers of MIME parts are not changed"
		c.result.Note(line)
		return
	} else if mime {
		line.Outcome, line.Reason = migrate.MorePermissive, "only MIME header checks that match attachment file names can be converted"+migrate.OmittedAndAccepted
		c.result.Note(line)
		return
	}
	rule := migrate.Mapping{}.With("name", name).From(row.at)
	switch {
	case row.action == "IGNORE" && row.names != nil:
		rule = rule.Condition(scopeCond).With("headers_remove", row.names)
	case row.action == "IGNORE" && !row.not && len(row.guards) == 0 && !receivedPattern.MatchString(row.expr):
		rule = rule.Condition(scopeCond).With("headers_remove", []string{"/" + row.expr + "/"})
	case row.action == "REPLACE" && receivedPattern.MatchString(row.expr):
		rule, line.Reason = nil, hiddenClients
	case row.action == "REJECT" || row.action == "DISCARD" || row.action == "HOLD":
		rule = rule.Condition(migrate.And(scopeCond, is)).With("do", strings.ToLower(row.action))
		if row.action == "REJECT" && row.text != "" {
			rule = rule.With("reply", "550 5.7.1 "+groupReference.ReplaceAllString(row.text, ""))
		}
	case row.action == "PREPEND" && !groupReference.MatchString(row.text):
		rule = rule.Condition(migrate.And(scopeCond, is)).With("headers_add", []string{migrate.Text(row.text).Text})
	case (row.action == "REDIRECT" || row.action == "BCC") && !groupReference.MatchString(row.text):
		rule = rule.Condition(migrate.And(scopeCond, is)).With(map[string]string{"REDIRECT": "redirect", "BCC": "copy"}[row.action], row.text)
	case row.action == "REDIRECT" || row.action == "BCC" || row.action == "FILTER":
		rule, line.Outcome, line.Reason = nil, migrate.Rerouted, "this action cannot be converted; mail with a matching header is routed normally"
	case row.action == "DUNNO" || row.action == "OK":
		rule, line.Reason = nil, "later entries do not apply to a header that matches this one"
	default:
		rule, line.Outcome, line.Reason = nil, migrate.Omitted, "this action cannot be converted; mail with a matching header passes unchanged"
	}
	if rule != nil {
		c.result.Content = append(c.result.Content, rule)
	}
	c.result.Note(line)
}
