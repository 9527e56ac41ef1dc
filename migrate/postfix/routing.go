package postfix

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	"quorumta/migrate"
)

// convertRouting generates the transports and routers. The routers follow Postfix's order of precedence:
// virtual aliases, then transport_maps, then the address class of the domain.
func (c *routeConverter) convertRouting() {
	m := c.main
	c.addSMTPTransport("smtp", c.serviceParameters("smtp"))
	c.convertTransports()
	c.addFilterRouters()
	copyStart := len(c.result.Routers)
	c.addCopyRouter()
	aliasStart := len(c.result.Routers)
	c.addVirtualAliases()
	if to, ok := c.routingLookup("relocated_maps", c.addressKey("rcpt")); ok {
		moved := migrate.Conditional(migrate.Relation(to, "==", emptyString()), emptyString(),
			migrate.Concat(migrate.Text(":fail: 550 5.1.6 User has moved to "), to))
		c.addRouter("relocated", migrate.Always(), redirectSettings(moved))
	}
	c.addUnknownUserRouter("virtual alias", c.inAddressClass(m, "virtual_alias_domains", "rcpt.domain"))
	if to, ok := c.routingLookup("transport_maps", c.transportKey()); ok {
		c.scanTransportTables("transport_maps")
		c.addTableRouters("transport", "transport_maps", "smtp", migrate.Not(migrate.Or(c.tableSelects("local"), c.tableSelects("virtual"))), to)
	}
	localStart := len(c.result.Routers)
	c.addLocalRouters()
	remoteStart := len(c.result.Routers)
	c.addVirtualMailboxes()
	c.addOutboundRouters()
	if c.aliasRouters > 0 && c.aliasesNeedForwarding() {
		c.separateForwarding(localStart, remoteStart)
	}
	for i, r := range c.result.Routers { // Postfix copies only the recipients of the original message
		if aliasStart > copyStart && (r.Get("copy") != nil || r.Get("redirect") != nil) && r.Get("redirect_router") == nil {
			c.result.Routers[i] = r.With("redirect_router", c.result.Routers[aliasStart].Get("name"))
		}
	}
}

// addCopyRouter adds one router for always_bcc and the BCC tables, so that no copy is copied again.
func (c *routeConverter) addCopyRouter() {
	var all []migrate.Expression
	if to := c.main.value("always_bcc"); to != "" {
		if !strings.Contains(to, "@") {
			to += "@" + c.main.value("myorigin")
		}
		all = append(all, migrate.Text(to))
		c.reportConverted("always_bcc", "the router bcc")
	}
	for _, bcc := range [][2]string{{"sender_bcc_maps", "sender"}, {"recipient_bcc_maps", "rcpt"}} {
		if to, ok := c.routingLookup(bcc[0], c.addressKey(bcc[1])); ok {
			all = append(all, c.qualifyResult(bcc[0], to))
		}
	}
	if len(all) > 1 {
		all[0] = joinFound(all)
	}
	if len(all) > 0 {
		c.addRouter("bcc", migrate.Not(migrate.Member("message.report")), migrate.Mapping{}.With("copy", all[0].Text))
	}
}

// routerNames maps a table parameter to the name of the router that uses it.
var routerNames = map[string]string{
	"relocated_maps": "relocated", "virtual_alias_maps": "virtual", "transport_maps": "transport", "virtual_mailbox_maps": "mailboxes",
	"sender_bcc_maps": "bcc", "recipient_bcc_maps": "bcc", "sender_dependent_relayhost_maps": "by_sender",
	"sender_dependent_default_transport_maps": "by_sender",
}

