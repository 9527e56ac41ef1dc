package postfix

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/config/migrate"
)

// Source specifies the input of a conversion.
type Source struct {
	// Main is the path of main.cf, and Master that of master.cf. Without Master there is one listener, on port
	// 25.
	Main, Master string
	// Hostname is the machine's host name, used if main.cf does not set myhostname.
	Hostname string
	// LeaveOut omits restrictions and routing tables that cannot be converted, instead of deferring the mail
	// that they apply to.
	LeaveOut bool
	// Programs is the socket for the sendmail command, or empty if the node has none.
	Programs string
}

// conversion holds the state of one call to Convert.
type conversion struct {
	Source
	main     *parameters
	services []service
	result   *migrate.Result
	// reported holds the settings that already have a report line.
	reported map[setting]bool
	// tableLines caches the lines of table files by path.
	tableLines map[string][]logicalLine
	// relayGuarded caches the result of preventsRelaying for each service.
	relayGuarded map[*parameters]bool
	// filtered is set once a rule can send mail to a content filter.
	filtered bool
	// verifies is set once a rule uses address verification, and needsHop once a pipe command uses $nexthop.
	verifies, needsHop bool
}

// Convert reads a Postfix configuration and returns the equivalent configuration with its import report.
func Convert(s Source) (*migrate.Result, error) {
	main, err := readMain(s.Main, s.Hostname)
	if err != nil {
		return nil, err
	}
	c := &conversion{Source: s, main: main, result: &migrate.Result{}, reported: map[setting]bool{}, relayGuarded: map[*parameters]bool{}}
	c.services = defaultServices(main, s.Main)
	if s.Master != "" {
		if c.services, err = readMaster(s.Master, main); err != nil {
			return nil, err
		}
	}
	c.convertGeneral()
	c.convertListeners()
	c.convertPolicy()
	c.result.ListenForPrograms(s.Programs, main.value("myorigin"))
	c.convertContentChecks()
	c.convertMilters()
	c.convertRateLimits()
	c.result.AcceptPrograms(c.contentFilterSteps(c.serviceParameters("pickup"))...)
	c.convertRewrites()
	c.convertRouting()
	c.convertRetries()
	c.reportUnconverted()
	return c.result, nil
}

// note adds the outcome for a parameter to the report. A parameter that is not set explicitly is reported only
// if the outcome is Stricter or LeftOut.
func (c *conversion) note(p *parameters, name string, fate migrate.Fate, why string) {
	s, ok := p.find(name)
	if !ok {
		if fate != migrate.Stricter && fate != migrate.LeftOut {
			return
		}
		s = setting{name: name, text: p.raw(name), file: c.Main, line: 1}
	}
	c.reported[s] = true
	c.result.Note(migrate.Line{File: s.file, Line: s.line, What: s.name + " = " + s.text, Fate: fate, Why: why})
}

// noteConverted reports a main.cf parameter as fully converted.
func (c *conversion) noteConverted(name, why string) { c.note(c.main, name, migrate.Taken, why) }

// isEnabled reports whether a boolean parameter is "yes".
func isEnabled(p *parameters, name string) bool { return p.value(name) == "yes" }

