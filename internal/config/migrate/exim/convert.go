package exim

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/settings"
)

// Source specifies the input of a conversion.
type Source struct {
	// Path is the path of the Exim configuration file.
	Path string
	// Hostname is the machine's host name, used if the file does not set primary_hostname.
	Hostname string
	// LeaveOut omits restrictions and routers that cannot be converted, instead of deferring the mail that
	// they apply to.
	LeaveOut bool
	// Programs is the socket for the sendmail command, or empty if the node has none.
	Programs string
}

// conversion holds the state of one call to Convert.
type conversion struct {
	Source
	file   *settings.File
	result *migrate.Result
	// knownVars holds the ACL variables whose values can be inlined.
	knownVars map[string]migrate.Expression
	// failedVars holds the error for each ACL variable whose value cannot be converted.
	failedVars map[string]error
	// submission holds the settings from "control = submission", or nil if it is not used.
	submission migrate.Row
	// senders is the expression for the users who may send from an address.
	senders  migrate.Expression
	reported map[settings.Line]bool
	// skippedDrivers holds the routers and transports whose options need no report lines of their own.
	skippedDrivers map[settings.Line]bool
	// fileChecks records, for each path that a condition tests, whether it existed at import time.
	fileChecks map[string]bool
	// data holds $domain_data and $local_part_data, if the current router obtains them from a lookup.
	data map[string]func() migrate.Expression
	// owners maps each option line to the name of its driver or the verb of its ACL statement.
	owners map[settings.Line]string
	// depth is the nesting depth of the ACL being converted.
	depth int
}

// Convert reads an Exim configuration and returns the equivalent configuration with its import report.
func Convert(s Source) (*migrate.Result, error) {
	f, err := settings.Read(s.Path)
	if err != nil {
		return nil, err
	}
	c := &conversion{Source: s, file: f, result: &migrate.Result{}, knownVars: map[string]migrate.Expression{}, failedVars: map[string]error{}, reported: map[settings.Line]bool{}, fileChecks: map[string]bool{}, skippedDrivers: map[settings.Line]bool{}}
	c.owners = lineOwners(f)
	c.convertGeneral()
	c.convertAuthenticators()
	c.convertACLs()
	c.convertListeners()
	c.addLocalListener()
	c.convertRewrites()
	c.convertTransports()
	c.convertRouters()
	c.convertRetries()
	c.reportUnconverted()
	return c.result, nil
}

// lineOwners maps each option line to the name of its router or transport, or to the verb of its ACL
// statement.
func lineOwners(f *settings.File) map[settings.Line]string {
	all := map[settings.Line]string{}
	for _, d := range slices.Concat(f.Drivers["routers"], f.Drivers["transports"]) {
		for _, o := range d.Options {
			all[o.Line] = d.Name
		}
	}
	for _, a := range f.ACLs {
		for _, s := range a.Statements {
			for _, o := range s.Said {
				if o.Line != s.Line {
					all[o.Line] = s.Verb
				}
			}
		}
	}
	return all
}

// note adds the outcome for an option to the report.
func (c *conversion) note(o settings.Option, fate migrate.Fate, why string) {
	if o.File == "" {
		o.Line = settings.Line{Text: o.Name, File: c.Path, No: 1}
	}
	c.reported[o.Line] = true
	c.result.Note(migrate.Line{File: o.File, Line: o.No, What: o.Text, Fate: fate, Why: why, Of: c.owners[o.Line]})
}

// noteConverted reports an option as fully converted, unless it is unset or already reported.
func (c *conversion) noteConverted(o settings.Option, why string) {
	if o.File != "" && !c.reported[o.Line] {
		c.note(o, migrate.Taken, why)
	}
}

// defaultScope returns a scope without context-specific variables.
func (c *conversion) defaultScope() scope { return scope{conversion: c} }

