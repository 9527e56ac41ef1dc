package sendmail

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// addRouter appends a router, unless it never applies.
func (c *conversion) addRouter(name string, cond migrate.Expression, keys migrate.Mapping) {
	if !cond.IsNever() {
		c.result.Routers = append(c.result.Routers, append(migrate.Mapping{}.With("name", name).WithCondition(cond), keys...))
	}
}

// redirectTo returns the keys of a router that redirects to the alias item data.
func redirectTo(data migrate.Expression) migrate.Mapping {
	return migrate.Mapping{}.With("redirect", migrate.Mapping{}.With("data", data.Text))
}

// withDetail returns the router keys with those that make it ignore a +detail.
func withDetail(keys migrate.Mapping) migrate.Mapping {
	return keys.With("suffix", []string{"+*"}).With("suffix_optional", true)
}

var (
	// virtualKey and virtualValue match the entries of the virtusertable that are converted.
	virtualKey   = lazyregexp.New(`^([\w.=-]+(\+[\w.=-]+)?)?@[\w.-]+$`)
	virtualValue = lazyregexp.New(`^([\w.+=-]+(@[\w.-]+)?|%1@[\w.-]+|(?i:error):.*)$`)
	// mailerKey and mailerValue match the entries of the mailertable that are converted.
	mailerKey   = lazyregexp.New(`^[\w.-]+$`)
	mailerValue = lazyregexp.New(`^((e?smtp|relay):(\[[\w.-]+\]|[\w.-]+)|error:.+)$`)
)

// convertRouting generates the routers in the order of Sendmail's rule set 0, and the final policy rules.
func (c *conversion) convertRouting() {
	local := c.inClass(c.local, "rcpt.domain")
	verified := local // Sendmail does not verify other recipients
	if c.claimFeature("redirect", "the router moved") {
		moved := migrate.Member("rcpt.domain").Call("endsWith", migrate.Text(".redirect"))
		reply := migrate.Member("rcpt.address").Call("replaceMatches", migrate.Text(`(?i)\.redirect$`), migrate.Text(""))
		c.addRouter("moved", moved, redirectTo(migrate.Concat(migrate.Text(":fail: 551 5.1.1 The user has moved to "), reply)))
	}
	qualify := c.host
	if t := c.openTable("virtusertable", "virtusertable", migrate.Rerouted, "the router virtual"); t.path != "" {
		c.checkEntries(t.entries, virtualKey, virtualValue, migrate.Rerouted)
		cond := migrate.Or(local, c.inClass(c.virtual, "rcpt.domain"))
		verified = cond
		// Sendmail does not look up a bare user name in this table, so it must not be qualified with a domain that is.
		if slices.ContainsFunc(t.entries, func(e entry) bool { return strings.HasSuffix(strings.ToLower(e.key), "@"+c.host) }) {
			qualify = "localhost"
		}
		name := strings.TrimPrefix(c.result.AddFileLookup(t.path).Text, "lookups.")
		c.addRouter("virtual", cond, migrate.Mapping{}.With("redirect", migrate.Mapping{}.With("lookups", []string{name}).With("qualify_domain", qualify)))
		ours := migrate.Or(c.inClass(c.local, "sender.domain"), c.inClass(c.virtual, "sender.domain"))
		c.rejectErrorSenders("virtusertable", t, ours, []string{"address", "plain", "@domain"}, "sender")
	}
	c.convertAliases(local, qualify)
	hubs := c.convertLocalDelivery(local, qualify)
	t := c.openTable("mailertable", "mailertable", migrate.Rerouted, "the router mailertable")
	if t.path != "" {
		c.checkEntries(t.entries, mailerKey, mailerValue, migrate.Rerouted)
		for _, e := range t.entries {
			_, bracketed, _ := strings.Cut(e.value, "[")
			c.tableHosts = append(c.tableHosts, migrate.HostNamesIn(bracketed)...)
		}
		order := []string{"domain", ".parents", "*"}
		next := c.result.AddFileLookup(t.path, migrate.Key{Name: "find", Value: order}).Call("find", migrate.Member("rcpt.domain"))
		remote := migrate.And(migrate.Relation(migrate.Member("sender.domain"), "!=", migrate.Text("")), migrate.Not(c.inClass(c.local, "sender.domain")))
		c.rejectErrorSenders("mailertable", t, remote, order, "sender.domain")
		c.addRouter("mailertable", migrate.Always(), migrate.Mapping{}.With("hosts", []string{next.Template()}))
		verified = migrate.Or(verified, next.Call("startsWith", migrate.Text("error:")))
	}
	if smart, call := c.definition("SMART_HOST"); smart != "" {
		c.addRouter("smarthost", migrate.Always(), c.convertHosts(call, "smarthost"))
	} else {
		c.addRouter("internet", migrate.Always(), migrate.Mapping{{Name: "mx", Value: migrate.Mapping{}}})
	}
	c.result.Routers = append(c.result.Routers, hubs...) // reached only through redirect_router
	c.reportMailerPorts(t.entries)
	c.addRule("unknown", verified, migrate.Mapping{}.With("verdict", "rcpt.refusal"))
	c.addRule("rest", migrate.Always(), migrate.Mapping{}.With("do", "accept"))
	c.reportGeneral("canonification", "domains in addresses are not replaced by their canonical DNS names, nor localhost by the host name, and routing characters (%, ! and a quoted @) in local parts are not interpreted")
	c.reportGeneral("user@[ADDRESS]", "Sendmail sends mail for an address literal with its esmtp mailer, also to a smarthost; here it is routed like mail for any other remote domain")
}

