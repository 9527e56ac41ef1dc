package exim

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// Source specifies the input of a conversion.
type Source struct {
	// Path is the path of the Exim configuration file.
	Path string
	// Hostname is the machine's host name, used if the file does not set primary_hostname.
	Hostname string
	// OmitUnsupported omits restrictions and routers that cannot be converted, instead of deferring the mail that
	// they apply to.
	OmitUnsupported bool
	// SendmailSocket is the socket for the sendmail command, or empty if the node has none.
	SendmailSocket string
	// Program is the path of Exim, or empty to use the built-in parser.
	Program string
	// Certificate and Key name the files that replace the certificate which Exim generates if it has none.
	Certificate, Key string
	// Resolve looks up the canonical names of next hops. If it is nil, none is treated as an alias.
	Resolve func(hosts []string) migrate.CanonicalNames
}

// conversion holds the state of one call to Convert.
type conversion struct {
	Source
	file   *configFile
	result *migrate.Result
	// knownVars holds the ACL variables whose values can be inlined.
	knownVars map[string]migrate.Expression
	// failedVars holds the error for each ACL variable whose value cannot be converted.
	failedVars map[string]error
	// submission holds the settings from "control = submission", or nil if it is not used.
	submission migrate.Mapping
	// removesSender is set if submissions lose their Sender header.
	removesSender bool
	// addedHeaders holds the names of the headers that ACLs add.
	addedHeaders []string
	// senders is the expression for the users who may send from an address.
	senders  migrate.Expression
	reported map[configLine]bool
	// skippedDrivers holds the routers and transports whose options need no report lines of their own.
	skippedDrivers map[configLine]bool
	// fileChecks records, for each path that a condition tests, whether it existed at import time.
	fileChecks map[string]bool
	// lookupData holds $domain_data and $local_part_data, if the current router obtains them from a lookup.
	lookupData map[string]func() migrate.Expression
	// owners maps each option line to the name of its driver or the verb of its ACL statement.
	owners map[configLine]string
	// depth is the nesting depth of the ACL or named list being converted.
	depth int
	// caveats holds the differences in the option being converted. They are reported with its outcome.
	caveats []caveat
	// skippedTransports holds the transports that no converted router delivers through. hasPlaceholder is set once a router
	// cannot be converted, whose replacement may need any transport.
	skippedTransports map[string]bool
	hasPlaceholder    bool
	// The first pass collects namesToResolve, and the second has their canonical names.
	namesToResolve []string
	canonical      migrate.CanonicalNames
	// credentialsUseHost is set if the outbound credentials depend on $host, and hostTables lists the files in which
	// that is looked up.
	credentialsUseHost bool
	hostTables         []string
}

// caveat is a difference between an option and its conversion.
type caveat struct {
	outcome migrate.Outcome
	reason  string
}

// Convert reads an Exim configuration and returns the equivalent configuration with its import report.
func Convert(s Source) (*migrate.Result, error) {
	c, err := convert(s)
	if err != nil {
		return nil, err
	}
	return c.result, nil
}

// convert runs a conversion and returns its state.
func convert(s Source) (*conversion, error) {
	f, err := readConfig(s.Path, s.Program)
	if err != nil {
		return nil, err
	}
	c := convertFile(s, f, nil, nil)
	var canonical migrate.CanonicalNames
	if s.Resolve != nil {
		canonical = s.Resolve(c.namesToResolve)
	}
	// The tables, keys and differences of unused transports must not matter.
	if unused := c.unusedTransports(); len(unused)+len(canonical) > 0 {
		c = convertFile(s, f, unused, canonical)
	}
	return c, nil
}

// unusedTransports returns the converted transports that no router needs.
func (c *conversion) unusedTransports() map[string]bool {
	if c.hasPlaceholder || len(c.result.Routers) == 0 {
		return nil
	}
	unused := map[string]bool{}
	for _, t := range c.result.Transports {
		unused[t.Get("name").(string)] = true
	}
	for _, r := range c.result.Routers {
		redirect, _ := r.Get("redirect").(migrate.Mapping)
		for _, value := range []any{r.Get("transport"), r.Get("accept"), redirect.Get("pipe_transport"), redirect.Get("file_transport")} {
			name, _ := value.(string)
			delete(unused, name)
		}
		if r.Get("transport") == nil && (r.Get("hosts") != nil || r.Get("mx") != nil) {
			delete(unused, "smtp")
		}
	}
	return unused
}