// routingLookup returns an expression that looks up k in the named parameter's tables, and false if they are
// unset or cannot be converted. In the latter case it adds a router that defers all mail, unless OmitUnsupported is
// set.
func (c *routeConverter) routingLookup(name string, k lookupKey) (migrate.Expression, bool) {
	value := c.main.value(name)
	if value == "" {
		return emptyString(), false
	}
	t, err := c.convertTables(value)
	if err == nil {
		c.reportConverted(name, "the router "+cmp.Or(routerNames[name], name))
		return t(k, emptyString()), true
	}
	if c.OmitUnsupported {
		c.report(c.main, name, migrate.Rerouted, err.Error()+"; mail is routed as if this table did not exist")
		return emptyString(), false
	}
	c.report(c.main, name, migrate.Stricter, err.Error()+"; all mail is deferred (451) until you edit the router "+name)
	c.addRouter(name, migrate.Always(), redirectSettings(migrate.Text(":defer: 451 4.3.5 "+name+" has not been migrated yet")))
	return emptyString(), false
}

// addRouter appends a router, making its name unique.
func (c *routeConverter) addRouter(name string, cond migrate.Expression, settings migrate.Mapping) {
	names := migrate.NameAllocator{}
	for _, r := range c.result.Routers {
		names[r.Get("name").(string)] = 1
	}
	c.result.Routers = append(c.result.Routers, append(migrate.Mapping{}.With("name", names.Reserve(name)).WithCondition(cond), settings...))
}

// redirectSettings returns the settings of a redirect router whose targets are the value of data.
func redirectSettings(data migrate.Expression) migrate.Mapping {
	return migrate.Mapping{}.With("redirect", migrate.Mapping{}.With("data", data.Text))
}

// addUnknownUserRouter adds a router that fails all remaining recipients in an address class with "User
// unknown".
func (c *routeConverter) addUnknownUserRouter(table string, class migrate.Expression) {
	if class.IsNever() {
		return
	}
	c.addRouter("unknown_"+strings.ReplaceAll(table, " ", "_"), class, redirectSettings(migrate.Text(":fail: 550 5.1.1 User unknown in "+table+" table")))
}

// withSuffixes makes a router also match addresses with an extension, according to recipient_delimiter. It
// skips the delimiter known, which indexed tables handle themselves.
func (c *routeConverter) withSuffixes(r migrate.Mapping, known string) migrate.Mapping {
	var list []string
	for _, delimiter := range strings.ReplaceAll(c.main.value("recipient_delimiter"), known, "") {
		list = append(list, string(delimiter)+"*")
	}
	if len(list) == 0 {
		return r
	}
	return r.With("suffix", list).With("suffix_optional", true)
}

// isMissingDefaultAliases reports whether spec is the default value of alias_maps and /etc/aliases does not
// exist.
func (c *sourceReader) isMissingDefaultAliases(spec string) bool {
	kind, path, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
	if _, set := c.main.find("alias_maps"); set || kind != "hash" || path != "/etc/aliases" {
		return false
	}
	_, err := os.Stat(path)
	return err != nil
}

// addVirtualAliases adds a redirect router for virtual_alias_maps.
func (c *routeConverter) addVirtualAliases() {
	to, ok := c.routingLookup("virtual_alias_maps", c.addressKey("rcpt"))
	if !ok {
		return
	}
	r := migrate.Mapping{}.With("data", c.propagateExtension("virtual_alias_maps", "virtual", "rcpt", to).Text).With("qualify_domain", c.main.value("myorigin"))
	if c.rewritesRecipients {
		r = r.With("rewrite", "false") // Postfix rewrites a recipient only before it expands virtual aliases
	}
	c.addRouter("virtual", migrate.Always(), c.withSuffixes(migrate.Mapping{}.With("redirect", r), "+"))
}