// Patterns for the table values that name the error mailer, and for those among them that are temporary.
const (
	errorValue     = `(?i)^error:`
	temporaryValue = `(?i)^error:\s*"?(4|tempfail)`
)

// rejectErrorSenders puts rules before all others for the senders that the named table gives to the error mailer, if
// it has such entries. Sendmail parses a sender like a recipient, so it rejects mail from these addresses too.
func (c *conversion) rejectErrorSenders(name string, t table, cond migrate.Expression, order []string, key string) {
	existingRules := len(c.result.Rcpt)
	for _, kind := range []struct{ pattern, do, reply string }{
		{temporaryValue, "defer", "451 4.1.8 Mail from ${sender.address} is not accepted now"},
		{errorValue, "reject", "550 5.1.8 Mail from ${sender.address} is not accepted"},
	} {
		if value := regexp.MustCompile(kind.pattern); slices.ContainsFunc(t.entries, func(e entry) bool { return value.MatchString(e.value) }) {
			found := c.result.AddFileLookup(t.path, migrate.Key{Name: "find", Value: order}).Call("find", migrate.Member(key))
			c.addRule("sender in "+name, migrate.And(cond, found.Call("matches", migrate.Text(kind.pattern))),
				migrate.Mapping{}.With("do", kind.do).With("reply", kind.reply))
		}
	}
	// Move the new rules to the front.
	c.result.Rcpt = slices.Concat(c.result.Rcpt[existingRules:], c.result.Rcpt[:existingRules])
}

var (
	// nextHop matches the value of SMART_HOST or MAIL_HUB, and captures the mailer and the hosts.
	nextHop = lazyregexp.New(`^(?:(e?smtp|smtp8|relay):\s*)?((?:\[[\w.-]+\]|\w[\w-]*\.[\w.-]+|[\w-]+$)(?::(?:\[[\w.-]+\]|\w[\w-]*\.[\w.-]+))*)$`)
	// mailerArguments matches the arguments of an SMTP mailer, and captures the port.
	mailerArguments = lazyregexp.New(`^(?:TCP|IPC) \$h(?: (\d+))?$`)
)

// convertHosts returns the keys of the named router for the next hop that call defines. If that cannot be
// converted, the router defers its mail.
func (c *conversion) convertHosts(call *macroCall, router string) migrate.Mapping {
	m := nextHop.FindStringSubmatch(c.expandHost(call.Arg(1)))
	if m == nil {
		c.report(call, migrate.Stricter, "this form of next hop is not converted; its mail is deferred (451) until you set hosts in the router "+router)
		return redirectTo(migrate.Text(":defer: 451 4.3.5 " + router + " has not been migrated yet"))
	}
	port := ""
	arguments, argumentsCall := c.definition(strings.ToUpper(cmp.Or(m[1], "relay")) + "_MAILER_ARGS")
	if a := mailerArguments.FindStringSubmatch(arguments); a != nil {
		port = strings.TrimSuffix(":"+a[1], ":")
		c.report(argumentsCall, migrate.Converted, "sets the port of the router "+router)
	}
	var hosts []string
	for host := range strings.SplitSeq(m[2], ":") {
		if host[0] == '[' {
			c.smarthosts = append(c.smarthosts, migrate.HostNamesIn(host)...)
			hosts = append(hosts, strings.Trim(host, "[]")+port)
		} else {
			hosts = append(hosts, strings.TrimSuffix(host, ".")+port+"/mx")
		}
	}
	c.report(call, migrate.Converted, "the router "+router)
	return migrate.Mapping{}.With("hosts", hosts)
}

// reportMailerPorts reports each SMTP mailer that has its own port and is used by a router that ignores it.
func (c *conversion) reportMailerPorts(mailertable []entry) {
	smarthost, _ := c.definition("SMART_HOST")
	for _, mailer := range []string{"smtp", "esmtp", "smtp8", "relay"} {
		arguments, call := c.definition(strings.ToUpper(mailer) + "_MAILER_ARGS")
		m := mailerArguments.FindStringSubmatch(arguments)
		if m == nil {
			continue
		}
		// m[1] is the port. Without a smarthost, Sendmail uses the mailer esmtp for remote mail.
		switch {
		case m[1] != "" && m[1] != "25" &&
			((smarthost == "" && mailer == "esmtp") || slices.ContainsFunc(mailertable, func(e entry) bool { return strings.HasPrefix(e.value, mailer+":") })):
			c.report(call, migrate.Rerouted, "the routers mailertable and internet use port 25 instead; add the port to their hosts")
		case !c.reported[call]:
			c.report(call, migrate.Converted, migrate.NotNeededPrefix+"no mail uses this mailer with another port")
		}
	}
}