// convertFile converts a parsed configuration, except for the unused transports.
func convertFile(s Source, f *configFile, unused map[string]bool, canonical migrate.CanonicalNames) *conversion {
	c := &conversion{
		Source: s, file: f, skippedTransports: unused, result: &migrate.Result{}, knownVars: map[string]migrate.Expression{},
		failedVars: map[string]error{}, reported: map[configLine]bool{}, fileChecks: map[string]bool{}, skippedDrivers: map[configLine]bool{},
	}
	c.canonical = canonical
	c.owners = lineOwners(f)
	c.result.Parser = s.Program + " -bP"
	if f.Fallback != "" {
		c.result.Parser = migrate.BuiltInParser + ", because " + f.Fallback
	}
	c.convertGeneral()
	c.convertAuthenticators()
	c.convertACLs()
	c.convertListeners()
	c.addLocalListener()
	c.convertRemovedHeaders()
	c.result.SendBouncesFrom(c.submissionDomain())
	c.convertRewrites()
	c.convertTransports()
	c.convertRouters()
	c.convertRetries()
	c.convertBounces()
	c.reportUnconverted()
	return c
}

// lineOwners maps each option line to the name of its router or transport, or to the verb of its ACL
// statement.
func lineOwners(f *configFile) map[configLine]string {
	all := map[configLine]string{}
	for _, d := range slices.Concat(f.Drivers["routers"], f.Drivers["transports"]) {
		for _, o := range d.Options {
			all[o.configLine] = d.Name
		}
	}
	for _, a := range f.ACLs {
		for _, s := range a.Statements {
			for _, o := range s.Options {
				if o.configLine != s.configLine {
					all[o.configLine] = s.Verb
				}
			}
		}
	}
	return all
}

// report adds the outcome for an option to the report.
func (c *conversion) report(o configOption, outcome migrate.Outcome, reason string) {
	c.reportEntry(o, migrate.ReportEntry{Outcome: outcome, Reason: reason})
}

// reportEntry adds l to the report, with the position and text of o.
func (c *conversion) reportEntry(o configOption, l migrate.ReportEntry) {
	if o.File == "" {
		o.configLine = configLine{Text: o.Name, File: c.Path, Number: 1}
	}
	c.reported[o.configLine] = true
	l.File = o.File
	l.Line = o.Number
	l.Option = o.Text
	l.Parent = c.owners[o.configLine]
	c.result.AddEntry(l)
	c.reportCaveats(o)
}

// addCaveat records a difference in the option being converted.
func (c *conversion) addCaveat(outcome migrate.Outcome, reason string) {
	c.caveats = append(c.caveats, caveat{outcome, reason})
}

// reportCaveats reports the recorded differences for an option.
func (c *conversion) reportCaveats(o configOption) {
	all := c.caveats
	c.caveats = nil
	for _, d := range all {
		c.report(o, d.outcome, d.reason)
	}
}

// reportConverted reports an option as converted, with any caveats, unless it is unset or already reported.
func (c *conversion) reportConverted(o configOption, reason string) {
	if o.File == "" {
		return
	}
	c.reportCaveats(o)
	if !c.reported[o.configLine] {
		c.report(o, migrate.Converted, reason)
	}
}

// defaultScope returns a scope without context-specific variables.
func (c *conversion) defaultScope() scope { return scope{conversion: c} }

// option returns the value of a main option and whether it is set.
func (c *conversion) option(name string) (string, bool) {
	o, ok := findOption(c.file.Main, name)
	return o.Value, ok
}

