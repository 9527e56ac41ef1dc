package postfix

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/netutil"
	"quorumta/migrate"
)

// tlsModes maps Postfix TLS security levels to values of routers[].tls.
var tlsModes = map[string]string{
	"none": "off", "may": "try", "encrypt": "require", "dane": "try", "dane-only": "require",
	"verify": "verify", "secure": "verify", "fingerprint": "verify",
}

// securityLevel returns smtp_tls_security_level, or its equivalent according to the obsolete TLS parameters.
func securityLevel(p *parameters) string {
	switch level := p.value("smtp_tls_security_level"); {
	case !p.isValid("smtp_tls_security_level"): // never guess a weaker level
		return "secure"
	case level != "":
		return level
	case isEnabled(p, "smtp_enforce_tls") && p.value("smtp_tls_enforce_peername") == "no":
		return "encrypt"
	case isEnabled(p, "smtp_enforce_tls"):
		return "verify"
	case isEnabled(p, "smtp_use_tls"):
		return "may"
	}
	return "none"
}

// verifiesServers reports whether a service may require a certificate that one of its CAs has signed.
func verifiesServers(p *parameters) bool {
	return tlsModes[securityLevel(p)] == "verify" || p.value("smtp_tls_policy_maps") != ""
}

// systemCAs matches the paths of the files in which distributions collect their CA certificates.
var systemCAs = regexp.MustCompile(`/(ca-certificates|ca-bundle(\.trust)?)\.crt$`)

// serviceParameters returns the parameters of the named non-inet service, or those of main.cf if there is no
// such service.
func (c *sourceReader) serviceParameters(transport string) *parameters {
	for _, s := range c.services {
		if s.kind != "inet" && s.name == transport {
			return s.options
		}
	}
	return c.main
}

// addSMTPRouters adds a router for mail sent through an SMTP transport. It is preceded by one router for each
// different TLS mode that smtp_tls_policy_maps can select.
func (c *routeConverter) addSMTPRouters(name string, cond migrate.Expression, settings migrate.Mapping, transport string, hop migrate.Expression) {
	row := c.withTransportSettings(settings, transport, hop)
	p := c.serviceParameters(transport)
	hosts, _ := settings.Get("hosts").([]string)
	fallback, _ := settings.Get("fallback").([]string)
	if settings.Get("mx") != nil || slices.ContainsFunc(slices.Concat(hosts, fallback), isFoundByMX) {
		c.reportSecureLevel(p)
	}
	c.reportPoliciesOfFallbacks(p, fallback)
	if value := p.value(tlsPolicyMaps); value != "" {
		lookup, err := c.convertTables(value)
		if err != nil {
			c.report(p, tlsPolicyMaps, migrate.MorePermissive, err.Error()+"; only smtp_tls_security_level applies")
		} else {
			result := lookup(lookupKey{typedValue: hop, text: hop, forms: []string{"domain", ".parents"}}, emptyString())
			for _, level := range c.policyLevels(value) {
				if sameRouterSettings(level, securityLevel(p)) {
					continue
				}
				selectsLevel := migrate.TestString(result, func(text string) bool { return strings.HasPrefix(strings.ToLower(text)+" ", level+" ") },
					func(e migrate.Expression) migrate.Expression {
						return e.Call("matches", migrate.Text("(?i)^"+level+`(\s|$)`))
					})
				if !selectsLevel.IsNever() {
					c.addTransportRouter(transport, name+"_"+strings.ReplaceAll(level, "-", "_"),
						migrate.And(cond, selectsLevel), withSecurityLevel(row, level))
				}
			}
			c.report(p, tlsPolicyMaps, migrate.Converted, "routers[].tls")
		}
	}
	c.addTransportRouter(transport, name, cond, row)
}

