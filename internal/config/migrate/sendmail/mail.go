package sendmail

import (
	"strings"

	"quorumta/internal/config/migrate"
)

// accessLookup returns a lookup for the entries of the access database that have the given tag, such as
// "From:".
func (c *conversion) accessLookup(path, name, tag string) migrate.Expression {
	return c.result.Lookup(name, migrate.Row{}.With("file", path).With("tag", tag).With("subdomains", true))
}

// addRule appends a uniquely named rule to policy.rcpt.
func (c *conversion) addRule(name string, when migrate.Expression, keys ...migrate.Key) {
	names := migrate.Names{}
	for _, row := range c.result.Rcpt {
		names[row.Get("name").(string)] = 1
	}
	c.result.Rcpt = append(c.result.Rcpt, append(migrate.Row{}.With("name", names.New(name)).Condition(when), keys...))
}

// ruleAction returns the "do" and "reply" keys of a rule.
func ruleAction(verdict, reply string) []migrate.Key {
	return migrate.Row{}.With("do", verdict).With("reply", reply)
}

// convertPolicy generates the client, sender and recipient checks in policy.rcpt.
func (c *conversion) convertPolicy() {
	ours := migrate.Or(c.local, c.relayed)
	client := migrate.Member("[client.ip, client.name]")
	sure := migrate.Never() // senders exempt from the DNS check of their domain
	if spec, on := c.useFeature("access_db", "converted to tagged lookups and rules in policy.rcpt"); on {
		path := tablePath(spec, "access")
		senders, recipients, clients := c.accessLookup(path, "senders", "From:"), c.accessLookup(path, "recipients", "To:"), c.accessLookup(path, "clients", "Connect:")
		said := senders.Call("find", migrate.Member("sender"))
		sure = migrate.Relation(said, "==", migrate.Text("OK"))
		c.addRule("sender", migrate.Always(), migrate.Key{Name: "verdict", Value: said.Text}, migrate.Key{Name: "final", Value: "false"})
		to := recipients.Call("find", migrate.Member("rcpt"))
		relay := migrate.Relation(to, "==", migrate.Text("RELAY"))
		c.addRule("recipient", migrate.Not(relay), migrate.Key{Name: "verdict", Value: to.Text}, migrate.Key{Name: "final", Value: "false"})
		c.addRule("client", migrate.Always(), migrate.Key{Name: "verdict", Value: clients.Call("find", client).Text})
		ours = migrate.Or(ours, relay)
	}
	for _, name := range []string{"blacklist_recipients", "blocklist_recipients"} {
		c.useFeature(name, "recipients are looked up in the access table")
	}
	c.addRule("machine", migrate.Relation(migrate.Member("client.ip"), "in", c.result.Net("machine", []string{"127.0.0.0/8", "::1"})), ruleAction("accept", "")...)
	files := c.useAll("RELAY_DOMAIN_FILE", "the listed clients may relay, and mail for the listed domains is accepted from any client")
	if len(files) == 0 && migrate.FileMayExist("/etc/mail/relay-domains") {
		files = []string{"/etc/mail/relay-domains"}
	}
	for _, file := range files {
		table := c.result.Lookup("relay_domains", migrate.Row{}.With("file", file).With("subdomains", true))
		c.addRule("relayed clients", migrate.Or(migrate.Relation(migrate.Member("client.ip"), "in", table), migrate.Relation(migrate.Member("client.name"), "in", table)), ruleAction("accept", "")...)
		ours = migrate.Or(ours, migrate.Relation(migrate.Member("rcpt.domain"), "in", table))
	}
	c.addRule("relay", migrate.Not(ours), ruleAction("reject", "550 5.7.1 Relaying denied")...)
	if _, any := c.useFeature("accept_unresolvable_domains", "sender domains are not checked in DNS"); !any {
		c.addRule("sender's domain", migrate.And(migrate.Not(sure), migrate.Not(migrate.Function("dns.takes_mail", migrate.Member("sender.domain")))), ruleAction("reject", "553 5.1.8 ${sender.domain} does not exist")...)
	}
	for i := range c.macros {
		if s := &c.macros[i]; s.name == "FEATURE" && (s.arg(0) == "dnsbl" || s.arg(0) == "enhdnsbl") && s.arg(1) != "" {
			listed := migrate.Function("dnsbl", migrate.Text(s.arg(1)), migrate.Member("client.ip"))
			c.addRule(s.arg(1), migrate.Relation(listed, "!=", migrate.Text("")), ruleAction("reject", "550 5.7.1 ${client.ip} is listed at "+s.arg(1))...)
			c.note(i, migrate.Taken, "the rule "+s.arg(1))
		}
	}
	c.addRule("unknown", migrate.Always(), migrate.Key{Name: "verdict", Value: "rcpt.refusal"})
	c.addRule("rest", migrate.Always(), ruleAction("accept", "")...)
}

