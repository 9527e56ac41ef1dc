package sendmail

import (
	"strconv"
	"strings"

	"quorumta/internal/config/migrate"
)

// Source specifies the input of a conversion.
type Source struct {
	// Path is the path of sendmail.mc, or of the sendmail.cf generated from it.
	Path string
	// Hostname is the machine's host name, used if the file does not set one.
	Hostname string
	// Programs is the socket for the sendmail command, or empty if the node has none.
	Programs string
}

// conversion holds the state of one call to Convert.
type conversion struct {
	Source
	macros   []macro
	reported map[int]bool
	result   *migrate.Result
	host     string
	// local and relayed match recipients in local domains and in relay domains.
	local, relayed migrate.Expression
}

// Convert reads a Sendmail configuration and returns the equivalent configuration with its import report.
func Convert(s Source) (*migrate.Result, error) {
	all, err := readMacros(s.Path)
	if err != nil {
		return nil, err
	}
	c := &conversion{Source: s, macros: all, reported: map[int]bool{}, result: &migrate.Result{}, host: s.Hostname}
	c.convertGeneral()
	c.convertDomains()
	c.convertListeners()
	c.convertMilters()
	c.convertPolicy()
	c.convertRewrites()
	c.convertRouting()
	c.result.ListenForPrograms(s.Programs, "")
	c.result.AcceptPrograms()
	c.reportUnconverted()
	return c.result, nil
}

// note adds the outcome for macro i to the report.
func (c *conversion) note(i int, fate migrate.Fate, why string) {
	c.reported[i] = true
	s := &c.macros[i]
	c.result.Note(migrate.Line{File: c.Path, Line: s.line, What: s.text, Fate: fate, Why: why})
}

// findMacro returns the index of the last call of the named macro whose first argument is first, or -1. An
// empty first matches any argument.
func (c *conversion) findMacro(name, first string) int {
	for i := len(c.macros) - 1; i >= 0; i-- {
		if c.macros[i].name == name && (first == "" || c.macros[i].arg(0) == first) {
			return i
		}
	}
	return -1
}

// useDefine returns the value of define(name, …), or "", and reports the macro as converted.
func (c *conversion) useDefine(name, why string) string {
	i := c.findMacro("define", name)
	if i < 0 {
		return ""
	}
	c.note(i, migrate.Taken, why)
	return strings.Trim(c.macros[i].arg(1), "`'")
}

// useFeature returns the second argument of FEATURE(name, …) and whether the feature is enabled, and reports
// the macro as converted.
func (c *conversion) useFeature(name, why string) (argument string, on bool) {
	i := c.findMacro("FEATURE", name)
	if i < 0 {
		return "", false
	}
	c.note(i, migrate.Taken, why)
	return c.macros[i].arg(1), true
}

// useAll returns the words in the arguments of all calls of the named macro, and reports the calls as
// converted.
func (c *conversion) useAll(name, why string) (list []string) {
	for i := range c.macros {
		if c.macros[i].name == name {
			c.note(i, migrate.Taken, why)
			list = append(list, strings.Fields(strings.Join(c.macros[i].args, " "))...)
		}
	}
	return list
}

// convertGeneral converts the node-wide settings: host name, TLS, limits, retries and delay warnings.
func (c *conversion) convertGeneral() {
	if name := strings.TrimPrefix(c.useDefine("confDOMAIN_NAME", "hostname"), "$w."); name != "" && !strings.Contains(name, "$") {
		c.host = name
	}
	r := migrate.Row{}.With("hostname", c.host).With("postmaster", "postmaster@"+c.host)
	if cert := c.useDefine("confSERVER_CERT", "tls.cert"); cert != "" && migrate.FileMayExist(cert) {
		key := c.useDefine("confSERVER_KEY", "tls.key")
		if key == "" {
			key = cert
		}
		r = r.With("tls", migrate.Row{}.With("cert", cert).With("key", key))
	}
	limits := migrate.Row{}
	if n, err := strconv.Atoi(c.useDefine("confMAX_MESSAGE_SIZE", "limits.message")); err == nil && n > 0 {
		limits = limits.With("message", strconv.Itoa(n))
	}
	if n, err := strconv.Atoi(c.useDefine("confMAX_RCPTS_PER_MESSAGE", "converted to limits.recipients, which has a minimum of 100")); err == nil && n > 0 {
		limits = limits.With("recipients", strconv.Itoa(max(100, n)))
	}
	if len(limits) > 0 {
		r = r.With("limits", limits)
	}
	if life := c.useDefine("confTO_QUEUERETURN", "retry"); life != "" {
		r = r.With("retry", []migrate.Row{migrate.Row{}.With("name", "default").With("steps", []string{"F 1h 10m", "F " + life + " 1h"})})
	}
	if warn := c.useDefine("confTO_QUEUEWARN", "dsn.warn_after"); warn != "" && warn != "0" {
		r = r.With("dsn", migrate.Row{}.With("warn_after", []string{warn}))
	}
	c.result.Sections = r
}