// addTransportRouter is like addRouter, and records that the router stands for an SMTP transport.
func (c *routeConverter) addTransportRouter(transport, name string, cond migrate.Expression, row migrate.Mapping) {
	c.addRouter(name, cond, row)
	unique := c.result.Routers[len(c.result.Routers)-1].Get("name").(string)
	c.routersOf[transport] = append(c.routersOf[transport], unique)
}

// sameRouterSettings reports whether two security levels become the same settings of a router.
func sameRouterSettings(a, b string) bool {
	return tlsModes[a] == tlsModes[b] && (a == "dane-only") == (b == "dane-only")
}

// needsOwnRouters reports whether the security level, policy tables or limits of an SMTP transport differ from those of
// the transport smtp.
func (c *routeConverter) needsOwnRouters(transport string) bool {
	own := c.serviceParameters(transport)
	standard := c.serviceParameters("smtp")
	return securityLevel(own) != securityLevel(standard) ||
		own.value(tlsPolicyMaps) != standard.value(tlsPolicyMaps) || c.limitsOf(transport) != c.limitsOf("smtp")
}

// servicesWithOwnRouters returns the names of the SMTP clients in master.cf that need their own routers.
func (c *routeConverter) servicesWithOwnRouters() (names []string) {
	for _, s := range c.services {
		if s.kind == "unix" && s.text == "smtp" && c.needsOwnRouters(s.name) {
			names = append(names, s.name)
		}
	}
	return names
}

// nextHop returns the next hop in a result of the form transport:nexthop, by which Postfix finds the TLS policy and
// the password. If the result has none, it is the recipient's domain (transport(5)).
func nextHop(result migrate.Expression) migrate.Expression {
	written := result.Call("replaceMatches", migrate.Text("^[^:]*:"), emptyString())
	return migrate.Conditional(migrate.Relation(written, "==", emptyString()), migrate.Member("rcpt.domain"), written)
}

// withSecurityLevel returns a copy of a router with the TLS settings of a Postfix security level.
func withSecurityLevel(row migrate.Mapping, level string) migrate.Mapping {
	other := migrate.Mapping{}
	for _, k := range row {
		if k.Name != "tls" && k.Name != "dane" {
			other = append(other, k)
		}
	}
	if tls := tlsModes[level]; tls != "try" {
		other = other.With("tls", tls)
	}
	if level == "dane-only" {
		other = other.With("dane", "require")
	}
	return other
}

// withTransportSettings adds a transport's name and TLS mode to a router. If passwords or
// commands depend on the next hop, it stores hop, in Postfix syntax, as address_data.
func (c *routeConverter) withTransportSettings(r migrate.Mapping, transport string, hop migrate.Expression) migrate.Mapping {
	p := c.serviceParameters(transport)
	usesDefaultTransport := builtInTransports[transport] != ""
	if transport == "relay" && c.limitsOf(transport) != c.limitsOf("smtp") { // limits apply to all mail of a transport for a host
		usesDefaultTransport = false
		c.addSMTPTransport(transport, p)
	}
	if !usesDefaultTransport {
		r = r.With("transport", transport)
	}
	level := securityLevel(p)
	if usesDefaultTransport && isEnabled(p, "smtp_tls_wrappermode") != isEnabled(c.serviceParameters("smtp"), "smtp_tls_wrappermode") {
		c.report(p, "smtp_tls_wrappermode", migrate.Changed,
			"the service "+transport+" shares the transport smtp, whose tls.implicit setting applies instead; port 465 always uses implicit TLS")
	}
	if tls := tlsModes[level]; tls != "try" {
		r = r.With("tls", tls)
	}
	if level == "dane-only" {
		r = r.With("dane", "require")
	}
	if level == "fingerprint" {
		c.report(p, "smtp_tls_security_level", migrate.Changed, "converted to routers[].tls, but certificates are verified by name, not by fingerprint")
	}
	c.report(p, "smtp_tls_security_level", migrate.Converted, "routers[].tls")
	c.report(p, "smtp_use_tls", migrate.Converted, "routers[].tls")
	c.report(p, "smtp_enforce_tls", migrate.Converted, "routers[].tls")
	if c.needsHop || (isEnabled(c.main, "smtp_sasl_auth_enable") && c.hasSeveralNextHops()) {
		r = r.With("address_data", hop.Text)
	}
	return r
}