// convertGeneral converts the node-wide settings: host name, postmaster, TLS and limits.
func (c *conversion) convertGeneral() {
	m := c.main
	r := migrate.Row{}.With("hostname", m.value("myhostname")).With("postmaster", "postmaster@"+m.value("myorigin"))
	c.noteConverted("myhostname", "hostname")
	c.noteConverted("mydomain", "its value is substituted wherever other parameters refer to it")
	c.noteConverted("myorigin", "used in the postmaster address and as the domain of listeners[].submission")
	if origin := m.value("myorigin"); strings.HasPrefix(origin, "/") {
		name := m.value("myhostname")
		if lines := c.readTable(origin); len(lines) > 0 {
			name = lines[0].text
		}
		s := c.main.set["myorigin"]
		s.text = name
		c.main.set["myorigin"], c.reported[s] = s, true
		r = migrate.Row{}.With("hostname", m.value("myhostname")).With("postmaster", "postmaster@"+name)
	}
	if cert := m.value("smtpd_tls_cert_file"); cert != "" && cert != "none" {
		key := m.value("smtpd_tls_key_file")
		tls := migrate.Row{}.With("cert", c.resolve(cert)).With("key", c.resolve(key))
		if ca := m.value("smtpd_tls_CAfile"); ca != "" && (isEnabled(m, "smtpd_tls_ask_ccert") || isEnabled(m, "smtpd_tls_req_ccert")) {
			tls = tls.With("clients", c.resolve(ca))
		}
		r = r.With("tls", tls)
		c.noteConverted("smtpd_tls_cert_file", "tls.cert")
		c.noteConverted("smtpd_tls_key_file", "tls.key")
		c.noteConverted("smtpd_tls_CAfile", "converted to tls.clients if client certificates are requested")
		c.noteConverted("smtpd_tls_ask_ccert", "tls.clients")
	} else if chain := words(m.value("smtpd_tls_chain_files")); len(chain) > 0 {
		cert := chain[0]
		if len(chain) > 1 && !slices.ContainsFunc(c.readTable(cert), func(l logicalLine) bool { return strings.Contains(l.text, "BEGIN CERTIFICATE") }) {
			cert = chain[1]
		}
		r = r.With("tls", migrate.Row{}.With("cert", cert).With("key", chain[0]))
		c.noteConverted("smtpd_tls_chain_files", "tls")
	}
	if isEnabled(m, "append_dot_mydomain") {
		c.note(m, "append_dot_mydomain", migrate.LeftOut, "mydomain is not appended to domains without a dot; only addresses with no domain at all are qualified")
	}
	limits := migrate.Row{}
	if size := m.value("message_size_limit"); size == "0" {
		limits = limits.With("message", "1TB")
	} else {
		limits = limits.With("message", size)
	}
	c.noteConverted("message_size_limit", "limits.message")
	for _, l := range [][2]string{{"smtpd_recipient_limit", "recipients"}, {"smtpd_client_connection_count_limit", "per_client"}, {"hopcount_limit", "received"}} {
		value := m.value(l[0])
		n, err := strconv.Atoi(value)
		if _, set := m.find(l[0]); !set || err != nil || n <= 0 {
			continue
		}
		if l[1] == "recipients" && n < minRecipients {
			c.note(m, l[0], migrate.Partly, "limits.recipients is raised to its minimum of "+strconv.Itoa(minRecipients)+" (RFC 5321, section 4.5.3.1.8)")
			n = minRecipients
		}
		limits = limits.With(l[1], strconv.Itoa(n))
		c.noteConverted(l[0], "limits."+l[1])
	}
	c.result.Sections = r.With("limits", limits)
}

// minRecipients is the smallest allowed value of limits.recipients.
const minRecipients = 100

var (
	// restrictingParameter matches the names of parameters that block mail.
	restrictingParameter = regexp.MustCompile(`^(smtpd_(proxy_filter|tls_req_ccert|sasl_exceptions_networks)|\w+_checks|postscreen_\w+_enable)$`)
	// routingParameter matches the names of parameters that affect routing.
	routingParameter = regexp.MustCompile(`^(\w*(transport|command|canonical|alias|generic|bcc|relayhost)_maps|always_bcc|relayhost|smtp_fallback_relay|fallback_relay|defer_transports|forward_path)$`)
)

// reportUnconverted adds a report line for each parameter that has none yet, and for each unsupported inet
// service.
func (c *conversion) reportUnconverted() {
	all := []*parameters{c.main}
	for _, s := range c.services {
		if s.text == "smtpd" && s.kind == "inet" || s.text == "cleanup" || s.text == "smtp" && (builtIn[s.name] != "" || c.usesTransport(s.name)) {
			all = append(all, s.options)
		}
	}
	mentioned := c.referencedParameters()
	for _, p := range all {
		for _, name := range p.order {
			s := p.set[name]
			why, known := notNeeded[name]
			switch {
			case c.reported[s]:
			case known:
				c.note(p, name, migrate.Taken, "not needed: "+why)
			case p.parent == nil && mentioned[name]:
				c.note(p, name, migrate.Taken, "its value is substituted wherever other parameters refer to it")
			case p.value(name) == "":
				c.note(p, name, migrate.Taken, "not needed: the value is empty")
			case restrictingParameter.MatchString(name):
				c.note(p, name, migrate.Open, "there is no equivalent setting"+migrate.OmittedAndAccepted)
			case routingParameter.MatchString(name):
				c.note(p, name, migrate.Elsewhere, migrate.NoEffect)
			default:
				c.note(p, name, migrate.LeftOut, migrate.NoEffect)
			}
		}
	}
	for _, s := range c.services {
		if s.kind == "inet" && s.text != "smtpd" && s.text != "postscreen" {
			c.result.Note(migrate.Line{File: s.file, Line: s.line, What: s.name + " " + s.text, Fate: migrate.LeftOut, Why: "the " + s.text + " service has no equivalent listener type"})
		}
	}
}

// reference matches a reference to another parameter, such as $name or ${name}.
var reference = regexp.MustCompile(`\$[{(]?(\w+)`)

// referencedParameters returns the names of the parameters that other parameters refer to.
func (c *conversion) referencedParameters() map[string]bool {
	names := map[string]bool{}
	add := func(p *parameters) {
		for _, s := range p.set {
			for _, m := range reference.FindAllStringSubmatch(s.text, -1) {
				names[m[1]] = true
			}
		}
	}
	add(c.main)
	for _, s := range c.services {
		add(s.options)
	}
	return names
}
