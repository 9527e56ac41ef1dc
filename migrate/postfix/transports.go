package postfix

import (
	"cmp"
	"os/user"
	"regexp"
	"slices"
	"strings"

	"quorumta/migrate"
)

// builtInTransports maps the standard transports of master.cf to their kind.
var builtInTransports = map[string]string{
	"smtp": "smtp", "relay": "smtp", "lmtp": "lmtp", "error": "error", "retry": "error", "discard": "discard", "local": "local", "virtual": "virtual",
}

// transportKind returns the command of the named transport, such as smtp, lmtp, pipe, error or discard, or ""
// if the transport is unknown.
func (c *sourceReader) transportKind(name string) string {
	for _, s := range c.services {
		if s.kind == "unix" && s.name == name {
			return s.text
		}
	}
	return builtInTransports[name]
}

// convertTransports converts the custom transports in master.cf that are, or might be, referred to.
func (c *routeConverter) convertTransports() {
	for _, s := range c.services {
		if s.kind != "unix" || builtInTransports[s.name] != "" || !c.mayUseTransport(s.name) {
			continue
		}
		report := func(outcome migrate.Outcome, reason string) {
			c.result.AddEntry(migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " " + s.text, Outcome: outcome, Reason: reason})
		}
		switch s.text {
		case "smtp":
			c.addSMTPTransport(s.name, s.options)
			report(migrate.Converted, "the transport "+s.name)
		case "lmtp":
			c.addTransport(migrate.Mapping{}.With("name", s.name).With("lmtp", migrate.Mapping{}))
			report(migrate.Converted, "the transport "+s.name)
		case "pipe":
			if row, ok := c.convertPipe(s); !c.usesTransport(s.name) && !(ok && isInstalled(row)) {
				report(migrate.Omitted, "the service's user or command does not exist on this machine; if transport_maps refers to the service, that mail is deferred")
			} else if ok && !userExists(row) {
				report(migrate.Stricter, "the service's user does not exist on this machine; its mail is deferred until you create the user and import again")
			} else if ok {
				c.addTransport(row)
				report(migrate.Converted, "the transport "+s.name)
			} else {
				report(migrate.Stricter, "the pipe command cannot be converted; its mail is deferred until you define the transport "+s.name)
			}
		}
	}
}

// mayUseTransport reports whether the configuration refers to the named transport, or a database could.
func (c *sourceReader) mayUseTransport(name string) bool {
	return c.usesTransport(name) || c.usesDatabase("transport_maps") || c.usesDatabase("sender_dependent_default_transport_maps")
}

// usesDatabase reports whether a parameter includes an SQL or LDAP table, which could return anything.
func (c *sourceReader) usesDatabase(name string) bool {
	return slices.ContainsFunc(splitList(c.main.value(name)), func(spec string) bool {
		kind, _, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
		return drivers[kind] != "" || kind == "ldap"
	})
}

// isInstalled reports whether the user and the program of a pipe transport exist on this machine.
func isInstalled(transport migrate.Mapping) bool {
	return migrate.FileMayExist(transport.Get("pipe").(migrate.Mapping).Get("command").([]string)[0]) && userExists(transport)
}

// userExists reports whether the user of a pipe transport exists on this machine.
func userExists(transport migrate.Mapping) bool {
	name, _, _ := strings.Cut(transport.Get("pipe").(migrate.Mapping).Get("user").(string), ":")
	_, err := user.Lookup(name)
	return err == nil
}

// usesTransport reports whether any parameter, or any table that selects transports, refers to the named
// transport.
func (c *sourceReader) usesTransport(name string) bool {
	for _, p := range c.allParameters() {
		for parameter := range p.settings {
			if c.parameterUsesTransport(p, parameter, name) {
				return true
			}
		}
	}
	return false
}

// parameterUsesTransport reports whether one parameter, or a table that it lists, refers to transport.
func (c *sourceReader) parameterUsesTransport(p *parameters, parameter, transport string) bool {
	named := regexp.MustCompile(`(^|[\s,={:])` + regexp.QuoteMeta(transport) + `(:|[\s,}]|$)`)
	if strings.HasSuffix(parameter, "_transport") || parameter == "content_filter" {
		return named.MatchString(p.value(parameter))
	}
	if !strings.HasSuffix(parameter, "transport_maps") && !strings.HasSuffix(parameter, "_restrictions") &&
		!slices.Contains(splitList(p.value("smtpd_restriction_classes")), parameter) {
		return false
	}
	return named.MatchString(p.value(parameter)) || slices.ContainsFunc(splitList(p.value(parameter)), func(spec string) bool {
		return slices.ContainsFunc(c.tableResults(spec), named.MatchString)
	})
}