// authInfoValue matches credentials whose fields are all converted or have no effect on PLAIN and LOGIN.
var authInfoValue = lazyregexp.New(`^("[UIPM]:[^"]*"\s*)+$`)

// convertSMTPTransport adds the transport smtp, if it has credentials, a client certificate or its own HELO name.
func (c *conversion) convertSMTPTransport() {
	smtp := migrate.Mapping{}.With("auth", c.convertAuthInfo())
	if name, call := c.definition("confHELO_NAME"); hostName.MatchString(c.expandHost(name)) {
		smtp = smtp.With("helo", migrate.Text(c.expandHost(name)).Text)
		c.report(call, migrate.Converted, "transports[].smtp.helo")
	}
	if cert, call := c.definition("confCLIENT_CERT"); strings.HasPrefix(cert, "/") && !strings.Contains(cert, ",") {
		key, keyCall := c.definition("confCLIENT_KEY")
		smtp = smtp.With("tls", migrate.Mapping{}.With("cert", cert).With("key", cmp.Or(key, cert)))
		c.report(call, migrate.Converted, "transports[].smtp.tls.cert")
		c.report(keyCall, migrate.Converted, "transports[].smtp.tls.key")
	}
	if len(smtp) > 0 {
		c.result.Transports = append(c.result.Transports, migrate.Mapping{}.With("name", "smtp").With("smtp", smtp))
	}
}

// convertAuthInfo returns the auth entry for the AuthInfo entries of the authinfo table or the access database, or
// nil if there are none.
func (c *conversion) convertAuthInfo() migrate.Mapping {
	t := c.access
	order := byDomain
	if c.lastCall("FEATURE", "authinfo") != nil {
		t = c.openTable("authinfo", "authinfo", migrate.Stricter, "transports[].smtp.auth")
		order = []string{"domain"}
	}
	entries := slices.DeleteFunc(slices.Clone(t.entries), func(e entry) bool { return !strings.HasPrefix(strings.ToLower(e.key), "authinfo:") })
	if len(entries) == 0 && (t.path == c.access.path || t.path == "" || migrate.FileMayExist(t.path)) {
		return nil
	}
	c.checkEntries(entries, lazyregexp.New(`^\w+:([\w.-]*[A-Za-z])?$`), authInfoValue, migrate.Stricter)
	logins := c.result.AddLookup("authinfo", migrate.Mapping{}.With("file", t.path).With("tag", "AuthInfo:").With("find", order))
	host := c.resolveNextHops(t.path, entries).NextHopKeys()
	auth := authEntry(logins.Call("find", host))
	if slices.ContainsFunc(entries, func(e entry) bool { return strings.EqualFold(e.key, "AuthInfo:") }) { // the default entry
		fallback := c.result.AddLookup("default_login", migrate.Mapping{}.With("file", t.path)).Call("get", migrate.Text("AuthInfo"))
		auth = authEntry(logins.Call("find", host, fallback)).ForRouterHosts(auth)
	}
	c.reportDefault("AuthInfo", migrate.Stricter, "mail is deferred if a host with credentials does not offer both TLS and AUTH, and M: is ignored; see transports[].smtp.auth")
	return auth
}

// resolveNextHops returns the canonical names of the next hops, and reports each smarthost that none of the AuthInfo
// entries in the file at path covers.
func (c *conversion) resolveNextHops(path string, entries []entry) migrate.CanonicalNames {
	if c.Resolve == nil {
		return nil
	}
	names := c.Resolve(slices.Concat(c.smarthosts, c.tableHosts))
	for _, host := range c.smarthosts {
		covers := func(e entry) bool {
			_, domain, _ := strings.Cut(strings.ToLower(e.key), ":")
			return domain == "" || strings.HasSuffix("."+host, "."+domain) || strings.HasSuffix("."+names[host], "."+domain)
		}
		if len(entries) > 0 && !slices.ContainsFunc(entries, covers) {
			c.result.ReportMissingPassword(path, host, names)
		}
	}
	return names
}

// authEntry returns the auth entry for an expression that yields the value of an AuthInfo entry.
func authEntry(found migrate.Expression) migrate.Mapping {
	// I: is the name that logs in, and defaults to U:.
	user := found.Call("replaceMatches", migrate.Text(`^.*"I:([^"]*)".*$|^.*"U:([^"]*)".*$`), migrate.Text("$1$2"))
	password := found.Call("replaceMatches", migrate.Text(`^.*"P:([^"]*)".*$`), migrate.Text("$1"))
	return migrate.Mapping{}.With("user", user.Template()).With("password", password.Template()).With("over", "tls").With("per_host", true)
}
