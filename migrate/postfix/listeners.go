package postfix

import (
	"net"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/netutil"
	"quorumta/migrate"
)

// convertListeners adds listeners for the smtpd and postscreen services of master.cf. It records the names of each
// service's listeners in its pseudo-parameter "#listener".
func (c *conversion) convertListeners() {
	names := migrate.NameAllocator{}
	for i, s := range c.services {
		isPostscreen := s.kind == "inet" && s.text == "postscreen"
		if isPostscreen { // postscreen hands its clients to the smtpd service of type pass
			c.result.AddEntry(migrate.ReportEntry{
				File: s.file, Line: s.line, Option: s.name + " postscreen",
				Outcome: migrate.Converted, Reason: "the postscreen access and DNSBL checks are converted to rules in policy.rcpt",
			})
			s.options = c.postscreenParameters(s)
			c.services[i].options = s.options
		}
		if s.kind != "inet" || (s.text != "smtpd" && !isPostscreen) {
			continue
		}
		addresses := c.listenAddresses(s)
		if len(addresses) == 0 {
			c.result.AddEntry(migrate.ReportEntry{
				File: s.file, Line: s.line, Option: s.name + " smtpd",
				Outcome: migrate.Stricter, Reason: "the listener is omitted because it has no valid address and port; add it to listeners",
			})
			continue
		}
		name := names.Reserve(listenerName(s.name))
		c.services[i].text = "smtpd"
		c.services[i].kind = "inet"
		c.services[i].options.settings["#listener"] = setting{name: "#listener", text: name}
		for n, address := range addresses {
			row := migrate.Mapping{}
			if n == 0 {
				row = row.With("name", name)
			} else {
				row = row.With("name", names.Reserve(name))
				c.services[i].options.settings["#listener"] = setting{
					name: "#listener", text: c.services[i].options.settings["#listener"].text + " " + row.Get("name").(string),
				}
			}
			row = row.With("address", address)
			c.result.Listeners = append(c.result.Listeners, c.configureListener(row, s.options))
		}
		c.result.AddEntry(migrate.ReportEntry{
			File: s.file, Line: s.line, Option: s.name + " smtpd", Outcome: migrate.Converted, Reason: "the listener " + name,
		})
	}
	c.reportConverted("inet_interfaces", "listeners[].address")
	if c.gainsIPv6() { // a temporary reply makes the client try its next address
		isRemoteIPv6 := migrate.Relation(migrate.Member("client.ip"), "in", c.result.AddNet("ipv6", []string{"2000::/3", "fc00::/7", "fe80::/10"}))
		c.result.Connect = append(c.result.Connect,
			migrate.Mapping{}.With("name", "IPv4 only").WithCondition(isRemoteIPv6).With("do", "defer").With("reply", "421 4.3.2 Connect over IPv4"))
	}
}

// postscreenParameters returns the parameters of the smtpd service that receives clients from postscreen.
func (c *conversion) postscreenParameters(screen service) *parameters {
	p := &parameters{settings: map[string]setting{}, parent: screen.options, hostname: screen.options.hostname, configDir: screen.options.configDir}
	for _, s := range c.services {
		if s.kind == "pass" && s.text == "smtpd" {
			for _, name := range s.options.order {
				p.assign(s.options.settings[name])
			}
		}
	}
	p.settings["#screen"] = setting{name: "#screen", text: "yes"}
	return p
}

// listenerName returns a listener name for a master.cf service, whose own name may be an address and port.
func listenerName(service string) string {
	if netutil.MailServicePort(service) != "" {
		return service
	}
	return "port" + service[strings.LastIndexByte(service, ':')+1:]
}

// listenHost matches a host name or IP address that a service can listen on.
var listenHost = regexp.MustCompile(`^([\w.-]+|\[[\w:.%]+\])$`)