// allParameters returns the parameters of main.cf and of every service.
func (c *sourceReader) allParameters() []*parameters {
	all := []*parameters{c.main}
	for _, s := range c.services {
		all = append(all, s.options)
	}
	return all
}

// pipeMacro matches a macro in the arguments of pipe(8).
var pipeMacro = regexp.MustCompile(`\$\{?(\w+)\}?`)

// pipeMacros maps pipe(8) macros to policy variables.
var pipeMacros = map[string]string{
	"recipient": "rcpt", "original_recipient": "rcpt", "sender": "sender", "user": "rcpt.local", "mailbox": "rcpt.local", "domain": "rcpt.domain",
	"nexthop": "rcpt.domain", "client_address": "client.ip", "client_helo": "client.helo", "sasl_username": "client.login", "size": "message.size",
}

// convertPipeMacro returns the expression for a macro in a transport's command, or "" if it has no equivalent. For
// ${nexthop}, it may set c.needsHop, so that the routers store the next hop as address data.
func (c *routeConverter) convertPipeMacro(transport, name string) string {
	delimiters := regexp.QuoteMeta(c.main.value("recipient_delimiter"))
	// The result is the local part without the match of pattern, in which D stands for the recipient delimiters.
	localPartWithout := func(pattern string) string {
		return migrate.Member("rcpt.local").Call("replaceMatches",
			migrate.Text(strings.ReplaceAll(pattern, "D", strings.ReplaceAll(delimiters, "-", `\-`))), emptyString()).Text
	}
	switch {
	case name == "user" && delimiters != "":
		return localPartWithout("[D].*")
	case name == "extension" && delimiters != "":
		return localPartWithout("^[^D]*[D]?")
	case name == "extension":
		return `""`
	case name == "nexthop" && c.hasNextHop(transport):
		c.needsHop = true
		return `(rcpt.data == "" ? rcpt.domain : rcpt.data)`
	}
	return pipeMacros[name]
}

// hasNextHop reports whether a parameter or table specifies, or could specify, a next hop for transport.
func (c *routeConverter) hasNextHop(transport string) bool {
	var texts []string
	for name := range c.main.settings {
		if strings.HasSuffix(name, "_transport") {
			texts = append(texts, c.main.value(name))
		}
	}
	for _, spec := range splitList(c.main.value("transport_maps")) {
		texts = append(texts, c.tableResults(spec)...)
	}
	return c.usesDatabase("transport_maps") ||
		slices.ContainsFunc(texts, func(text string) bool { return strings.HasPrefix(text, transport+":") && text != transport+":" })
}

// unneededFlags removes the flags of pipe(8) that are converted, or whose effect every pipe transport has.
var unneededFlags = strings.NewReplacer("F", "", "u", "", "h", "", "D", "", "R", "", "X", "")

// convertPipe converts a pipe(8) service to a transport. It returns false if the user or command is missing,
// or a macro is unsupported.
func (c *routeConverter) convertPipe(s service) (migrate.Mapping, bool) {
	p := migrate.Mapping{}
	var command []string
	lowercase := false // the u flag lowercases the recipient
	for _, word := range s.words {
		name, value, ok := strings.Cut(word, "=")
		switch {
		case command != nil || (ok && name == "argv"):
			if command == nil {
				command = []string{}
				word = value
			}
			known := true
			word = pipeMacro.ReplaceAllStringFunc(word, func(found string) string {
				variable := c.convertPipeMacro(s.name, pipeMacro.FindStringSubmatch(found)[1])
				known = known && variable != ""
				if variable == "rcpt" {
					variable = "rcpt.address"
				}
				if lowercase && strings.HasPrefix(variable, "rcpt.") {
					variable += ".lowerAscii()"
				}
				return "${" + variable + "}"
			})
			if !known {
				return nil, false
			}
			command = append(command, word)
		case name == "user":
			p = p.With("user", value)
		case name == "flags":
			p = p.With("from_line", strings.Contains(value, "F"))
			lowercase = strings.Contains(value, "u")
			if other := strings.Trim(unneededFlags.Replace(value), " "); other != "" && c.usesTransport(s.name) {
				c.result.AddEntry(migrate.ReportEntry{
					File: s.file, Line: s.line, Option: s.name + " " + word, Outcome: migrate.Changed, Reason: "the flags " + other + " are not converted",
				})
			}
		case ok && c.usesTransport(s.name):
			c.result.AddEntry(migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " " + word, Outcome: migrate.Changed, Reason: "not converted"})
		}
	}
	if len(command) == 0 || p.Get("user") == nil {
		return nil, false
	}
	if !strings.HasPrefix(command[0], "/") { // pipe(8) searches /usr/bin
		command[0] = "/usr/bin/" + command[0]
	}
	if program := migrate.SetIDProgram(command[:1]); program != "" && c.usesTransport(s.name) {
		c.result.AddEntry(migrate.ReportEntry{
			File: s.file, Line: s.line, Option: s.name + " argv", Outcome: migrate.Stricter, Reason: program + migrate.LosesPrivilegesReason,
		})
	}
	return migrate.Mapping{}.With("name", s.name).With("pipe", append(migrate.Mapping{{Name: "command", Value: command}}, p...)), true
}

