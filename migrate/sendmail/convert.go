package sendmail

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// Source specifies the input of a conversion.
type Source struct {
	// Path is the path of sendmail.mc, or of the sendmail.cf generated from it.
	Path string
	// Hostname is the machine's host name, used if the file does not set one.
	Hostname string
	// Resolve looks up the canonical names of next hops. If it is nil, none is treated as an alias.
	Resolve func(hosts []string) migrate.CanonicalNames
	// SendmailSocket is the socket for the sendmail command, or empty if the node has none.
	SendmailSocket string
	// M4 is the path of m4, or empty to use the built-in parser.
	M4 string
}

// conversion holds the state of one call to Convert.
type conversion struct {
	Source
	// smarthosts and tableHosts list the names in brackets in settings such as SMART_HOST and in the mailertable.
	// Sendmail replaces only such names by their canonical ones.
	smarthosts, tableHosts []string
	*parsedConfig
	reported map[*macroCall]bool
	result   *migrate.Result
	host     string
	// local holds Sendmail's class w, and virtual its class VirtHost.
	local, virtual class
	// access is the access database, if it is enabled.
	access table
	// files lists the tables and class files that were read.
	files []string
	// listeners holds the listeners' addresses, with the daemon flags of each.
	listeners []listener
}

// Convert reads a Sendmail configuration and returns the equivalent configuration with its import report.
func Convert(s Source) (*migrate.Result, error) {
	c, err := convert(s)
	if err != nil {
		return nil, err
	}
	return c.result, nil
}

// convert runs a conversion and returns its state.
func convert(s Source) (*conversion, error) {
	config, err := readConfig(s.Path, s.M4)
	if err != nil {
		return nil, err
	}
	c := &conversion{Source: s, parsedConfig: config, reported: map[*macroCall]bool{}, result: &migrate.Result{}, host: s.Hostname}
	if c.Expanded {
		c.result.Parser = s.M4
	} else if c.Fallback != "" {
		c.result.Parser = migrate.BuiltInParser + ", because " + c.Fallback
	}
	c.addImpliedCalls()
	c.convertGeneral()
	c.convertDomains()
	c.convertListeners()
	c.convertMilters()
	c.convertPolicy()
	c.convertHeaderChecks()
	c.convertRewrites()
	c.convertRouting()
	c.convertSMTPTransport()
	c.result.AddLocalListener(s.SendmailSocket, "")
	unknown := migrate.And(c.inClass(c.local, "rcpt.domain"), migrate.Not(migrate.Member("rcpt.known"))) // the command exits with 67
	c.result.ExemptLocalListener(migrate.Step{Name: "unknown users", If: unknown, Action: "reject", Reply: "550 5.1.1 User unknown"})
	c.result.RemoveHeaders("Return-Path")
	c.reportSubmissionProgram()
	c.reportUnconverted()
	return c, nil
}

// addImpliedCalls replaces the calls that stand for others. They keep the text and location of the original.
func (c *conversion) addImpliedCalls() {
	var all []macroCall
	for _, call := range c.Calls {
		implied := [][]string{append([]string{call.Name}, call.Args...)}
		switch first := call.Arg(0); {
		case call.Name == "MASQUERADE_AS":
			implied = [][]string{{"define", "MASQUERADE_NAME", first}}
		case call.Name == "undefine":
			implied = [][]string{{"define", first, ""}}
		case call.Name == "FEATURE" && first == "blacklist_recipients":
			implied = [][]string{{"FEATURE", "blocklist_recipients"}}
		case call.Name == "FEATURE" && first == "nullclient":
			hub := call.Arg(1)
			implied = [][]string{
				{"define", "ALIAS_FILE", ""}, {"define", "MAIL_HUB", hub}, {"define", "SMART_HOST", hub}, {"define", "confFORWARD_PATH", ""},
				{"define", "MASQUERADE_NAME", hub}, {"FEATURE", "allmasquerade"}, {"FEATURE", "masquerade_envelope"}, {"MAILER", "smtp"},
			}
		case !c.Expanded && call.Name == "DOMAIN" && first == "generic":
			implied = [][]string{{"FEATURE", "redirect"}, {"FEATURE", "use_cw_file"}, {"EXPOSED_USER", "root"}}
		}
		for _, words := range implied {
			call.Name = words[0]
			call.Args = words[1:]
			all = append(all, call)
		}
	}
	c.Calls = all
}