// hasSeveralNextHops reports whether mail can go to next hops other than relayhost, each of which may have its
// own password.
func (c *routeConverter) hasSeveralNextHops() bool {
	for _, name := range []string{"transport_maps", "sender_dependent_relayhost_maps", "sender_dependent_default_transport_maps"} {
		if c.main.value(name) != "" {
			return true
		}
	}
	for _, name := range []string{"relay_transport", "default_transport"} {
		if _, next, _ := strings.Cut(c.main.value(name), ":"); next != "" {
			return true
		}
	}
	return len(splitList(c.main.value("relayhost"))) == 0
}

// convertHosts converts Postfix next hops to the syntax of routers[].hosts.
func (c *routeConverter) convertHosts(hops []string) []string {
	var hosts []string
	for _, hop := range hops {
		hosts = append(hosts, convertHost(hop))
	}
	return hosts
}

// addTableRouters adds a router whose next hop is the table result to. transport applies unless the result names
// another. Each SMTP transport with its own TLS settings or limits gets its own router.
func (c *routeConverter) addTableRouters(name, parameter, transport string, cond, to migrate.Expression) {
	// In these tables, DUNNO means that there is no result.
	if parameter != "transport_maps" &&
		slices.ContainsFunc(splitList(c.main.value(parameter)), func(spec string) bool { return slices.Contains(c.allResults(spec), "DUNNO") }) {
		to = to.Call("replaceMatches", migrate.Text("^DUNNO$"), emptyString())
	}
	hop := to
	if strings.HasSuffix(parameter, "transport_maps") { // the result starts with a transport name
		if slices.ContainsFunc(splitList(c.main.value(parameter)), func(spec string) bool {
			texts := c.tableResults(spec)
			return len(texts) == 0 || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(text, ":") })
		}) { // a bare name is a transport, not a host
			to = to.Call("replaceMatches", migrate.Text("^[^:]+$"), migrate.Text("$0:"))
		}
		hop = nextHop(to)
	}
	for _, service := range c.servicesWithOwnRouters() {
		mayBeNamed := strings.HasSuffix(parameter, "transport_maps") && c.usesDatabase(parameter)
		if !mayBeNamed && !c.parameterUsesTransport(c.main, parameter, service) {
			continue
		}
		c.reportSecureLevelInTables(parameter, service)
		selectsService := migrate.And(cond, to.Call("startsWith", migrate.Text(service+":")))
		c.addSMTPRouters(name+"_"+service, selectsService, migrate.Mapping{}.With("hosts", []string{to.Template()}), service, hop)
	}
	c.reportSecureLevelInTables(parameter, transport)
	c.addSMTPRouters(name, cond, migrate.Mapping{}.With("hosts", []string{to.Template()}), transport, hop)
}

// convertHost converts a Postfix next hop to the syntax of routers[].hosts. A name without brackets is
// resolved through MX records.
func convertHost(hop string) string {
	port := ""
	if i := strings.LastIndexByte(hop, ':'); i > strings.LastIndexByte(hop, ']') && !strings.Contains(hop[:i], ":") {
		port = hop[i:]
		hop = hop[:i]
		if named := netutil.MailServicePort(port[1:]); named != "" {
			port = ":" + named
		}
	}
	name, bracketed := strings.CutPrefix(hop, "[")
	name = strings.TrimSuffix(name, "]")
	if ip, ok := strings.CutPrefix(strings.ToLower(name), "ipv6:"); ok || strings.Contains(name, ":") {
		name = "[" + ip + "]"
	}
	if bracketed || isNetwork(name) {
		return name + port
	}
	return name + port + "/mx"
}