// option returns the value of a main option and whether it is set.
func (c *conversion) option(name string) (string, bool) {
	o, ok := settings.Get(c.file.Main, name)
	return o.Value, ok
}

// hostnameOption returns an expression for an option such as qualify_domain, which defaults to the server's
// host name.
func (c *conversion) hostnameOption(name string) migrate.Expression {
	value, set := c.option(name)
	if name == "primary_hostname" && !set {
		return migrate.Member("hostname")
	}
	if !set {
		return c.hostnameOption("primary_hostname")
	}
	e, err := c.defaultScope().compileString(value)
	if err != nil || c.result.Sections.Get("hostname") == e.Template() {
		return migrate.Member("hostname")
	}
	return e
}

// qualifyDomain returns the domain that is appended to unqualified recipients.
func (c *conversion) qualifyDomain() string {
	for _, name := range []string{"qualify_recipient", "qualify_domain"} {
		if value, ok := c.option(name); ok {
			if e, err := c.defaultScope().compileString(value); err == nil {
				if text, known := e.Constant(); known {
					return text
				}
			}
		}
	}
	name, _ := c.result.Sections.Get("hostname").(string)
	return name
}

// convertGeneral converts the node-wide settings: host name, postmaster, TLS, frozen messages and limits.
func (c *conversion) convertGeneral() {
	name := c.Hostname
	for _, option := range []string{"primary_hostname", "smtp_active_hostname"} {
		if o, ok := settings.Get(c.file.Main, option); ok {
			if e, err := c.defaultScope().compileString(o.Value); err == nil {
				name = e.Template()
				c.noteConverted(o, "hostname")
			} else {
				c.note(o, migrate.LeftOut, err.Error())
			}
		}
	}
	r := migrate.Row{}.With("hostname", name)
	c.result.Sections = r
	domain := name
	if o, ok := settings.Get(c.file.Main, "qualify_domain"); ok {
		if e, err := c.defaultScope().compileString(o.Value); err == nil {
			domain = strings.ReplaceAll(e.Template(), "${hostname}", name)
		}
	}
	r = r.With("postmaster", "postmaster@"+domain)
	for _, option := range []string{"qualify_domain", "qualify_recipient"} {
		if o, ok := settings.Get(c.file.Main, option); ok {
			c.noteConverted(o, "used in the postmaster address and to qualify addresses that have no domain")
		}
	}
	if cert, ok := settings.Get(c.file.Main, "tls_certificate"); ok {
		tls := migrate.Row{}.With("cert", c.staticPath(cert))
		c.noteConverted(cert, "tls.cert")
		key, there := settings.Get(c.file.Main, "tls_privatekey")
		if !there {
			key = cert
		}
		tls = tls.With("key", c.staticPath(key))
		c.noteConverted(key, "tls.key")
		for _, asked := range []string{"tls_verify_hosts", "tls_try_verify_hosts"} {
			ca, has := settings.Get(c.file.Main, "tls_verify_certificates")
			if o, ok := settings.Get(c.file.Main, asked); ok && has && o.Value != "" {
				tls = tls.With("clients", ca.Value)
				c.noteConverted(o, "tls.clients")
				c.noteConverted(ca, "tls.clients")
				break
			}
		}
		r = r.With("tls", tls)
	}
	if freeze := c.freezeSettings(); len(freeze) > 0 {
		r = r.With("freeze", freeze)
	}
	limits := migrate.Row{}
	for _, l := range [][2]string{{"message_size_limit", "message"}, {"recipients_max", "recipients"}, {"smtp_accept_max", "connections"}, {"smtp_accept_max_per_host", "per_client"}, {"received_headers_max", "received"}} {
		o, ok := settings.Get(c.file.Main, l[0])
		if !ok || o.Value == "0" {
			continue
		}
		e, err := c.defaultScope().compileString(o.Value)
		if err != nil {
			c.note(o, migrate.LeftOut, err.Error())
			continue
		}
		limits = limits.With(l[1], convertSize(e.Template()))
		c.noteConverted(o, "limits."+l[1])
	}
	if len(limits) > 0 {
		r = r.With("limits", limits)
	}
	c.result.Sections = r
}

