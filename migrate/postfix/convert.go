package postfix

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/migrate"
)

// Source specifies the input of a conversion.
type Source struct {
	// Main is the path of main.cf, and Master that of master.cf. Without Master there is one listener, on port
	// 25.
	Main, Master string
	// Hostname is the machine's host name, used if main.cf does not set myhostname.
	Hostname string
	// Postconf is the path of postconf(1). If it is empty, only the built-in parser is used.
	Postconf string
	// OmitUnsupported omits restrictions and routing tables that cannot be converted, instead of deferring the mail
	// that they apply to.
	OmitUnsupported bool
	// SendmailSocket is the socket for the sendmail command, or empty if the node has none.
	SendmailSocket string
	// CheckNextHop, unless nil, returns an error if routers cannot parse a next hop.
	CheckNextHop func(text string) error
}

// sourceReader answers questions about the Postfix configuration and its tables, and reports on its settings. It holds
// what all steps of a conversion share.
type sourceReader struct {
	Source
	main     *parameters
	services []service
	result   *migrate.Result
	// reported holds the settings that already have a report line.
	reported map[setting]bool
	// tableLines caches the lines of table files by path.
	tableLines map[string][]logicalLine

	// The conversion of inbound mail sets these fields, and that of routing depends on them.
	//
	// rewritesRecipients is set once a rewrite applies to the envelope recipients of inbound mail.
	rewritesRecipients bool
	// usesContentFilter is set once a rule can send mail to a content filter.
	usesContentFilter bool
	// usesVerification is set once a rule uses address verification.
	usesVerification bool
}

// routeConverter creates the routers, transports and site rules.
type routeConverter struct {
	*sourceReader
	// routersOf lists the names of the routers for each SMTP transport of Postfix.
	routersOf map[string][]string
	// aliasRouters is the number of routers for local aliases and .forward files.
	aliasRouters int
	// deliversVirtual is set if Postfix gives some mail to virtual(8).
	deliversVirtual bool
	// needsHop is set once a pipe command uses $nexthop.
	needsHop bool
}

// conversion holds the state of one call to Convert. It converts all settings except those for routing.
type conversion struct {
	*sourceReader
	routes *routeConverter
	// relayGuarded caches the result of preventsRelaying for each service.
	relayGuarded map[*parameters]bool
}

// newConversion reads the configuration files.
func newConversion(s Source) (*conversion, error) {
	main, services, parser, err := s.load()
	if err != nil {
		return nil, err
	}
	reader := &sourceReader{Source: s, main: main, services: services, result: &migrate.Result{Parser: parser}, reported: map[setting]bool{}}
	routes := &routeConverter{sourceReader: reader, routersOf: map[string][]string{}}
	return &conversion{sourceReader: reader, routes: routes, relayGuarded: map[*parameters]bool{}}, nil
}

// Convert reads a Postfix configuration and returns the equivalent configuration with its import report.
func Convert(s Source) (*migrate.Result, error) {
	c, err := newConversion(s)
	if err != nil {
		return nil, err
	}
	c.repairValues()
	c.readOrigin()
	c.convertGeneral()
	c.convertListeners()
	c.convertPolicy()
	c.result.AddLocalListener(s.SendmailSocket, c.main.value("myorigin"))
	c.result.SetLocalSubmission(migrate.Key{Name: "sendmail", Value: migrate.Mapping{}.With("full_name", true)})
	c.convertMilters()
	c.convertContentChecks()
	c.convertRateLimits()
	c.result.ExemptLocalListener(c.contentFilterSteps(c.serviceParameters("pickup"))...)
	c.convertRewrites()
	c.routes.convertRouting()
	c.routes.convertTransportLimits()
	c.routes.addDeliveryHeaders()
	c.convertRetries()
	c.convertBounces()
	c.reportPrivateSockets()
	c.reportDefaults()
	c.reportUnconverted()
	return c.result, nil
}

// report adds the outcome for a parameter to the report. A parameter that is not set explicitly is reported only
// if the outcome is not Converted.
func (c *sourceReader) report(p *parameters, name string, outcome migrate.Outcome, reason string) {
	s, ok := p.find(name)
	if !ok {
		if outcome == migrate.Converted {
			return
		}
		s = setting{name: name, text: strings.TrimSpace(p.value(name) + " (default)"), file: c.Main}
	}
	c.reported[s] = true
	c.result.AddEntry(migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " = " + s.text, Outcome: outcome, Reason: reason})
}

// reportDefault reports a parameter whose value is not converted. If that value is the default, the difference is a
// general one; otherwise it has the given outcome.
func (c *sourceReader) reportDefault(p *parameters, name string, outcome migrate.Outcome, reason string) {
	if _, set := p.find(name); set && p.value(name) != p.expand(parameterDefaults[name], 0) {
		c.report(p, name, outcome, reason)
		return
	}
	c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+"it is the default of Postfix")
	c.result.ReportGeneral(c.Main, name+" (default)", reason)
}