// convertRewrites converts the genericstable and masquerading to rewrites.
func (c *conversion) convertRewrites() {
	here := migrate.Member(strings.ReplaceAll("("+c.local.Text+")", "rcpt.domain", "address.domain"))
	places := []string{"from", "sender", "reply_to"}
	if _, on := c.useFeature("masquerade_envelope", "rewrites[].in"); on {
		places = append(places, "envelope_from")
	}
	if spec, on := c.useFeature("genericstable", "rewrites"); on {
		table := c.result.Lookup("genericstable", migrate.Row{}.With("file", tablePath(spec, "genericstable")))
		names := c.useAll("GENERICS_DOMAIN", "rewrites[].if")
		is := here
		if len(names) > 0 {
			is = migrate.Or(is, migrate.Relation(migrate.Member("address.domain"), "in", c.result.List("generics", names)))
		}
		to := table.Call("get", migrate.Member("[address.address, address.local]"))
		c.result.Rewrites = append(c.result.Rewrites, migrate.Row{}.With("name", "genericstable").Condition(is).With("to", to.Text).With("in", []string{"from", "sender", "reply_to", "envelope_from"}))
	}
	as := c.useAll("MASQUERADE_AS", "rewrites")
	if len(as) == 0 || as[0] == "" {
		return
	}
	is := here
	for _, domain := range c.useAll("MASQUERADE_DOMAIN", "rewrites[].if") {
		is = migrate.Or(is, migrate.Relation(migrate.Member("address.domain"), "==", migrate.Text(domain)))
	}
	if exposed := c.useAll("EXPOSED_USER", "rewrites[].if"); len(exposed) > 0 {
		is = migrate.And(is, migrate.Not(migrate.Relation(migrate.Member("address.local"), "in", c.result.List("exposed", exposed))))
	}
	to := migrate.Join(migrate.Member("address.local"), migrate.Text("@"+as[0]))
	c.result.Rewrites = append(c.result.Rewrites, migrate.Row{}.With("name", "masquerade").Condition(is).With("to", to.Text).With("in", places))
}

// addRouter appends a router.
func (c *conversion) addRouter(name string, when migrate.Expression, keys ...migrate.Key) {
	c.result.Routers = append(c.result.Routers, append(migrate.Row{}.With("name", name).Condition(when), keys...))
}

// convertHost converts a Sendmail next hop such as "relay:[mail.example]" to the syntax of routers[].hosts.
// port is empty or of the form ":587".
func convertHost(text, port string) string {
	if kind, rest, ok := strings.Cut(text, ":"); ok && !strings.Contains(kind, ".") {
		text = rest
	}
	if bare, ok := strings.CutPrefix(text, "["); ok {
		return strings.Replace(bare, "]", "", 1) + port
	}
	return text + port + "/mx"
}

