package sendmail

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
	"quorumta/migrate"
)

// Search orders of Sendmail's access database.
var (
	byAddress      = []string{"address", "plain", "local@", "domain", "parents"}
	byOtherAddress = []string{"address", "plain", "domain", "parents"} // for recipients that are not local
	byDomain       = []string{"domain", "parents"}
)

// findAccess returns the result of searching the entries of the access database that have the given tag.
func (c *conversion) findAccess(name, tag string, order []string, key string) migrate.Expression {
	if c.access.path == "" {
		return migrate.Text("")
	}
	return c.result.AddLookup(name, migrate.Mapping{}.With("file", c.access.path).With("tag", tag).With("find", order)).Call("find", migrate.Member(key))
}

// isKeyword returns a condition that the result of a lookup is one of the keywords.
func isKeyword(result migrate.Expression, keywords ...string) migrate.Expression {
	if _, none := result.Constant(); none {
		return migrate.Never()
	}
	return result.Call("matches", migrate.Text("(?i)^("+strings.Join(keywords, "|")+")$"))
}

// addRule appends a uniquely named rule to policy.rcpt, unless it never applies.
func (c *conversion) addRule(name string, cond migrate.Expression, keys migrate.Mapping) {
	names := migrate.NameAllocator{}
	for _, row := range c.result.Rcpt {
		names[row.Get("name").(string)] = 1
	}
	if !cond.IsNever() {
		c.result.Rcpt = append(c.result.Rcpt, append(migrate.Mapping{}.With("name", names.Reserve(name)).WithCondition(cond), keys...))
	}
}

// addRejectRule appends a rule that rejects mail.
func (c *conversion) addRejectRule(name string, cond migrate.Expression, reply string) {
	c.addRule(name, cond, migrate.Mapping{}.With("do", "reject").With("reply", reply))
}

// applyAccess appends a rule that applies the result of an access lookup. OK and RELAY never end the checks.
func (c *conversion) applyAccess(name string, cond, result migrate.Expression) {
	if _, none := result.Constant(); none {
		return
	}
	if slices.ContainsFunc(c.access.entries, func(e entry) bool { return quotedReply.MatchString(e.value) }) {
		result = result.Call("replaceMatches", migrate.Text(`^"(.*)"$`), migrate.Text("$1"))
	}
	c.addRule(name, cond, migrate.Mapping{}.With("verdict", result.Text).With("final", "false"))
}

// convertPolicy generates policy.rcpt from Sendmail's check_relay, check_mail and check_rcpt. Unlike in Postfix,
// clients that may relay are subject to all of them.
func (c *conversion) convertPolicy() {
	c.access = c.openTable("access_db", "access", migrate.MorePermissive, "converted to tagged lookups and rules in policy.rcpt")
	anonymous := migrate.Relation(migrate.Member("client.login"), "==", migrate.Text(""))
	for _, l := range c.listeners {
		if strings.Contains(l.flags, "a") {
			c.addRejectRule("login on "+l.name, migrate.And(migrate.Relation(migrate.Member("client.listener"), "==", migrate.Text(l.name)), anonymous),
				"530 5.7.0 Authentication required")
			outcome := migrate.Partial // clients on this machine need no login on the other ports
			if l.isPublic() {
				outcome = migrate.Stricter
			}
			c.reportDefault("AUTH on port "+l.port, outcome, "the listener requires a login, but Cyrus SASL is not converted; it accepts no mail until you set logins and listeners[].logins")
		}
	}
	untrusted := migrate.Always()
	for _, call := range c.callsOf("TRUST_AUTH_MECH") {
		untrusted = anonymous
		c.report(call, migrate.Stricter, "authenticated clients may relay, but Cyrus SASL is not converted; nobody can log in until you set logins and listeners[].logins")
	}
	delayed := c.lastCall("FEATURE", "delay_checks")
	mode := ""
	if delayed == nil {
		c.addClientRules(migrate.Always())
		c.addSenderRules(migrate.Always())
		c.addRecipientRules(untrusted)
	} else {
		c.report(delayed, migrate.Converted, "the rules check the recipient, then the sender, then the client")
		c.addRecipientRules(untrusted)
		mode = strings.ToLower(cmp.Or(delayed.Arg(1), " ")[:1])
		checked := untrusted
		if mode == "f" {
			checked = migrate.And(checked,
				migrate.Not(isKeyword(c.findRecipient("spam", "Spam:", []string{"address", "plain", "domain", "parents", "local@"}), "FRIEND")))
		} else if mode == "h" {
			checked = migrate.And(checked, isKeyword(c.findRecipient("spam", "Spam:", []string{"address", "plain", "domain", "parents", "local@"}), "HATER"))
		}
		c.addClientRules(migrate.And(checked, migrate.Not(c.addSenderRules(checked))))
	}
	c.checkAccessEntries(mode == "f" || mode == "h")
}