// addOutboundRouters adds the routers for remote mail: relay_transport for relay_domains, and
// default_transport for the rest. Both use relayhost unless they specify a next hop.
func (c *routeConverter) addOutboundRouters() {
	m := c.main
	resolveHop := func(name string) string {
		transport, next, _ := strings.Cut(m.value(name), ":")
		return cmp.Or(builtInTransports[transport], transport) + ":" + next
	}
	relayHop := resolveHop("relay_transport")
	defaultHop := resolveHop("default_transport")
	differs := relayHop != defaultHop || (m.value("relay_transport") != m.value("default_transport") && c.needsOwnRouters("relay"))
	if isRelayDomain := c.domainInParameter(m, "relay_domains", "rcpt.domain"); !isRelayDomain.IsNever() &&
		(differs || m.value("sender_dependent_default_transport_maps") != "") {
		c.addRoutersForTransport("relay", "relay_transport", isRelayDomain)
	}
	c.reportConverted("relay_transport", migrate.NotNeededPrefix+"mail for relay_domains is routed like all other mail")
	if to, ok := c.routingLookup("sender_dependent_default_transport_maps", c.addressKey("sender")); ok {
		c.scanTransportTables("sender_dependent_default_transport_maps")
		to = c.withDefaultNextHop("sender_dependent_default_transport_maps", to)
		c.addTableRouters("by_sender", "sender_dependent_default_transport_maps", "smtp", migrate.Always(), to)
	}
	c.addRoutersForTransport("", "default_transport", migrate.Always())
}

// withDefaultNextHop returns to, a result of the named parameter's tables, with the sender's relay host or else relayhost
// added to an SMTP transport that has no next hop.
func (c *routeConverter) withDefaultNextHop(name string, to migrate.Expression) migrate.Expression {
	var transportsWithoutHop []string
	for _, spec := range splitList(c.main.value(name)) {
		for _, text := range c.allResults(spec) {
			if transport, next, _ := strings.Cut(text, ":"); next == "" && c.transportKind(transport) == "smtp" {
				transportsWithoutHop = append(transportsWithoutHop, regexp.QuoteMeta(transport))
			}
		}
	}
	if len(transportsWithoutHop) == 0 {
		return to
	}
	withoutHop := migrate.Text("^(" + strings.Join(transportsWithoutHop, "|") + "):?$")
	relayhost := c.main.value("relayhost")
	if tables := c.main.value("sender_dependent_relayhost_maps"); tables != "" {
		lookup, err := c.convertTables(tables)
		if err == nil {
			c.reportConverted("sender_dependent_relayhost_maps", "the router by_sender")
			hop := lookup(c.addressKey("sender"), migrate.Text(relayhost)).Call("replaceMatches", migrate.Text("^DUNNO$"), migrate.Text(relayhost))
			return migrate.Conditional(to.Call("matches", withoutHop), migrate.Concat(to.Call("replaceMatches", withoutHop, migrate.Text("$1:")), hop), to)
		}
		c.report(c.main, name, migrate.Rerouted, "entries without a next hop do not consult sender_dependent_relayhost_maps; add the next hop to them")
	}
	if relayhost == "" {
		return to
	}
	return to.Call("replaceMatches", withoutHop, migrate.Text("$1:"+relayhost))
}