// reportConverted reports a main.cf parameter as fully converted.
func (c *sourceReader) reportConverted(name, reason string) {
	c.report(c.main, name, migrate.Converted, reason)
}

// isEnabled reports whether a boolean parameter is "yes".
func isEnabled(p *parameters, name string) bool { return p.value(name) == "yes" }

// readOrigin replaces a value of myorigin that names a file, as on Debian, with the file's first line.
func (c *conversion) readOrigin() {
	path := c.main.value("myorigin")
	if !strings.HasPrefix(path, "/") {
		return
	}
	s := c.main.settings["myorigin"]
	if lines := c.readTable(path); len(lines) > 0 {
		c.reportConverted("myorigin", "the domain in this file, "+lines[0].text+", is used")
		s.text = lines[0].text
	} else {
		c.report(c.main, "myorigin", migrate.Rerouted, "the file is missing or empty, so addresses without a domain get myhostname")
		s.text = c.main.value("myhostname")
	}
	c.main.replace(s)
	c.reported[s] = true
}

// convertGeneral converts the node-wide settings: host name, postmaster, TLS and limits.
func (c *conversion) convertGeneral() {
	m := c.main
	origin := m.value("myorigin")
	if slices.Contains(splitList(m.value("mydestination")), m.value("myhostname")) { // mail for postmaster@myhostname stays local
		if !slices.Contains(splitList(m.value("mydestination")), origin) {
			c.report(m, "myorigin", migrate.Rerouted,
				"mail for postmaster without a domain goes to the local postmaster instead of postmaster@"+origin+"; to send it there, set the postmaster key")
		}
		origin = m.value("myhostname")
	}
	sections := migrate.Mapping{}.With("hostname", m.value("myhostname")).With("postmaster", "postmaster@"+origin)
	c.reportConverted("myhostname", "hostname")
	c.reportConverted("mydomain", "its value is substituted wherever other parameters refer to it")
	c.reportConverted("myorigin", "appended to addresses that have no domain")
	if cert := m.value("smtpd_tls_cert_file"); cert != "" && cert != "none" {
		key := m.value("smtpd_tls_key_file")
		tls := migrate.Mapping{}.With("cert", c.resolveQueuePath(cert)).With("key", c.resolveQueuePath(key))
		if ca := m.value("smtpd_tls_CAfile"); ca != "" && (isEnabled(m, "smtpd_tls_ask_ccert") || isEnabled(m, "smtpd_tls_req_ccert")) {
			tls = tls.With("clients", c.resolveQueuePath(ca))
		}
		sections = sections.With("tls", tls)
		c.reportConverted("smtpd_tls_cert_file", "tls.cert")
		c.reportConverted("smtpd_tls_key_file", "tls.key")
		c.reportConverted("smtpd_tls_CAfile", "converted to tls.clients if client certificates are requested")
		c.reportConverted("smtpd_tls_ask_ccert", "tls.clients")
	} else if chain := splitList(m.value("smtpd_tls_chain_files")); len(chain) > 0 {
		// The first file has the key. The certificate follows in the same file or in the next.
		cert := chain[0]
		if len(chain) > 1 && !slices.ContainsFunc(c.readTable(cert), func(pair logicalLine) bool { return strings.Contains(pair.text, "BEGIN CERTIFICATE") }) {
			cert = chain[1]
		}
		sections = sections.With("tls", migrate.Mapping{}.With("cert", cert).With("key", chain[0]))
		c.reportConverted("smtpd_tls_chain_files", "tls")
		if len(chain) > 2 || (len(chain) == 2 && cert == chain[0]) {
			c.report(m, "smtpd_tls_chain_files", migrate.Changed, "only the first key and its certificate file are used; see certificates")
		}
	}
	limits := migrate.Mapping{}
	if size := m.value("message_size_limit"); size == "0" {
		limits = limits.With("message", "1TB")
	} else if m.isValid("message_size_limit") {
		limits = limits.With("message", size)
	}
	c.reportConverted("message_size_limit", "limits.message")
	// Each pair is a Postfix parameter and its key in the limits section.
	for _, pair := range [][2]string{
		{"smtpd_recipient_limit", "recipients"}, {"smtpd_client_connection_count_limit", "per_client"}, {"hopcount_limit", "received"},
	} {
		value := m.value(pair[0])
		n, err := strconv.Atoi(value)
		if _, set := m.find(pair[0]); !set || err != nil || n <= 0 { // reportUnconverted lists a value that is set
			continue
		}
		if pair[1] == "recipients" && n < minRecipients {
			c.report(m, pair[0], migrate.MorePermissive,
				"limits.recipients is raised to its minimum of "+strconv.Itoa(minRecipients)+" (RFC 5321, section 4.5.3.1.8)")
			n = minRecipients
		}
		limits = limits.With(pair[1], strconv.Itoa(n))
		c.reportConverted(pair[0], "limits."+pair[1])
	}
	c.result.Sections = sections.With("limits", limits)
}

// minRecipients is the smallest allowed value of limits.recipients.
const minRecipients = 100