// convertDomains builds the conditions for local domains and relay domains.
func (c *conversion) convertDomains() {
	names := append([]string{c.host, "localhost"}, c.useAll("LOCAL_DOMAIN", "lists.local")...)
	domain := migrate.Member("rcpt.domain")
	c.local = migrate.Relation(domain, "in", c.result.List("local", names))
	files := c.useAll("CW_FILE", "lists.local_host_names")
	if _, on := c.useFeature("use_cw_file", "lists.local_host_names"); on {
		files = append(files, "/etc/mail/local-host-names")
	}
	for _, file := range files {
		c.local = migrate.Or(c.local, migrate.Relation(domain, "in", c.result.List("local_host_names", migrate.Row{}.With("file", file))))
	}
	c.relayed = migrate.Never()
	if names := c.useAll("RELAY_DOMAIN", "mail for these domains is accepted from any client"); len(names) > 0 {
		all := names
		for _, name := range names {
			all = append(all, "*."+name)
		}
		c.relayed = migrate.Relation(domain, "in", c.result.List("relayed", all))
	}
}

// convertListeners adds a listener for each DAEMON_OPTIONS macro, or for Sendmail's default ports if there is
// none.
func (c *conversion) convertListeners() {
	machine := strings.TrimPrefix(c.result.Net("machine", []string{"127.0.0.0/8", "::1"}).Text, "nets.")
	tls := ""
	if c.result.Sections.Get("tls") != nil {
		tls = "offer"
	}
	names := migrate.Names{migrate.Programs: 1}
	add := func(name, address string) {
		row := migrate.Row{}.With("name", names.New(name)).With("address", address).With("tls", tls)
		c.result.Listeners = append(c.result.Listeners, append(row, migrate.Key{Name: "submission", Value: migrate.Row{}.With("from", machine)}))
	}
	ports := map[string]string{"smtp": "25", "submission": "587", "smtps": "465", "": "25"}
	found := false
	for i := range c.macros {
		if c.macros[i].name != "DAEMON_OPTIONS" {
			continue
		}
		found = true
		options := map[string]string{}
		for part := range strings.SplitSeq(strings.Join(c.macros[i].args, ","), ",") {
			key, value, _ := strings.Cut(strings.TrimSpace(part), "=")
			options[strings.ToLower(key)] = value
		}
		port := options["port"]
		if named := ports[port]; named != "" {
			port = named
		}
		address := options["addr"]
		if strings.Contains(address, ":") {
			address = "[" + address + "]"
		}
		if options["family"] == "inet6" && address == "" {
			c.note(i, migrate.Taken, "covered by the listener on all addresses")
			continue
		}
		add("port"+port, address+":"+port)
		c.note(i, migrate.Taken, "listeners")
	}
	if !found {
		add("port25", ":25")
	}
	if _, none := c.useFeature("no_default_msa", "listeners"); !none && !found {
		add("port587", ":587")
	}
}

// convertMilters adds a filter for each INPUT_MAIL_FILTER and MAIL_FILTER macro.
func (c *conversion) convertMilters() {
	for i := range c.macros {
		s := &c.macros[i]
		if s.name != "INPUT_MAIL_FILTER" && s.name != "MAIL_FILTER" {
			continue
		}
		options := map[string]string{}
		for part := range strings.SplitSeq(strings.Join(s.args[min(1, len(s.args)):], ","), ",") {
			key, value, _ := strings.Cut(strings.TrimSpace(part), "=")
			options[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
		kind, at, _ := strings.Cut(options["S"], ":")
		switch kind {
		case "local", "unix":
		case "inet":
			port, host, _ := strings.Cut(at, "@")
			if host == "" || host == "localhost" {
				host = "127.0.0.1"
			}
			at = host + ":" + port
		default:
			c.note(i, migrate.Open, "the milter is omitted because its socket address cannot be parsed: "+options["S"])
			continue
		}
		row := migrate.Row{}.With("name", migrate.Identifier(s.arg(0))).With("milter", at)
		if options["F"] == "" {
			row = row.With("on_error", "skip")
		}
		c.result.Filters = append(c.result.Filters, row)
		c.note(i, migrate.Taken, "filters")
	}
}

// notNeeded maps macros and features that need no conversion to the reason.
var notNeeded = map[string]string{
	"include": "the included macros are used only by Sendmail's m4 build", "VERSIONID": "it is only a comment", "OSTYPE": "quorumta is a single binary", "DOMAIN": "it refers to a site-specific m4 file, which is not read",
	"MAILER": "routers and transports determine how mail is delivered", "LOCAL_CONFIG": "it is an m4 directive", "divert": "it is an m4 directive", "ifdef": "it is an m4 directive",
	"undefine": "options are off unless you configure them",
	"smrsh":    "commands are run without a shell", "local_procmail": "delivery to local mailboxes is not converted", "always_add_domain": "listeners[].submission qualifies addresses that have no domain",
	"redirect": "an alias can reject mail with :fail:", "delay_checks": "client and sender checks are evaluated at RCPT time", "nouucp": "UUCP is not supported", "access_db": "policy",
	"no_default_msa": "listeners", "nocanonify": "host names in addresses are never canonicalized through DNS", "msp": "quorumta provides its own sendmail command",
}

// reportUnconverted adds a report line for each macro that has none yet.
func (c *conversion) reportUnconverted() {
	for i := range c.macros {
		s := &c.macros[i]
		name := s.name
		if name == "FEATURE" {
			name = s.arg(0)
		}
		why, known := notNeeded[name]
		switch {
		case c.reported[i]:
		case known:
			c.note(i, migrate.Taken, "not needed: "+why)
		case name == "promiscuous_relay":
			c.note(i, migrate.Stricter, "an open relay is never generated; list the networks that may relay in nets, and accept them in policy.rcpt")
		default:
			c.note(i, migrate.LeftOut, "there is no equivalent setting, so it is ignored")
		}
	}
}