// convertRouting generates the routers for virtual users, the mailertable, aliases, local mail and all other
// mail.
func (c *conversion) convertRouting() {
	if i := c.findMacro("FEATURE", "nullclient"); i >= 0 {
		c.addRouter("hub", migrate.Always(), migrate.Key{Name: "hosts", Value: []string{convertHost(c.macros[i].arg(1), "")}})
		c.note(i, migrate.Taken, "all mail is sent through the router \"hub\"")
		return
	}
	if spec, on := c.useFeature("virtusertable", "converted to a redirect router"); on {
		table := c.result.Lookup("virtusertable", migrate.Row{}.With("file", tablePath(spec, "virtusertable")))
		r := migrate.Row{}.With("lookups", []string{strings.TrimPrefix(table.Text, "lookups.")}).With("key", "").With("qualify_domain", c.host)
		virtual := c.local
		if names := c.useAll("VIRTUSER_DOMAIN", "routers[].if"); len(names) > 0 {
			virtual = migrate.Or(virtual, migrate.Relation(migrate.Member("rcpt.domain"), "in", c.result.List("virtual", names)))
		}
		c.addRouter("virtual", virtual, migrate.Key{Name: "redirect", Value: r})
	}
	if spec, on := c.useFeature("mailertable", "converted to a router that looks up its hosts in this table"); on {
		table := c.result.Lookup("mailertable", migrate.Row{}.With("file", tablePath(spec, "mailertable")).With("find", []string{"domain", ".parents", "*"}))
		c.addRouter("mailertable", migrate.Always(), migrate.Key{Name: "hosts", Value: []string{"${" + table.Call("find", migrate.Member("rcpt.domain")).Text + "}"}})
	}
	aliases := c.useDefine("ALIAS_FILE", "converted to a redirect router")
	if aliases == "" {
		aliases = "/etc/mail/aliases"
		if !migrate.FileMayExist(aliases) {
			aliases = "/etc/aliases"
		}
	}
	if migrate.FileMayExist(aliases) {
		c.addRouter("aliases", c.local, migrate.Key{Name: "redirect", Value: migrate.Row{}.With("files", []string{aliases}).With("key", "rcpt.local").With("qualify_domain", c.host)})
	}
	hub, luser := c.useDefine("MAIL_HUB", "the router hub"), c.useDefine("LUSER_RELAY", "the router hub")
	switch {
	case hub != "" || luser != "":
		if hub == "" {
			hub = luser
		}
		c.addRouter("hub", c.local, migrate.Key{Name: "hosts", Value: []string{convertHost(hub, "")}})
	default:
		c.result.Note(migrate.Line{File: c.Path, Line: 1, What: "MAILER(`local')", Fate: migrate.Stricter, Why: "local delivery is not converted, so local recipients without an alias are rejected; to deliver to them, add a router before no_mailbox"})
		c.addRouter("no_mailbox", c.local, migrate.Key{Name: "redirect", Value: migrate.Row{}.With("data", migrate.Text(":fail: 550 5.1.1 User unknown").Text)})
	}
	if smart := c.useDefine("SMART_HOST", "the router smarthost"); smart != "" {
		c.addRouter("smarthost", migrate.Always(), migrate.Key{Name: "hosts", Value: []string{convertHost(smart, c.smarthostPort())}})
		c.convertAuthInfo()
		return
	}
	c.addRouter("internet", migrate.Always(), migrate.Key{Name: "mx", Value: migrate.Row{}})
}

// smarthostPort returns ":PORT" if RELAY_MAILER_ARGS sets a port other than 25, and "" otherwise.
func (c *conversion) smarthostPort() string {
	words := strings.Fields(c.useDefine("RELAY_MAILER_ARGS", "sets the port of the router \"smarthost\""))
	if len(words) == 3 && words[0] == "TCP" && words[2] != "25" {
		return ":" + words[2]
	}
	return ""
}

// convertAuthInfo adds an SMTP transport that authenticates with the AuthInfo entries of the authinfo table or
// the access database, if either is enabled.
func (c *conversion) convertAuthInfo() {
	path := ""
	if spec, on := c.useFeature("authinfo", "transports[].smtp.auth"); on {
		path = tablePath(spec, "authinfo")
	} else if i := c.findMacro("FEATURE", "access_db"); i >= 0 {
		path = tablePath(c.macros[i].arg(1), "access")
	}
	if path == "" {
		return
	}
	said := c.result.Lookup("authinfo", migrate.Row{}.With("file", path).With("tag", "AuthInfo:").With("subdomains", true)).Call("find", migrate.Member("site.hosts"))
	part := func(letter string) string {
		return said.Call("replaceMatches", migrate.Text(`^.*"`+letter+`:([^"]*)".*$`), migrate.Text("$1")).Template()
	}
	c.result.Transports = append(c.result.Transports, migrate.Row{}.With("name", "smtp").
		With("smtp", migrate.Row{}.With("auth", migrate.Row{}.With("user", part("U")).With("password", part("P")).With("over", "tls").With("per_host", true))))
}