// tableSelects returns a condition that transport_maps gives the recipient a standard transport of the given
// kind. It is never true if the tables are known to have no such entry.
func (c *sourceReader) tableSelects(kind string) migrate.Expression {
	value := c.main.value("transport_maps")
	t, err := c.convertTables(value)
	pattern := regexp.MustCompile("^" + cmp.Or(map[string]string{"error": "(error|retry)"}[kind], kind) + "(:|$)")
	if err != nil || (!c.usesDatabase("transport_maps") && !slices.ContainsFunc(splitList(value), func(spec string) bool {
		return slices.ContainsFunc(c.allResults(spec), pattern.MatchString)
	})) {
		return migrate.Never()
	}
	return t(c.transportKey(), emptyString()).Call("matches", migrate.Text(pattern.String()))
}

// allResults is like tableResults, but also covers inline and static tables.
func (c *sourceReader) allResults(spec string) []string {
	if t, err := c.convertTable(spec); err == nil && (strings.Contains(spec, ":{") || strings.HasPrefix(spec, "static:")) && !strings.Contains(spec, "map:") {
		return slices.DeleteFunc(t(exactKey("rcpt.address"), emptyString()).PossibleLiterals(), func(text string) bool { return text == "" })
	}
	return c.tableResults(spec)
}

// scanTransportTables adds the LMTP transports that the named parameter's tables refer to, and reports the
// results that the routers cannot follow.
func (c *routeConverter) scanTransportTables(name string) {
	for _, spec := range splitList(c.main.value(name)) {
		for _, text := range c.allResults(spec) {
			transport, next, _ := strings.Cut(text, ":")
			kind := c.transportKind(transport)
			line := c.resultLine(name, spec, text)
			if kind == "lmtp" {
				lmtp := migrate.Mapping{}
				if socket, isUnix := strings.CutPrefix(next, "unix:"); isUnix {
					lmtp = lmtp.With("socket", c.socketPath(transport, socket)).With("verify", c.usesVerification)
				}
				c.addTransport(migrate.Mapping{}.With("name", transport).With("lmtp", lmtp))
			}
			switch {
			case text == ":" || (text == "DUNNO" && name != "transport_maps"): // the entry does not change the route
			case transport == "":
				line.Outcome = migrate.Rerouted
				line.Reason = "an entry without a transport uses smtp, not the transport of the recipient's address class"
			case name == "transport_maps" && (transport == "local" || transport == "virtual"): // the routers handle local delivery
			case (builtInTransports[transport] == "" && !c.hasTransport(transport)) || kind == "local" || kind == "virtual":
				line.Outcome = migrate.Stricter
				line.Reason = "the transport " + transport + " is not available; mail that matches such an entry is deferred until you define it in transports or change the entry"
			case kind == "smtp" && !c.isValidNextHop(next):
				line.Outcome = migrate.Stricter
				line.Reason = next + " is not a valid next hop; mail that matches this entry is deferred until you correct it"
			}
			if line.Reason != "" {
				c.result.AddEntry(line)
			}
		}
	}
}

// isValidNextHop reports whether a router can use the hosts in a table's result. A result that refers to the groups
// of a pattern is not known yet.
func (c *routeConverter) isValidNextHop(hosts string) bool {
	return !strings.ContainsAny(hosts, "%@/<>*") && (c.CheckNextHop == nil || strings.Contains(hosts, "$") || c.CheckNextHop("smtp:"+hosts) == nil)
}

// resultLine returns a report line for the first entry with the given result in a table of the named parameter.
func (c *routeConverter) resultLine(name, spec, result string) migrate.ReportEntry {
	_, path, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
	for _, l := range c.readTable(c.resolveQueuePath(path)) {
		if strings.HasSuffix(l.text, result) {
			return migrate.ReportEntry{File: c.resolveQueuePath(path), Line: l.line, Option: l.text}
		}
	}
	return c.restrictionLine(c.main, name, result)
}