// propagateExtension returns to, the result of looking up the address variable in the tables of parameter, modified
// to keep the +extension of an address that matched without it. feature is the keyword that enables this. The
// extension is untrusted input, so it is propagated only if it cannot add another item to a list.
func (c *sourceReader) propagateExtension(parameter, feature, variable string, to migrate.Expression) migrate.Expression {
	const name = "propagate_unmatched_extensions"
	lookup, err := c.convertTables(c.main.value(parameter))
	features := splitList(c.main.value(name))
	if err != nil || !strings.Contains(c.main.value("recipient_delimiter"), "+") || !slices.Contains(features, feature) {
		return to
	}
	c.reportConverted(name, "virtual aliases and canonical tables keep the +extension")
	if slices.ContainsFunc(features, func(f string) bool { return f != "virtual" && f != "canonical" }) {
		c.report(c.main, name, migrate.Rerouted, "only virtual aliases and canonical tables keep the +extension")
	}
	local := migrate.Member(variable + ".local")
	k := c.addressKey(variable)
	k.noCatchAll = true
	resultWithoutExtension := lookup(k, emptyString())
	matchedWithoutExtension := migrate.And(local.Call("matches", migrate.Text("^[^+]+[+][A-Za-z0-9_.=+-]+$")),
		migrate.And(migrate.Not(isFound(lookup(exactKey(k.text.Text), emptyString()))), isFound(resultWithoutExtension)))
	extension := local.Call("replaceMatches", migrate.Text("^[^+]+"), emptyString())
	return migrate.Conditional(matchedWithoutExtension,
		resultWithoutExtension.Call("replaceMatches", migrate.Text(`(^|[,\s])([^@,\s]+)`), migrate.Concat(migrate.Text("$1$2"), extension)), to)
}

// addTransport appends a transport, unless one with the same name exists.
func (c *routeConverter) addTransport(t migrate.Mapping) {
	if !c.hasTransport(t.Get("name").(string)) {
		c.result.Transports = append(c.result.Transports, t)
	}
}

func (c *sourceReader) hasTransport(name string) bool {
	return slices.ContainsFunc(c.result.Transports, func(r migrate.Mapping) bool { return r.Get("name") == name })
}

// hasMailboxFallback reports whether a transport parameter or luser_relay can deliver mail for $mydestination
// to recipients without a local account.
func (c *sourceReader) hasMailboxFallback() bool {
	for _, name := range []string{"mailbox_transport", "fallback_transport", "local_transport"} {
		if kind, _, _ := strings.Cut(c.main.value(name), ":"); kind != "" && kind != "local" && kind != "error" {
			return true
		}
	}
	return c.main.value("luser_relay") != ""
}

// isDeliveredLocally returns a condition for the recipients that Postfix gives to its local transport, unless a
// table selects another.
func (c *routeConverter) isDeliveredLocally() migrate.Expression {
	return migrate.Or(c.domainInParameter(c.main, "mydestination", "rcpt.domain"), c.tableSelects("local"))
}

// addLocalRouters adds the routers for $mydestination: aliases and .forward files first, then mailboxes.
func (c *routeConverter) addLocalRouters() {
	m := c.main
	isLocal := c.isDeliveredLocally()
	if isLocal.IsNever() {
		for _, name := range []string{
			"alias_maps", "local_recipient_maps", "luser_relay", "local_transport", "mailbox_transport", "mailbox_command", "home_mailbox",
		} {
			c.reportConverted(name, migrate.NotNeededPrefix+"mydestination is empty")
		}
		return
	}
	if kind, _, _ := strings.Cut(m.value("local_transport"), ":"); kind != "local" && !c.tableSelects("local").IsNever() {
		c.report(m, "transport_maps", migrate.Rerouted, "entries that select the local transport get local_transport instead")
	}
	if text, ok := strings.CutPrefix(m.value("local_transport"), "error:"); ok {
		c.addRouter("local", isLocal, redirectSettings(migrate.Text(":fail: 550 5.1.1 "+text)))
		c.reportConverted("local_transport", "the router local")
		return
	}
	if kind, _, _ := strings.Cut(m.value("local_transport"), ":"); kind == "local" {
		before := len(c.result.Routers)
		c.addAliasRouters(isLocal)
		c.addForwardRouters(isLocal)
		c.aliasRouters = len(c.result.Routers) - before
		c.reportConverted("local_transport", "mail for mydestination is expanded through aliases and then delivered to local mailboxes")
	} else {
		c.routeOrDefer("local", "local_transport", isLocal)
		return
	}
	if m.value("mailbox_transport") != "" {
		c.routeOrDefer("mailboxes", "mailbox_transport", isLocal)
		return
	}
	c.addAccountDelivery(isLocal)
	if m.value("fallback_transport") != "" {
		c.routeOrDefer("others", "fallback_transport", isLocal)
		return
	}
	if to, set := m.find("luser_relay"); set && to.text != "" {
		c.addRouter("others", isLocal, redirectSettings(convertLuserRelay(to.text, m.value("myorigin"))))
		c.reportConverted("luser_relay", "the router others")
		return
	}
	c.addUnknownUserRouter("local recipient", isLocal)
}