// listenAddresses returns the host:port addresses that a service listens on. It omits invalid ones.
func (c *conversion) listenAddresses(s service) []string {
	host := ""
	port := s.name
	if i := strings.LastIndexByte(s.name, ':'); i >= 0 {
		host = s.name[:i]
		port = s.name[i+1:]
	}
	if netutil.MailServicePort(port) != "" {
		port = netutil.MailServicePort(port)
	}
	if !numberPattern.MatchString(port) || (host != "" && !listenHost.MatchString(host)) {
		return nil
	}
	if host != "" {
		return []string{host + ":" + port}
	}
	var addresses []string
	ipv6Loopback := false
	for _, iface := range splitList(s.options.value("inet_interfaces")) {
		switch {
		case iface == "all":
			return []string{":" + port}
		case iface == "loopback-only" || iface == "localhost":
			ipv6Loopback = onlyFamily(s.options) != "4" && hasIPv6Loopback()
			iface = "127.0.0.1"
		case strings.Contains(iface, ":") && !strings.HasPrefix(iface, "["):
			iface = "[" + iface + "]"
		}
		if !listenHost.MatchString(iface) {
			c.report(s.options, "inet_interfaces", migrate.Stricter,
				iface+" is not a host name or IP address, so nothing listens there; see listeners[].address")
		} else if !slices.Contains(addresses, iface+":"+port) {
			addresses = append(addresses, iface+":"+port)
		}
	}
	if ipv6Loopback && !slices.Contains(addresses, "[::1]:"+port) {
		addresses = append(addresses, "[::1]:"+port)
	}
	return addresses
}

// hasIPv6Loopback reports whether this machine has the address ::1.
func hasIPv6Loopback() bool {
	all, _ := net.InterfaceAddrs() // without them, only IPv4 is certain to work
	return slices.ContainsFunc(all, func(a net.Addr) bool { return a.String() == "::1/128" })
}

// onlyFamily returns "4" or "6" if inet_protocols selects one IP version, and "" otherwise.
func onlyFamily(p *parameters) string {
	return map[string]string{"ipv4": "4", "ipv6": "6"}[strings.Join(splitList(p.value("inet_protocols")), " ")]
}

// gainsIPv6 reports whether IPv6 clients can reach a node although Postfix uses only IPv4, because a listener for
// all addresses accepts both versions.
func (c *sourceReader) gainsIPv6() bool {
	return onlyFamily(c.main) == "4" && slices.Contains(splitList(c.main.value("inet_interfaces")), "all")
}

// configureListener adds a service's TLS, authentication, extension, banner and submission settings to row.
func (c *conversion) configureListener(row migrate.Mapping, p *parameters) migrate.Mapping {
	tls := map[string]string{"may": "offer", "encrypt": "require"}[p.value("smtpd_tls_security_level")]
	switch {
	case isEnabled(p, "smtpd_tls_wrappermode"):
		tls = "implicit"
	case !p.isValid("smtpd_tls_security_level"): // never guess the weaker setting
		tls = "require"
	case p.value("smtpd_tls_security_level") != "": // it overrides the obsolete parameters
	case isEnabled(p, "smtpd_enforce_tls"):
		tls = "require"
	case isEnabled(p, "smtpd_use_tls"):
		tls = "offer"
	}
	requiresTLS := tls == "require" || tls == "implicit"
	if tls != "" && c.result.Sections.Get("tls") == nil {
		c.report(p, "smtpd_tls_security_level", migrate.Stricter, "no certificate is configured (smtpd_tls_cert_file), so this listener does not offer TLS")
		tls = ""
	}
	for _, name := range []string{"smtpd_tls_security_level", "smtpd_tls_wrappermode", "smtpd_use_tls", "smtpd_enforce_tls"} {
		c.report(p, name, migrate.Converted, "listeners[].tls")
	}
	row = row.With("tls", tls)
	if isEnabled(p, "smtpd_sasl_auth_enable") {
		row = c.withLogins(row, p, requiresTLS)
	}
	c.report(p, "smtpd_sasl_auth_enable", migrate.Converted, "listeners[].logins")
	row = c.withExtensions(row, p)
	if s, set := p.find("smtpd_banner"); set {
		if banner := strings.TrimSpace(strings.TrimPrefix(p.value("smtpd_banner"), p.value("myhostname"))); strings.Contains(s.text, "$mail_name") ||
			banner == "" || banner == "ESMTP" {
			c.report(p, "smtpd_banner", migrate.Converted, "the greeting contains only the host name")
		} else {
			row = row.With("banner", strings.TrimPrefix(banner, "ESMTP "))
			c.report(p, "smtpd_banner", migrate.Converted, "listeners[].banner")
		}
	}
	return c.withSubmission(c.withClientSettings(row, p), p)
}