// hostnameOption returns an expression for an option such as qualify_domain, which defaults to the server's
// host name. That name is written out, because the variable hostname differs between nodes.
func (c *conversion) hostnameOption(name string) migrate.Expression {
	value, set := c.option(name)
	if name == "primary_hostname" && (!set || strings.Contains(value, "primary_hostname")) {
		return migrate.Text(strings.ToLower(c.Hostname))
	}
	if !set && name == "qualify_recipient" {
		return c.hostnameOption("qualify_domain")
	}
	if !set {
		return c.hostnameOption("primary_hostname")
	}
	e, err := c.defaultScope().compileString(value)
	switch {
	case err != nil && name == "primary_hostname":
		return migrate.Text(strings.ToLower(c.Hostname))
	case err != nil:
		return c.hostnameOption("primary_hostname")
	}
	if text, ok := e.Constant(); ok {
		return migrate.Text(strings.ToLower(text))
	}
	return e
}

// qualifyDomain returns the domain that is appended to unqualified recipients.
func (c *conversion) qualifyDomain() string {
	for _, name := range []string{"qualify_recipient", "qualify_domain"} {
		if value, ok := c.option(name); ok {
			if e, err := c.defaultScope().compileString(value); err == nil {
				if text, isConstant := e.Constant(); isConstant {
					return text
				}
			}
		}
	}
	name, _ := c.result.Sections.Get("hostname").(string)
	return name
}

// convertGeneral converts the node-wide settings: host name, postmaster, TLS, frozen messages and limits. It stores
// them in c.result.Sections.
func (c *conversion) convertGeneral() {
	name := c.Hostname
	if o, ok := findOption(c.file.Main, "primary_hostname"); ok {
		if e, err := c.defaultScope().compileString(o.Value); err == nil && isStatic(e) {
			name = e.Template()
			c.reportConverted(o, "hostname")
		} else {
			c.report(o, migrate.Changed, "the host name is not converted, because it is not constant")
		}
	}
	sections := migrate.Mapping{}.With("hostname", name)
	c.result.Sections = sections
	sections = sections.With("postmaster", "postmaster@"+c.convertQualifyDomain(name))
	if cert, ok := findOption(c.file.Main, "tls_certificate"); ok {
		tls := migrate.Mapping{}.With("cert", c.staticPath(cert))
		c.reportConverted(cert, "tls.cert")
		key, exists := findOption(c.file.Main, "tls_privatekey")
		if !exists {
			key = cert
		}
		tls = tls.With("key", c.staticPath(key))
		c.reportConverted(key, "tls.key")
		for _, optionName := range []string{"tls_verify_hosts", "tls_try_verify_hosts"} {
			ca, has := findOption(c.file.Main, "tls_verify_certificates")
			if o, ok := findOption(c.file.Main, optionName); ok && has && o.Value != "" {
				if !strings.HasPrefix(ca.Value, "/") {
					break
				}
				tls = tls.With("clients", ca.Value)
				if optionName == "tls_verify_hosts" {
					c.report(o, migrate.MorePermissive, "clients are asked for a certificate, but not required to have one; test client.certificate in policy.rcpt")
				}
				c.reportConverted(o, "tls.clients")
				c.reportConverted(ca, "tls.clients")
				break
			}
		}
		sections = sections.With("tls", tls)
	} else if advertiseHosts, set := c.option("tls_advertise_hosts"); c.Certificate != "" && (!set || advertiseHosts != "") {
		sections = sections.With("tls", migrate.Mapping{}.With("cert", c.Certificate).With("key", c.Key))
		c.report(configOption{Name: "tls_certificate"}, migrate.Converted, "the node's certificate replaces the one that Exim generates")
	}
	sections = sections.With("retry_limits", migrate.Mapping{}.With("per_message", "false")) // Exim counts from a host's first failure
	if freeze := c.freezeSettings(); len(freeze) > 0 {
		sections = sections.With("freeze", freeze)
	}
	c.result.Sections = sections.With("limits", c.convertLimits())
}