// convertHeaderChecks adds the content rules for confMAX_HEADERS_LENGTH and confNO_RCPT_ACTION.
func (c *conversion) convertHeaderChecks() {
	value, call := c.definition("confMAX_HEADERS_LENGTH")
	if n, err := strconv.Atoi(value); err == nil && n > 0 {
		tooLong := migrate.Relation(migrate.Member("fields").Call("join", migrate.Text("")).Call("size"), ">", migrate.Member(strconv.Itoa(n)))
		c.result.Content = append(c.result.Content,
			migrate.Mapping{}.With("name", "header size").WithCondition(tooLong).With("do", "reject").With("reply", "552 5.6.0 The header is too large"))
		c.report(call, migrate.Converted, "the rule header size")
	}
	if action, call := c.definition("confNO_RCPT_ACTION"); strings.EqualFold(action, "add-to-undisclosed") {
		missing := migrate.Always()
		for _, name := range []string{"to", "cc", "bcc", "apparently-to"} {
			missing = migrate.And(missing, migrate.Relation(migrate.Member(`header["`+name+`"]`), "==", migrate.Text("")))
		}
		field := migrate.Text("To: undisclosed-recipients:;").Text
		c.result.Content = append(c.result.Content,
			migrate.Mapping{}.With("name", "undisclosed recipients").WithCondition(missing).With("headers_add", []string{field}))
		c.report(call, migrate.Converted, "the rule undisclosed recipients")
	}
}

// findRecipient searches the access database for the recipient. order applies to local recipients.
func (c *conversion) findRecipient(name, tag string, order []string) migrate.Expression {
	return migrate.Conditional(c.inClass(c.local, "rcpt.domain"),
		c.findAccess("local_"+name, tag, order, "rcpt"), c.findAccess(name, tag, byOtherAddress, "rcpt"))
}

// addClientRules appends the rules of check_relay: the access database, then the DNS blocklists.
func (c *conversion) addClientRules(cond migrate.Expression) {
	result := c.findAccess("clients", "Connect:", byDomain, "[client.name, client.ip]")
	c.applyAccess("client", cond, result)
	// The arguments after the feature's name are the zone, the reply text, whether a failed lookup defers the mail,
	// and for enhdnsbl the DNS replies that count as listed.
	for _, call := range c.callsOf("FEATURE", "dnsbl", "enhdnsbl") {
		zone := strings.TrimSuffix(call.Arg(1), ".")
		onError := "skip"
		if !hostName.MatchString(zone) {
			continue
		}
		listed := migrate.Relation(migrate.Function("dnsbl", migrate.Text(zone), migrate.Member("client.ip")), "!=", migrate.Text(""))
		if call.Arg(0) == "enhdnsbl" && call.Arg(4) != "" {
			listed = migrate.Never()
			for _, reply := range call.Args[4:] {
				reply = strings.TrimSuffix(strings.TrimSpace(reply), ".")
				if hostName.MatchString(reply) {
					listed = migrate.Or(listed,
						migrate.Relation(migrate.Function("dnsbl", migrate.Text(zone+"="+reply), migrate.Member("client.ip")), "!=", migrate.Text("")))
				} else {
					c.report(call, migrate.MorePermissive, "the pattern "+reply+" is not converted"+migrate.OmittedAndAcceptedSuffix)
				}
			}
		}
		if call.Arg(3) != "" {
			onError = ""
		}
		action := migrate.Mapping{}.With("do", "reject").With("reply", "550 5.7.1 ${client.ip} is listed at "+zone)
		switch message := strings.Trim(call.Arg(2), `" `); {
		case message == "discard":
			action = migrate.Mapping{}.With("do", "discard")
		case message == "quarantine":
			action = migrate.Mapping{}.With("do", "hold").With("final", "false")
		case strings.HasPrefix(message, "4"):
			action = migrate.Mapping{}.With("do", "defer").With("reply", "451 4.7.1 ${client.ip} is listed at "+zone)
		case message != "":
			c.report(call, migrate.Partial, "the rule "+zone+" uses a standard reply text")
		}
		c.addRule(zone, migrate.And(migrate.And(cond, migrate.Not(isKeyword(result, "OK", "RELAY"))), listed), action.With("on_error", onError))
		c.report(call, migrate.Converted, "the rule "+zone)
	}
}

// addSenderRules appends the rules of check_mail, and returns a condition that the access database permits the
// sender.
func (c *conversion) addSenderRules(cond migrate.Expression) (permitted migrate.Expression) {
	notNull := migrate.Relation(migrate.Member("sender.address"), "!=", migrate.Text(""))
	domain := migrate.Member("sender.domain")
	localhost := migrate.Relation(domain, "==", migrate.Text("localhost"))
	c.addRejectRule("localhost", migrate.And(cond, migrate.And(localhost, migrate.Not(c.isLocalClient()))),
		"553 5.5.4 The sender address needs a real domain name")
	result := c.findAccess("senders", "From:", byAddress, "sender")
	c.applyAccess("sender", migrate.And(cond, notNull), result)
	permitted = migrate.And(notNull, isKeyword(result, "OK", "RELAY"))
	if !c.claimFeature("accept_unresolvable_domains", "sender domains are not checked in DNS") {
		known := migrate.Or(migrate.Relation(domain, "in", migrate.List(migrate.Text(c.host), migrate.Text("localhost"))),
			migrate.Or(permitted, migrate.Function("dns.takes_mail", domain)))
		c.addRejectRule("sender's domain", migrate.And(cond, migrate.Not(known)), "553 5.1.8 ${sender.domain} does not exist")
	}
	return permitted
}