// addRoutersForTransport adds the routers for mail sent through the transport that the named parameter
// specifies. Router names start with prefix.
func (c *routeConverter) addRoutersForTransport(prefix, name string, cond migrate.Expression) {
	m := c.main
	transport, next, _ := strings.Cut(m.value(name), ":")
	transportName := func(name string) string { return strings.TrimPrefix(prefix+"_"+name, "_") }
	if transport == "" {
		transport = "smtp"
	}
	if kind := c.transportKind(transport); kind != "smtp" {
		c.routeOrDefer(transportName("outside"), name, cond)
		return
	}
	if next != "" {
		c.reportConverted(name, "the router "+transportName("outside"))
		c.addSMTPRouters(transportName("outside"), cond, migrate.Mapping{}.With("hosts", c.convertHosts(splitList(next))), transport, migrate.Text(next))
		return
	}
	c.reportConverted(name, "mail is sent through the transport "+transport)
	if to, ok := c.routingLookup("sender_dependent_relayhost_maps", c.addressKey("sender")); ok {
		c.addTableRouters(transportName("by_sender"), "sender_dependent_relayhost_maps", transport, cond, to)
	}
	var fallback []string
	for _, hop := range splitList(m.value("smtp_fallback_relay")) {
		fallback = append(fallback, convertHost(hop))
	}
	c.reportConverted("smtp_fallback_relay", "routers[].fallback")
	if hops := splitList(m.value("relayhost")); len(hops) > 0 {
		c.reportConverted("relayhost", "the router relayhost")
		c.reportPoliciesOfFallbacks(c.serviceParameters(transport), c.convertHosts(hops[1:]))
		c.addSMTPRouters(transportName("relayhost"), cond,
			migrate.Mapping{}.With("hosts", c.convertHosts(hops)).With("fallback", fallback), transport, migrate.Text(hops[0]))
		return
	}
	if prefix == "" {
		prefix = "internet"
	}
	c.addSMTPRouters(prefix, cond, migrate.Mapping{}.With("mx", migrate.Mapping{}).With("fallback", fallback), transport, migrate.Member("rcpt.domain"))
}

// addSMTPTransport converts the smtp_* parameters in m to a transport. It omits the default transport if that
// needs no settings.
func (c *routeConverter) addSMTPTransport(name string, m *parameters) {
	settings := migrate.Mapping{}
	if isEnabled(m, "smtp_sasl_auth_enable") {
		settings = settings.With("auth", c.convertRelayAuth(m))
	}
	c.report(m, "smtp_sasl_auth_enable", migrate.Converted, "transports[].smtp.auth")
	if family := onlyFamily(m); family != "" {
		settings = settings.With("ip", family)
		c.report(m, "inet_protocols", migrate.Converted, "transports[].smtp.ip")
	} else if preferred, ok := strings.CutPrefix(strings.ToLower(m.value("smtp_address_preference")), "ipv"); ok && (preferred == "4" || preferred == "6") {
		settings = settings.With("ip", "prefer"+preferred)
		c.report(m, "smtp_address_preference", migrate.Converted, "transports[].smtp.ip")
	}
	tls := migrate.Mapping{}
	// Each pair is a Postfix parameter and its key in the tls settings.
	for _, file := range [][2]string{{"smtp_tls_cert_file", "cert"}, {"smtp_tls_key_file", "key"}, {"smtp_tls_CAfile", "ca"}} {
		// At other levels, Postfix ignores the CAs, but a node would use them to enforce MTA-STS.
		if path := m.value(file[0]); path != "" && (file[1] != "ca" || verifiesServers(m)) {
			tls = tls.With(file[1], c.resolveQueuePath(path))
			c.report(m, file[0], migrate.Converted, "transports[].smtp.tls."+file[1])
		}
	}
	if ca, _ := tls.Get("ca").(string); ca != "" && m.value("smtp_tls_CApath") != "" && !systemCAs.MatchString(ca) {
		c.report(m, "smtp_tls_CApath", migrate.Stricter, "only the CAs in smtp_tls_CAfile are trusted; add the others to that file")
	}
	if tls.Get("cert") != nil && tls.Get("key") == nil {
		tls = tls.With("key", tls.Get("cert"))
	}
	if isEnabled(m, "smtp_tls_wrappermode") {
		tls = tls.With("implicit", true)
	}
	c.report(m, "smtp_tls_wrappermode", migrate.Converted, "transports[].smtp.tls.implicit")
	if len(tls) > 0 {
		settings = settings.With("tls", tls)
	}
	if _, set := m.find("smtp_helo_name"); set && m.value("smtp_helo_name") != m.value("myhostname") {
		settings = settings.With("helo", migrate.Text(m.value("smtp_helo_name")).Text)
	}
	c.report(m, "smtp_helo_name", migrate.Converted, "transports[].smtp.helo")
	if address := m.value("smtp_bind_address"); address != "" {
		if address != "0.0.0.0" { // 0.0.0.0 lets the operating system choose
			settings = settings.With("source", migrate.Text(address).Text)
		}
		c.report(m, "smtp_bind_address", migrate.Converted, "transports[].smtp.source")
	}
	if len(settings) > 0 || name != "smtp" {
		c.addTransport(migrate.Mapping{}.With("name", name).With("smtp", settings))
	}
}