// report adds the outcome for a call to the report. It does nothing if call is nil.
func (c *conversion) report(call *macroCall, outcome migrate.Outcome, reason string) {
	if call != nil {
		c.reported[call] = true
		c.result.AddEntry(migrate.ReportEntry{File: call.File, Line: call.Line, Option: call.Text, Outcome: outcome, Reason: reason})
	}
}

// reportDefault reports a difference between Sendmail's defaults and the generated configuration.
func (c *conversion) reportDefault(setting string, outcome migrate.Outcome, reason string) {
	c.result.AddEntry(migrate.ReportEntry{File: c.Path, Option: setting + " (default)", Outcome: outcome, Reason: reason})
}

// reportGeneral reports a difference that every import from Sendmail has.
func (c *conversion) reportGeneral(setting, reason string) {
	c.result.ReportGeneral(c.Path, setting+" (default)", reason)
}

// callsOf returns the calls of the named macro. If first is given, it must be their first argument.
func (c *conversion) callsOf(name string, first ...string) (calls []*macroCall) {
	for i := range c.Calls {
		if call := &c.Calls[i]; call.Name == name && (first == nil || slices.Contains(first, call.Arg(0))) {
			calls = append(calls, call)
		}
	}
	return calls
}

// lastCall returns the last call of the named macro with the given first argument, or nil. It reports the earlier
// ones as overridden.
func (c *conversion) lastCall(name, first string) (last *macroCall) {
	for _, call := range c.callsOf(name, first) {
		c.report(last, migrate.Converted, migrate.NotNeededPrefix+"a later line overrides it")
		last = call
	}
	return last
}

// definition returns the value of a variable and the call that sets it. A call that sets it to nothing is reported.
func (c *conversion) definition(name string) (string, *macroCall) {
	call := c.lastCall("define", name)
	if call == nil {
		return "", nil
	}
	if call.Arg(1) == "" {
		c.report(call, migrate.Converted, migrate.NotNeededPrefix+"the setting is empty")
	}
	return call.Arg(1), call
}

// claimFeature reports whether a feature without arguments is enabled, and claims its call.
func (c *conversion) claimFeature(name, reason string) bool {
	call := c.lastCall("FEATURE", name)
	c.report(call, migrate.Converted, reason)
	return call != nil
}

// expandHost replaces the macros for the parts of the host name in text.
func (c *conversion) expandHost(text string) string {
	short, domain, _ := strings.Cut(c.host, ".")
	return strings.NewReplacer("$j", c.host, "$w", short, "$m", domain).Replace(text)
}

var (
	// hostName matches a host name or an IPv4 address.
	hostName = lazyregexp.New(`^\w([\w.-]*\w)?$`)
	// durationPattern matches the durations that both programs write in the same way.
	durationPattern = lazyregexp.New(`^[1-9]\d*[mhd]$`)
)