// isLocalClient returns a condition that the client is this machine or has a local domain as its name.
func (c *conversion) isLocalClient() migrate.Expression {
	return migrate.Or(migrate.Relation(migrate.Member("client.ip"), "in", c.localMachineNet()), c.inClass(c.local, "client.name"))
}

// addRecipientRules appends the rules of check_rcpt. untrusted matches the clients that have not logged in.
func (c *conversion) addRecipientRules(untrusted migrate.Expression) {
	if c.claimFeature("blocklist_recipients", "recipients are looked up in the access table") {
		c.applyAccess("recipient", migrate.Always(), c.findRecipient("recipients", "To:", byAddress))
	}
	relay := c.readClass("RELAY_DOMAIN", "relay")
	file, call := c.definition("confCR_FILE")
	if !strings.HasSuffix(c.Path, ".cf") {
		c.addClassFile(&relay, call, cmp.Or(file, c.settingsFile("relay-domains")))
	}
	relay.words = append(relay.words, c.virtual.words...)
	relay.files = append(relay.files, c.virtual.files...)
	if _, domain, ok := strings.Cut(c.host, "."); ok && c.claimFeature("relay_entire_domain", "the host's domain is a relay domain") {
		relay.words = append(relay.words, domain)
	}
	allowed := migrate.Or(migrate.Or(c.inClass(c.local, "rcpt.domain"), c.inClassOrBelow(relay, "rcpt.domain")),
		isKeyword(c.findAccess("destinations", "To:", byDomain, "rcpt.domain"), "RELAY"))
	for _, e := range []migrate.Expression{
		c.inClassOrBelow(relay, "client.ip"), isKeyword(c.findAccess("clients", "Connect:", byDomain, "client.ip"), "RELAY"), c.isLocalClient(),
		migrate.IsApplication(), c.inClassOrBelow(relay, "client.name"), isKeyword(c.findAccess("clients", "Connect:", byDomain, "client.name"), "RELAY"),
	} {
		allowed = migrate.Or(allowed, e)
	}
	c.addRejectRule("relay", migrate.And(untrusted, migrate.Not(allowed)), mail.RelayingDenied().String())
}

var (
	// accessKey matches the keys that lookups treat as Sendmail does, and captures the tag.
	accessKey = lazyregexp.New(`(?i)^(?:(Connect|From|To|Spam):)?(?:[\w.@+=-]+|IPv6:(?:::1|[0-9a-f]+(?::[0-9a-f]+){7}))$`)
	// accessValue matches the values that a verdict treats as Sendmail does.
	accessValue = lazyregexp.New(`(?i)^(OK|RELAY|DISCARD|REJECT|(ERROR:\s*(\d\.\d+\.\d+:)?\s*)?"?[45]\d\d .*)$`)
	// quotedReply matches a reply in double quotes.
	quotedReply = lazyregexp.New(`^"[45]`)
	// tlsKey matches the keys that set the TLS policy of outbound mail.
	tlsKey = lazyregexp.New(`(?i)^(TLS_(Srv|Rcpt)|Try_TLS):`)
	// throttleKey matches the keys for greet_pause, ratecontrol and conncontrol, which are reported themselves.
	throttleKey = lazyregexp.New(`(?i)^(GreetPause|ClientRate|ClientConn):`)
)

// checkAccessEntries reports the entries of the access database that the rules do not apply as Sendmail does.
func (c *conversion) checkAccessEntries(usesSpam bool) {
	for _, e := range c.access.entries {
		m := accessKey.FindStringSubmatch(e.key)
		switch {
		case strings.HasPrefix(strings.ToLower(e.key), "authinfo:"): // see convertAuthInfo
		case throttleKey.MatchString(e.key):
			c.reportTableEntry(e, migrate.Omitted, "not converted; see rates and the delay of policy.connect rules")
		case tlsKey.MatchString(e.key):
			c.reportTableEntry(e, migrate.Changed, "not converted, so this mail may be sent in plaintext or to an unverified host; add a router with a tls setting for it")
		case m == nil:
			c.reportTableEntry(e, migrate.MorePermissive, "this tag or form of key is not converted, so the entry has no effect")
		case strings.EqualFold(m[1], "Spam") && (!usesSpam || strings.EqualFold(e.value, "FRIEND") || strings.EqualFold(e.value, "HATER")): // converted, or unused by Sendmail too
		case !accessValue.MatchString(e.value):
			c.reportTableEntry(e, migrate.MorePermissive, "this value is not converted, so mail that the entry matches may be deferred or accepted; use OK, RELAY, REJECT, DISCARD or a reply such as 550 text")
		}
	}
}