// withLogins adds a service's authentication backend to row, and allows logins without TLS if the service accepts
// PLAIN from all clients that way.
func (c *conversion) withLogins(row migrate.Mapping, p *parameters, requiresTLS bool) migrate.Mapping {
	const enable = "smtpd_sasl_auth_enable"
	login := c.addLoginBackend(p)
	if login == "" {
		return row
	}
	withoutTLS := !requiresTLS && strings.EqualFold(p.value("smtpd_tls_auth_only"), "no")
	restricted := p.value("smtpd_sasl_exceptions_networks") != "" || p.value("smtpd_discard_ehlo_keyword_address_maps") != "" ||
		slices.Contains(splitList(strings.ToUpper(p.value("smtpd_discard_ehlo_keywords"))), "AUTH") ||
		slices.ContainsFunc(splitList(p.value("smtpd_sasl_security_options")), func(option string) bool { return option != "noanonymous" })
	switch {
	case withoutTLS && !restricted:
		c.report(p, "smtpd_tls_auth_only", migrate.Converted, "listeners[].plaintext_logins")
		return c.result.WithPlaintextLogins(row.With("logins", []string{login}), c.result.AllNetworks(), c.Main)
	case row.Get("tls") == nil:
		c.report(p, enable, migrate.Stricter, "SMTP AUTH requires TLS; users cannot authenticate on this listener until you configure a certificate and set listeners[].tls")
		return row
	case withoutTLS:
		c.report(p, enable, migrate.Stricter, "Postfix allows some logins without TLS, but its restrictions are not converted; clients need TLS unless listeners[].plaintext_logins names their network")
	}
	return row.With("logins", []string{login})
}

// withExtensions adds the ESMTP extensions that a service withholds to row.
func (c *conversion) withExtensions(row migrate.Mapping, p *parameters) migrate.Mapping {
	const discard, limited = "smtpd_discard_ehlo_keywords", "listeners[].extensions can withhold only DSN, CHUNKING, PIPELINING and SMTPUTF8"
	var extensions migrate.Mapping
	others := splitList(strings.ToUpper(p.value(discard)))
	for _, name := range []string{"DSN", "CHUNKING", "PIPELINING", "SMTPUTF8"} {
		if slices.Contains(others, name) || (name == "SMTPUTF8" && p.value("smtputf8_enable") == "no") {
			// The extension is offered only to an empty network.
			extensions = extensions.With(name, c.netName("nobody"))
		}
		others = slices.DeleteFunc(others, func(word string) bool { return word == name || word == "SILENT-DISCARD" })
	}
	c.report(p, "smtputf8_enable", migrate.Converted, "listeners[].extensions")
	c.report(p, discard, migrate.Converted, "listeners[].extensions")
	if slices.Contains(others, "STARTTLS") || slices.Contains(others, "AUTH") {
		c.report(p, discard, migrate.Changed, limited)
	} else if len(others) > 0 {
		c.report(p, discard, migrate.Partial, limited)
	}
	return row.With("extensions", extensions)
}