// convertGeneral converts the node-wide settings: host name, TLS, limits, retries and delay warnings.
func (c *conversion) convertGeneral() {
	if name, call := c.definition("confDOMAIN_NAME"); hostName.MatchString(c.expandHost(name)) {
		c.host = strings.ToLower(c.expandHost(name))
		c.report(call, migrate.Converted, "hostname")
	}
	sections := migrate.Mapping{}.With("hostname", c.host).With("postmaster", "postmaster@"+c.host)
	if cert, call := c.definition("confSERVER_CERT"); strings.HasPrefix(cert, "/") && !strings.Contains(cert, ",") {
		key, keyCall := c.definition("confSERVER_KEY")
		sections = sections.With("tls", migrate.Mapping{}.With("cert", cert).With("key", cmp.Or(key, cert)))
		c.report(call, migrate.Converted, "tls.cert")
		c.report(keyCall, migrate.Converted, "tls.key")
	}
	var limits migrate.Mapping
	for _, l := range []struct {
		variable, key string
		minimum       int
	}{{"confMAX_MESSAGE_SIZE", "message", 1}, {"confMAX_RCPTS_PER_MESSAGE", "recipients", 100}, {"confMAX_HOP", "received", 1}} {
		value, call := c.definition(l.variable)
		if n, err := strconv.Atoi(value); err == nil && n >= l.minimum {
			limits = limits.With(l.key, strconv.Itoa(n))
			c.report(call, migrate.Converted, "limits."+l.key)
		} else if err == nil && n > 0 {
			limits = limits.With(l.key, strconv.Itoa(l.minimum))
			c.report(call, migrate.MorePermissive, "limits."+l.key+" is set to its minimum of "+strconv.Itoa(l.minimum))
		}
	}
	if size, call := c.definition("confMAX_MESSAGE_SIZE"); size == "" || size == "0" {
		limits = limits.With("message", "1TB")
		c.report(call, migrate.Converted, "limits.message")
	}
	sections = sections.With("limits", limits)
	lifetime := c.timeout("confTO_QUEUERETURN", "5d", "retry")
	// Retry at a fixed interval of 30 minutes until the queue lifetime ends.
	sections = sections.With("retry", []migrate.Mapping{migrate.Mapping{}.With("name", "default").WithRetrySteps("F " + lifetime + " 30m")})
	c.result.Sections = sections.With("dsn", c.convertBounces())
}

// convertBounces returns the dsn section.
func (c *conversion) convertBounces() migrate.Mapping {
	warnings := []string{c.timeout("confTO_QUEUEWARN", "4h", "dsn.warn_after")}
	if value, call := c.definition("confTO_QUEUEWARN"); strings.TrimRight(value, "smhdw") == "0" {
		warnings = []string{}
		c.report(call, migrate.Converted, "dsn.warn_after")
	}
	dsn := migrate.Mapping{{Name: "warn_after", Value: warnings}}
	if flags, _ := c.definition("confPRIVACY_FLAGS"); !strings.Contains(flags, "nobodyreturn") {
		dsn = dsn.With("return", "full")
	}
	if call := c.lastCall("define", "confDOUBLE_BOUNCE_ADDRESS"); call != nil && call.Arg(1) == "" && !strings.HasPrefix(call.Text, "undefine") {
		dsn = dsn.With("double_bounce", "discard")
		c.report(call, migrate.Converted, "dsn.double_bounce")
	}
	return dsn
}

// timeout returns the duration that a variable is set to, or otherwise. key is the setting that it converts to.
func (c *conversion) timeout(variable, otherwise, key string) string {
	value, call := c.definition(variable)
	if count, ok := strings.CutSuffix(value, "w"); ok {
		if weeks, err := strconv.Atoi(count); err == nil {
			value = strconv.Itoa(7*weeks) + "d"
		}
	}
	if !durationPattern.MatchString(value) {
		return otherwise
	}
	c.report(call, migrate.Converted, key)
	return value
}

// convertDomains reads the classes of local and virtual domains.
func (c *conversion) convertDomains() {
	c.local = c.readClass("LOCAL_DOMAIN", "local", c.host, "localhost")
	file, call := c.definition("confCW_FILE")
	if feature := c.lastCall("FEATURE", "use_cw_file"); feature != nil {
		c.addClassFile(&c.local, feature, cmp.Or(file, c.settingsFile("local-host-names")))
	}
	c.report(call, migrate.Converted, "it names the file for FEATURE(`use_cw_file')")
	c.reportGeneral("class w", "Sendmail also treats the names and addresses of the machine's network interfaces as local; add those that receive mail to lists.local")
	c.virtual = c.readClass("VIRTUSER_DOMAIN", "virtual")
}