// convertLuserRelay converts the value of luser_relay to an expression, substituting $user, $local, $domain
// and $recipient.
func convertLuserRelay(text, origin string) migrate.Expression {
	var parts []migrate.Expression
	for text != "" {
		at := regexp.MustCompile(`\$\{?(user|local|domain|recipient)\}?`).FindStringSubmatchIndex(text)
		if at == nil {
			break
		}
		name := map[string]string{"user": "rcpt.local", "local": "rcpt.local", "domain": "rcpt.domain", "recipient": "rcpt.address"}[text[at[2]:at[3]]]
		parts = append(parts, migrate.Text(text[:at[0]]), migrate.Member(name))
		text = text[at[1]:]
	}
	all := migrate.Concat(append(parts, migrate.Text(text))...)
	if !strings.Contains(all.Text, "@") {
		all = migrate.Concat(all, migrate.Text("@"+origin))
	}
	return all
}

// routeToTransport adds a router for the transport:nexthop value of the named parameter. It returns false if
// the transport has no equivalent.
func (c *routeConverter) routeToTransport(router, name string, cond migrate.Expression) bool {
	transport, nextHop, _ := strings.Cut(c.main.value(name), ":")
	settings := migrate.Mapping{}
	path, isUnix := strings.CutPrefix(nextHop, "unix:")
	kind := c.transportKind(transport)
	switch {
	case kind == "lmtp" && isUnix:
		transportName := c.lmtpTransport(c.socketPath(transport, path))
		settings = settings.With("accept", transportName)
	case kind == "lmtp":
		c.addTransport(migrate.Mapping{}.With("name", transport).With("lmtp", migrate.Mapping{}))
		settings = settings.With("hosts", []string{strings.NewReplacer("[", "", "]", "").Replace(strings.TrimPrefix(nextHop, "inet:"))}).
			With("transport", transport)
	case kind == "pipe" && c.hasTransport(transport):
		settings = settings.With("accept", transport)
		if nextHop != "" {
			settings = settings.With("address_data", migrate.Text(nextHop).Text)
		}
	case kind == "smtp" && nextHop != "":
		c.addSMTPRouters(router, cond, migrate.Mapping{}.With("hosts", c.convertHosts(splitList(nextHop))), transport, migrate.Text(nextHop))
		c.reportConverted(name, "the router "+router)
		return true
	case kind == "discard":
		c.addTransport(migrate.Mapping{}.With("name", "nowhere").With("discard", migrate.Mapping{}))
		settings = settings.With("accept", "nowhere")
	case transport == "retry":
		settings = redirectSettings(migrate.Text(":defer: 450 4.3.0 " + nextHop))
	case kind == "error":
		settings = redirectSettings(migrate.Text(":fail: 550 5.1.1 " + nextHop))
	default:
		return false
	}
	c.addRouter(router, cond, settings)
	c.reportConverted(name, "the router "+router)
	return true
}

// lmtpTransport returns the name of the transport for the LMTP socket at path, adding one if necessary.
func (c *routeConverter) lmtpTransport(path string) string {
	for _, t := range c.result.Transports {
		if l, ok := t.Get("lmtp").(migrate.Mapping); ok && l.Get("socket") == path {
			return t.Get("name").(string)
		}
	}
	names := migrate.NameAllocator{}
	for _, t := range c.result.Transports {
		names[t.Get("name").(string)] = 1
	}
	name := names.Reserve("mailboxes")
	c.addTransport(migrate.Mapping{}.With("name", name).With("lmtp", migrate.Mapping{}.With("socket", path).With("verify", c.usesVerification)))
	return name
}