// convertRelayAuth returns the transports[].smtp.auth settings for the user:password entries of
// smtp_sasl_password_maps. Entries are found by sender (if enabled), by the connected host, or by the next hop
// as a parameter or table spells it.
func (c *routeConverter) convertRelayAuth(m *parameters) migrate.Mapping {
	t, err := c.convertTables(m.value("smtp_sasl_password_maps"))
	if err != nil {
		c.report(m, "smtp_sasl_password_maps", migrate.Stricter,
			err.Error()+"; next hops that require authentication will reject mail until you set transports[].smtp.auth")
		return nil
	}
	c.report(m, "smtp_sasl_password_maps", migrate.Converted, "transports[].smtp.auth")
	hops := c.connectedNextHop(m)
	all := migrate.Relation(migrate.Member("site.hosts"), "+", migrate.List(hops))
	byHop := t(lookupKey{typedValue: all, text: hops, exact: true}, emptyString())
	followsHop := strings.Contains(byHop.Text, "rcpt.data")
	if isEnabled(m, "smtp_sender_dependent_authentication") {
		c.report(m, "smtp_sender_dependent_authentication", migrate.Converted, "transports[].smtp.auth")
		auth := c.authEntry(m, t(c.addressKey("sender"), byHop))
		switch {
		case auth == nil:
			return nil
		case followsHop:
			return auth.ForRouterHosts(c.authEntry(m, byHop))
		}
		return auth.ForRouterHosts(nil)
	}
	auth := c.authEntry(m, byHop)
	if auth == nil || followsHop {
		return auth
	}
	return auth.ForRouterHosts(nil)
}

// authEntry returns the auth entry for an expression that yields user:password, or nil if it is always empty.
func (c *routeConverter) authEntry(m *parameters, login migrate.Expression) migrate.Mapping {
	auth := migrate.Mapping{}
	if text, ok := login.Constant(); ok {
		user, password, _ := strings.Cut(text, ":")
		if user == "" {
			return nil
		}
		auth = auth.With("user", user).With("password", password)
	} else {
		parts := login.Call("split", migrate.Text(":"), migrate.Member("2"))
		auth = auth.With("user", parts.Index(0).Template()).With("password", parts.Index(1).Template())
	}
	// noplaintext allows PLAIN and LOGIN only over TLS. Postfix sends mail unauthenticated to a host that does
	// not offer AUTH.
	switch level := tlsModes[securityLevel(m)]; {
	case level == "verify":
		auth = auth.With("optional", true)
	case level == "require":
		auth = auth.With("over", "tls").With("optional", true)
	case !slices.Contains(splitList(m.value("smtp_sasl_security_options")), "noplaintext"):
		auth = auth.With("over", "clear").With("optional", true)
	default:
		auth = auth.With("over", "tls")
		c.report(m, "smtp_sasl_auth_enable", migrate.Stricter, "converted to transports[].smtp.auth; mail is deferred if the table has credentials for a host that does not offer both TLS and AUTH")
	}
	c.report(m, "smtp_sasl_security_options", migrate.Converted, "transports[].smtp.auth.over")
	if !slices.Contains(splitList(strings.ToLower(m.value("smtp_sasl_tls_security_options"))), "noplaintext") {
		c.report(m, "smtp_sasl_tls_security_options", migrate.Converted, "PLAIN and LOGIN are allowed over TLS")
	}
	if list := splitList(strings.ToUpper(m.value("smtp_sasl_mechanism_filter"))); !slices.ContainsFunc(list, func(name string) bool {
		return name != "PLAIN" && name != "LOGIN"
	}) {
		auth = auth.With("mechanisms", slices.Compact(list))
		c.report(m, "smtp_sasl_mechanism_filter", migrate.Converted, "transports[].smtp.auth.mechanisms")
	}
	return auth.With("per_host", true)
}