// convertQualifyDomain returns the value of qualify_domain, which defaults to hostname.
func (c *conversion) convertQualifyDomain(hostname string) string {
	domain := hostname
	if o, ok := findOption(c.file.Main, "qualify_domain"); ok {
		e, err := c.defaultScope().compileString(o.Value)
		if err != nil {
			c.report(o, migrate.Rerouted, "the value cannot be converted, so addresses without a domain get the host name")
		} else {
			domain = e.Template()
		}
		c.reportConverted(o, "used in the postmaster address and to qualify addresses that have no domain")
	}
	if o, ok := findOption(c.file.Main, "qualify_recipient"); ok {
		if o.Value != domain {
			c.report(o, migrate.Rerouted,
				"it qualifies only the targets of aliases; submitted recipients without a domain get "+
					domain+", because listeners[].submission.domain applies to both senders and recipients")
		}
		c.reportConverted(o, "used to qualify addresses that have no domain")
	}
	return domain
}

// isStatic reports whether e depends on nothing but environment variables.
func isStatic(e migrate.Expression) bool {
	return !strings.Contains(envReference.ReplaceAllString(e.Template(), ""), "${")
}

// limitValue matches a positive number with an optional size suffix, or an environment variable.
var limitValue = lazyregexp.New(`^([1-9]\d*[KkMmGg]?|\$\{env\.\w+\}\w*)$`)

// convertLimits returns the limits section, or nil if no limit is set.
func (c *conversion) convertLimits() (limits migrate.Mapping) {
	// Each pair is an Exim option and its key in the limits section.
	for _, pair := range [][2]string{
		{"message_size_limit", "message"}, {"recipients_max", "recipients"}, {"smtp_accept_max", "connections"},
		{"smtp_accept_max_per_host", "per_client"}, {"received_headers_max", "received"},
	} {
		o, ok := findOption(c.file.Main, pair[0])
		if !ok {
			continue
		}
		e, err := c.defaultScope().compileString(o.Value)
		value := e.Template()
		if value == "0" && pair[1] == "message" { // no limit
			value = "1024G"
		}
		if err != nil || !limitValue.MatchString(value) {
			outcome := migrate.Omitted
			if pair[1] == "message" {
				outcome = migrate.Stricter
			}
			c.report(o, outcome, "only a constant limit other than 0 is converted; the default of limits."+pair[1]+" applies")
			continue
		}
		if n, err := strconv.Atoi(value); err == nil && pair[1] == "recipients" && n < 100 {
			value = "100"
			c.addCaveat(migrate.MorePermissive, "limits.recipients is set to its minimum of 100")
		}
		limits = limits.With(pair[1], convertSize(value))
		c.reportConverted(o, "limits."+pair[1])
	}
	return limits
}

// staticPath returns the file that an option names. If the value is an expansion, it returns the last literal
// path in it and reports that.
func (c *conversion) staticPath(o configOption) string {
	if !strings.Contains(o.Value, "$") {
		return o.Value
	}
	paths := bracedPath.FindAllStringSubmatch(o.Value, -1)
	if len(paths) == 0 {
		c.report(o, migrate.Stricter, "the file name depends on the client and cannot be converted; set the file in the tls section")
		return "/" + o.Name
	}
	path := paths[len(paths)-1][1]
	c.report(o, migrate.Changed, "the file "+path+" is used for all clients; list certificates for other server names under certificates")
	return path
}

// bracedPath matches a literal absolute path in braces.
var bracedPath = lazyregexp.New(`\{\s*(/[^{}$\s]+)\s*\}`)

// freezeSettings converts the timeouts for frozen messages.
func (c *conversion) freezeSettings() migrate.Mapping {
	freeze := migrate.Mapping{}
	for _, name := range []string{"ignore_bounce_errors_after", "timeout_frozen_after", "auto_thaw"} {
		if o, ok := findOption(c.file.Main, name); ok && strings.Trim(o.Value, "0smhdw") != "" {
			freeze = freeze.With(name, o.Value)
			c.reportConverted(o, "freeze."+name)
		}
	}
	return freeze
}

// convertSize converts Exim's size suffixes K, M and G (powers of 1024) to KB, MB and GB.
func convertSize(text string) string {
	m := regexp.MustCompile(`^(\d+)([KkMmGg])$`).FindStringSubmatch(text)
	if m == nil {
		return text
	}
	return m[1] + strings.ToUpper(m[2]) + "B"
}