// withClientSettings adds the settings for load balancers, reverse DNS and clients that end lines with a bare LF.
func (c *conversion) withClientSettings(row migrate.Mapping, p *parameters) migrate.Mapping {
	for _, name := range []string{"smtpd_upstream_proxy_protocol", "postscreen_upstream_proxy_protocol"} {
		// "#screen" is set for a service behind postscreen, which reads its own parameter instead of that of smtpd.
		if screened := p.value("#screen") != ""; p.value(name) == "haproxy" && screened == strings.HasPrefix(name, "postscreen") {
			row = row.With("proxy", c.netName("balancers", "127.0.0.0/8", "::1", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"))
			c.report(p, name, migrate.MorePermissive, "listeners[].proxy needs the addresses of the load balancers, which Postfix does not; nets.balancers has all private networks, so replace them with those addresses")
		}
	}
	if p.value("smtpd_peername_lookup") == "no" {
		row = append(row, migrate.Key{Name: "reverse_dns", Value: false})
	}
	c.report(p, "smtpd_peername_lookup", migrate.Converted, "listeners[].reverse_dns")
	const forbid = "smtpd_forbid_bare_newline"
	_, hasExclusions := p.find(forbid + "_exclusions")
	hasExclusions = hasExclusions && p.value(forbid+"_exclusions") != p.value("mynetworks")
	if hasExclusions && p.value(forbid) != "reject" {
		c.report(p, forbid+"_exclusions", migrate.Stricter, "listeners[].bare_lf allows bare line feeds from the clients in mynetworks instead")
	}
	c.report(p, forbid+"_exclusions", migrate.Converted, "listeners[].bare_lf")
	c.report(p, forbid, migrate.Converted, "listeners[].bare_lf")
	if p.value(forbid) != "reject" {
		c.result.ReportGeneral(c.Main, forbid, "a bare LF is accepted only from clients in mynetworks; to accept it from others, change listeners[].bare_lf")
	}
	if hasExclusions && p.value(forbid) == "reject" {
		return row.With("bare_lf", c.combineClients(p, forbid+"_exclusions", "bare_lf"))
	}
	return row.With("bare_lf", c.trustedNetName(p))
}

// addLoginBackend adds the authentication backend of a service, unless it exists, and returns its name. It
// returns "" for an unsupported SASL type.
func (c *conversion) addLoginBackend(p *parameters) string {
	path := p.value("smtpd_sasl_path")
	row := migrate.Mapping{}
	switch p.value("smtpd_sasl_type") {
	case "dovecot":
		if host, ok := strings.CutPrefix(path, "inet:"); ok {
			row = row.With("name", "dovecot").With("dovecot", host)
		} else {
			row = row.With("name", "dovecot").With("dovecot", resolvePath(p.value("queue_directory"), strings.TrimPrefix(path, "unix:")))
		}
	case "cyrus":
		row = row.With("name", "saslauthd").With("saslauthd", "/run/saslauthd/mux")
		c.report(p, "smtpd_sasl_type", migrate.Stricter, "converted to a logins backend that uses saslauthd; the Cyrus SASL file "+
			path+".conf is not read, so if it selects sasldb or another method, users cannot authenticate until you change logins")
	default:
		c.report(p, "smtpd_sasl_type", migrate.Stricter, "this SASL type is not supported; users cannot authenticate until you add a backend to logins")
		return ""
	}
	c.report(p, "smtpd_sasl_type", migrate.Converted, "logins")
	c.report(p, "smtpd_sasl_path", migrate.Converted, "logins")
	// Cyrus SASL appends smtpd_sasl_local_domain to a name, which only the default comparison allows for.
	row = row.With("exact_names", row.Get("dovecot") != nil || p.value("smtpd_sasl_local_domain") == "")
	names := migrate.NameAllocator{}
	for _, existing := range c.result.Logins {
		if existing[1] == row[1] {
			return existing.Get("name").(string)
		}
		names[existing.Get("name").(string)] = 1
	}
	row[0].Value = names.Reserve(row.Get("name").(string))
	c.result.Logins = append(c.result.Logins, row)
	return row.Get("name").(string)
}