// staticPath returns the file that an option names. If the value is an expansion, it returns the last literal
// path in it and reports that.
func (c *conversion) staticPath(o settings.Option) string {
	if !strings.Contains(o.Value, "$") {
		return o.Value
	}
	paths := bracedPath.FindAllStringSubmatch(o.Value, -1)
	if len(paths) == 0 {
		c.note(o, migrate.Stricter, "the file name depends on the client and cannot be converted; set the file in the tls section")
		return "/" + o.Name
	}
	path := paths[len(paths)-1][1]
	c.note(o, migrate.Partly, "the file "+path+" is used for all clients; list certificates for other server names under certificates")
	return path
}

// bracedPath matches a literal absolute path in braces.
var bracedPath = regexp.MustCompile(`\{\s*(/[^{}$\s]+)\s*\}`)

// freezeSettings converts the timeouts for frozen messages.
func (c *conversion) freezeSettings() migrate.Row {
	freeze := migrate.Row{}
	for _, name := range []string{"ignore_bounce_errors_after", "timeout_frozen_after", "auto_thaw"} {
		if o, ok := settings.Get(c.file.Main, name); ok && strings.Trim(o.Value, "0smhdw") != "" {
			freeze = freeze.With(name, o.Value)
			c.noteConverted(o, "freeze."+name)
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

// notNeeded maps main options that need no further conversion to their explanation in the report.
var notNeeded = map[string]string{
	"exim_path": "quorumta is a single binary", "exim_user": "the user key sets the account that the node runs as", "exim_group": "the user key sets the account that the node runs as",
	"spool_directory": "the queue is stored in the directory set by the data key", "log_file_path": "the log is written to standard error", "pid_file_path": "the service manager tracks the process, so there is no PID file",
	"log_selector": "every step of a message is logged", "syslog_timestamp": "the log is written to standard error", "write_rejectlog": "the log is written to standard error",
	"disable_ipv6": "transports[].smtp.ip selects the IP version", "rfc1413_hosts": "ident (RFC 1413) lookups are never made", "rfc1413_query_timeout": "ident (RFC 1413) lookups are never made",
	"never_users": "each pipe and mailbox transport specifies its own user", "keep_environment": "only environment variables that the configuration refers to are read",
	"add_environment": "only environment variables that the configuration refers to are read", "host_lookup": "the client's host name is looked up when a rule needs it",
	"daemon_smtp_ports": "listeners", "local_interfaces": "listeners", "tls_on_connect_ports": "listeners[].tls", "tls_advertise_hosts": "listeners[].tls",
	"auth_advertise_hosts": "listeners[].logins", "pipelining_connect_advertise_hosts": "early pipelining is not offered",
	"sender_unqualified_hosts": "listeners[].submission qualifies addresses that have no domain", "recipient_unqualified_hosts": "listeners[].submission qualifies addresses that have no domain",
	"helo_allow_chars": "any name is accepted in HELO", "smtp_banner": "the greeting contains only the host name", "smtp_enforce_sync": "clients that send commands out of turn are always rejected",
	"openssl_options": "clients must use TLS 1.2 or later by default", "tls_require_ciphers": "weak ciphers are disabled by default", "gnutls_compat_mode": "weak ciphers are disabled by default",
	"gecos_pattern": "full names from the password file are not used", "gecos_name": "full names from the password file are not used", "local_sender_retain": "users who submit mail may set the sender address",
	"untrusted_set_sender": "users who submit mail may set the sender address", "local_from_check": "logins[].senders controls which sender addresses each user may use",
	"prdr_enable": "each recipient is accepted or rejected separately", "dns_dnssec_ok": "DNSSEC is configured with dns.trust_ad", "split_spool_directory": "the queue is stored in the directory set by the data key",
	"smtp_return_error_details": "a rejection uses the reply text of its rule", "accept_8bitmime": "8BITMIME is always offered", "trusted_users": "the listeners and logins sections control who may submit mail",
}

// ignoredDriverOptions lists the router and transport options that need no conversion.
var ignoredDriverOptions = []string{
	"debug_print", "driver", "verify_only", "expn", "multi_domain", "delivery_date_add", "envelope_to_add", "return_path_add", "maildir_format",
	"mode", "directory_mode", "mode_fail_narrower", "create_directory", "return_output", "return_fail_output", "log_output", "check_ancestor",
	"retry_use_local_part", "same_domain_copy_routing", "repeat_use", "hosts_try_fastopen", "hosts_try_chunking", "hosts_try_prdr", "dnssec_request_domains", "group", "message_prefix", "message_suffix",
}

// routingOptions lists options that affect where mail is delivered.
var routingOptions = []string{
	"system_filter", "hold_domains", "queue_only", "queue_domains", "queue_smtp_domains", "percent_hack_domains", "errors_to", "address_data",
	"redirect_router", "pass_router", "fallback_hosts", "hosts", "widen_domains", "check_srv", "shadow_transport", "transport_filter", "return_path",
}

// reportIgnored reports an option that was not converted, with an outcome that reflects the consequence.
func (c *conversion) reportIgnored(o settings.Option) {
	switch {
	case slices.Contains(routingOptions, o.Name):
		c.note(o, migrate.Elsewhere, migrate.NoEffect)
	case strings.HasPrefix(o.Name, "acl_") && !strings.Contains(o.Name, "quit") || o.Name == "host_reject_connection" || o.Name == "helo_verify_hosts":
		c.note(o, migrate.Open, "there is no equivalent setting"+migrate.OmittedAndAccepted)
	default:
		c.note(o, migrate.LeftOut, migrate.NoEffect)
	}
}

// reportUnconverted adds a report line for each option, list and section that has none yet, and for each file
// whose existence was tested.
func (c *conversion) reportUnconverted() {
	for _, o := range c.file.Main {
		switch {
		case c.reported[o.Line]:
		case notNeeded[o.Name] != "":
			c.noteConverted(o, notNeeded[o.Name])
		case o.Value == "" || o.Value == "false":
			c.noteConverted(o, "not needed: the option is disabled, which is the default in quorumta")
		default:
			c.reportIgnored(o)
		}
	}
	for _, l := range c.file.Lists {
		if !c.reported[l.Line] {
			c.noteConverted(l, "not needed: no converted setting refers to this list")
		}
	}
	for _, path := range slices.Sorted(maps.Keys(c.fileChecks)) {
		is := map[bool]string{true: "exists", false: "does not exist"}[c.fileChecks[path]]
		c.result.Note(migrate.Line{File: path, Line: 1, What: "exists", Fate: migrate.Partly, Why: "the file " + is + " at import time, and the generated rules assume that this does not change"})
	}
	for _, all := range c.file.Drivers {
		for _, d := range all {
			for _, o := range d.Options {
				switch {
				case c.reported[o.Line] || c.skippedDrivers[d.Line]:
				case o.Name == "verify" && o.Value == "false":
					c.note(o, migrate.Partly, "the router is also used for address verification")
				case slices.Contains(ignoredDriverOptions, o.Name) || o.Name == "verify":
					c.noteConverted(o, "not needed: it does not affect routing")
				default:
					c.reportIgnored(o)
				}
			}
		}
	}
	for section, rows := range c.file.Rows {
		if slices.Contains([]string{"rewrite", "retry"}, section) {
			continue
		}
		for _, l := range rows {
			c.note(settings.Option{Line: l}, migrate.LeftOut, "the section "+section+" is not converted")
		}
	}
}