// connectedNextHop returns an expression for the next hop, in Postfix syntax, that led to the connected host.
// This keeps the password of one relayhost from being sent to another, or to smtp_fallback_relay.
func (c *routeConverter) connectedNextHop(m *parameters) migrate.Expression {
	all := splitList(m.value("relayhost"))
	hop := migrate.Member("rcpt.data")
	if !c.hasSeveralNextHops() && len(all) > 0 {
		hop = migrate.Text(all[0])
	}
	others := slices.Concat(all[min(1, len(all)):], splitList(m.value("smtp_fallback_relay")))
	if len(others) == 0 {
		return hop
	}
	connected := migrate.Member("site.hosts").Index(0)
	named := hop.Call("lowerAscii").Call("startsWith", migrate.Concat(migrate.Text("["), connected, migrate.Text("]")))
	hop = migrate.Conditional(migrate.And(hop.Call("startsWith", migrate.Text("[")), migrate.Not(named)), emptyString(), hop)
	for _, other := range others {
		name, _, bracketed := strings.Cut(strings.TrimPrefix(other, "["), "]")
		if !bracketed {
			c.report(m, "smtp_sasl_password_maps", migrate.Rerouted,
				"the MX hosts of "+other+" receive the credentials of the preceding next hop, unless that hop is in brackets or the table lists the MX hosts by name")
			continue
		}
		hop = migrate.Conditional(migrate.Relation(connected, "==", migrate.Text(strings.ToLower(name))), migrate.Text(other), hop)
	}
	return hop
}

// addFilterRouters adds the routers that send mail to content filters, with the TLS level of the transport
// that the filter names.
func (c *routeConverter) addFilterRouters() {
	const name = "access_filter" // a router with this name replaces the built-in one
	if !c.usesContentFilter {
		return
	}
	if c.main.value("virtual_alias_maps")+c.main.value("always_bcc")+c.main.value("sender_bcc_maps")+c.main.value("recipient_bcc_maps") != "" {
		outcome := migrate.Rerouted
		if hasOverride(c.main, "no_address_mappings") { // Postfix does the same
			outcome = migrate.Partial
		}
		c.result.AddEntry(migrate.ReportEntry{
			File: c.Main, Option: "content filter",
			Outcome: outcome, Reason: "virtual aliases and BCC copies are applied once, when the filter hands the mail back, and never before it",
		})
	}
	to := migrate.Member("vars." + name)
	hosts := []string{to.Template()}
	for _, service := range c.servicesWithOwnRouters() {
		if c.usesTransport(service) {
			c.reportSecureLevelOfFilters(service)
			c.addSMTPRouters(name+"_"+service, to.Call("startsWith", migrate.Text(service+":")), migrate.Mapping{}.With("hosts", hosts), service, nextHop(to))
		}
	}
	c.reportSecureLevelOfFilters("smtp")
	c.addSMTPRouters(name, isFound(to), migrate.Mapping{}.With("hosts", hosts), "smtp", nextHop(to))
}
