package postfix

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

var (
	// restrictingParameter matches the names of parameters that block mail.
	restrictingParameter = lazyregexp.New(`^(smtpd_(proxy_filter|tls_req_ccert|sasl_exceptions_networks|etrn_restrictions)|\w+_checks|postscreen_\w+_enable|authorized_submit_users|local_login_sender_maps|smtp_tls_per_site)$`)
	// routingParameter matches the names of parameters that affect routing.
	routingParameter = lazyregexp.New(`^(\w*(transport|command|canonical|alias|generic|bcc|relayhost)_maps|\w+_transport|always_bcc|relayhost|content_filter|smtp_fallback_relay|fallback_relay|defer_transports|forward_path|luser_relay|smtp_tcp_port|myorigin|masquerade_domains)$`)
	// operationalParameter matches the names of parameters that only tune speed, resources, logging or reply texts.
	operationalParameter = lazyregexp.New(`_(timeout|concurrency_\w+|(destination|transport)_(rate_delay|recipient_limit)|destination_concurrency|process_limit|error_limit|time_limit|connection_count_limit|sleep_time|cache\w*|ttl|loglevel|` +
		`reject_footer|junk_command_limit|delivery_lock|service_name|directories|greet_(wait|banner)|dh\w+_param_file|eecdh_\w+|fingerprint_digest|mail_macros|(connect|helo|rcpt|data)_macros)$|` +
		`^(debug|syslog|maillog|qmgr|hash_queue|multi_instance|trigger|ipc|tls_random|address_verify_(map|\w+_time|poll)|smtp_connection_reuse|default_database_type|mail_name|mail_version|` +
		`enable_long_queue_ids|in_flow_delay|max_(idle|use)|queue_minfree|anvil_status_update_time|(import|export)_environment|show_user_unknown_table_name|smtp_address_preference|error_notice_recipient|tls_preempt_cipherlist|authorized_(flush|mailq)_users)`)
	// postfixParameter matches names that Postfix may define, for use without postconf.
	postfixParameter = lazyregexp.New(`^(smtpd?|lmtp|local|virtual|relay|default|postscreen|milter|mail|mailbox|message|sender|recipient|address|tls|proxy|fallback|masquerade|alias|bounce|unknown)_|_(maps|checks|limit)$`)
)

// counterparts lists the keys that can replace parameters that are not converted. The first match applies.
var counterparts = []struct {
	name *lazyregexp.Regexp
	key  string
}{
	{lazyregexp.New(`_(destination|transport)_(concurrency|rate|recipient)_|^initial_destination_concurrency$|^smtp_connection_(cache|reuse)`), "sites"},
	{lazyregexp.New(`^smtp_\w+_timeout$`), "transports[].smtp.timeouts"},
	{lazyregexp.New(`^smtp_sasl_mechanism_filter$`), "transports[].smtp.auth[].mechanisms"},
	{lazyregexp.New(`^smtp_(address_preference|bind_address6)$`), "transports[].smtp.ip and transports[].smtp.source"},
	{lazyregexp.New(`^tls_server_sni_maps$|^smtpd_tls_\w*(cert|key|chain)_files?$`), "certificates"},
	{lazyregexp.New(`^(message_size_limit|smtpd_recipient_limit|smtpd_client_connection_count_limit)$`), "listeners[].limits"},
	{lazyregexp.New(`_rate_limit$|^anvil_rate_time_unit$`), "rates"},
	{lazyregexp.New(`^default_process_limit$`), "limits.connections"},
	{lazyregexp.New(`^bounce_|_notice_recipient$`), "dsn"},
	{lazyregexp.New(`_checks$|^smtpd_proxy_filter$`), "policy.content and filters"},
	{lazyregexp.New(`^relay_clientcerts$|^smtpd_tls_req_ccert$`), "tls.clients and client.certificate"},
	{lazyregexp.New(`^defer_transports$`), "quorumta site suspend"},
	{routingParameter, "routers"},
}

// notConverted returns the explanation for a parameter that no converter has used.
func notConverted(name string) string {
	for _, c := range counterparts {
		if c.name.MatchString(name) {
			return "not converted; see " + c.key
		}
	}
	return "not converted"
}

// reportUnconverted adds a report line for each parameter and service that has none yet, and for each value
// that was not understood.
func (c *conversion) reportUnconverted() {
	referenced := c.referencedParameters()
	c.reportParameters(c.main, "", referenced)
	for _, s := range c.services {
		line := migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " " + s.text, Outcome: migrate.Converted}
		used := builtInTransports[s.name] != "" || c.usesTransport(s.name) || c.hasTransport(s.name)
		switch {
		case s.kind == "inet" && s.text != "smtpd":
			line.Outcome = migrate.Stricter
			line.Reason = "not converted; nothing listens on this port"
		case slices.Contains([]string{"smtp", "lmtp", "pipe", "error", "discard", "local", "virtual"}, s.text) && !used:
			line.Reason = migrate.NotNeededPrefix + "no parameter or table refers to this transport"
		case s.text == "spawn" || !slices.Contains(daemons, s.text):
			line.Outcome = migrate.Omitted
			line.Reason = "not converted; if this program is still needed, run it as a separate service"
		default:
			for p := s.options; p != c.main; p = p.parent { // postscreen has two sets of overrides
				c.reportParameters(p, s.text, referenced)
			}
			if i := slices.IndexFunc(s.words, deliveryFlags.MatchString); i >= 0 && s.text != "pipe" {
				c.result.AddEntry(migrate.ReportEntry{
					File: s.file, Line: s.line, Option: s.name + " " + s.words[i],
					Outcome: migrate.Changed, Reason: "not converted; these headers are not added",
				})
			}
			continue
		}
		if !slices.ContainsFunc(c.result.Report, func(l migrate.ReportEntry) bool { return l.File == s.file && l.Option == line.Option }) {
			c.result.AddEntry(line)
		}
	}
}

// deliveryFlags matches the argument that makes smtp(8) or lmtp(8) add headers.
var deliveryFlags = lazyregexp.New(`^flags=.*[DOR]`)

// daemons lists the programs of Postfix whose work a node does itself.
var daemons = []string{
	"anvil", "bounce", "cleanup", "discard", "dnsblog", "error", "flush", "lmtp", "local", "nqmgr", "oqmgr", "pickup", "pipe", "postlogd",
	"postscreen", "proxymap", "qmgr", "scache", "showq", "smtp", "smtpd", "tlsmgr", "tlsproxy", "trivial-rewrite", "verify", "virtual",
}

// reportParameters reports the settings of main.cf or of one service that no converter has used or understood.
// program is the command of that service.
func (c *conversion) reportParameters(p *parameters, program string, referenced map[string]bool) {
	for _, name := range p.order {
		value := p.value(name)
		reason, isNotNeeded := notNeeded[name]
		behavior, dependsOnValue := conditionalParameters[name]
		unusedReason := c.unusedReason(program, name)
		switch {
		case !p.isValid(name):
			c.report(p, name, migrate.Stricter, "this is not a valid value, so its intent is unknown; correct it and import again")
		case c.reported[p.settings[name]]: // already in the report
		case isNotNeeded:
			c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+reason)
		case c.reportHarmless(p, name): // the call has reported it
		case unusedReason != "" && !(referenced[name] && p.isCustom(name)):
			c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+unusedReason)
		case dependsOnValue && slices.Contains(behavior.values, strings.ToLower(value)):
			c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+behavior.reason)
		case dependsOnValue:
			c.report(p, name, behavior.outcome, "not converted: "+behavior.reason)
		case referenced[name] && p.isCustom(name), name == "virtual_maps" && p.parent == nil && !c.isSet("virtual_alias_maps"):
			c.report(p, name, migrate.Converted, "its value is substituted wherever other parameters refer to it")
		case value == "" && p.inherited(name) == "":
			c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+"the value is empty")
		case p.parent != nil && value == p.inherited(name) && c.reported[c.main.settings[name]]:
			c.report(p, name, migrate.Converted, "the value is the same as in main.cf")
		case restrictingParameter.MatchString(name) && value != "" && value != "no":
			c.report(p, name, migrate.MorePermissive, notConverted(name)+migrate.OmittedAndAcceptedSuffix)
		case routingParameter.MatchString(name) && value != "no":
			c.report(p, name, migrate.Rerouted, notConverted(name))
		case operationalParameter.MatchString(name) || p.isUnused(name) || (value == p.postfixDefault(name) && (p.parent == nil || value == p.inherited(name))):
			c.report(p, name, migrate.Omitted, notConverted(name))
		default:
			c.report(p, name, migrate.Changed, notConverted(name)+"; check whether it affects your mail")
		}
	}
}

// inherited returns the value that a parameter would have if p did not set it.
func (p *parameters) inherited(name string) string {
	if p.parent != nil {
		return p.parent.value(name)
	}
	return p.postfixDefault(name)
}

// postfixDefault returns the default of a parameter according to postconf, or else to the built-in table.
func (p *parameters) postfixDefault(name string) string {
	if parsed := p.root().postconf; parsed != nil {
		return p.expand(parsed.defaults[name], 0)
	}
	return p.expand(parameterDefaults[name], 0)
}

// isUnused reports whether postconf knows that Postfix does not read a parameter.
func (p *parameters) isUnused(name string) bool {
	parsed := p.root().postconf
	if parsed == nil {
		return false
	}
	_, known := parsed.raw[name]
	return !known
}

// isCustom reports whether the administrator, and not Postfix, has defined a parameter.
func (p *parameters) isCustom(name string) bool {
	if parsed := p.root().postconf; parsed != nil {
		_, custom := parsed.custom[name]
		return custom
	}
	return !postfixParameter.MatchString(name) && !routingParameter.MatchString(name) && parameterDefaults[name] == ""
}

// referencePattern matches a reference to another parameter, such as $name or ${name}.
var referencePattern = lazyregexp.New(`\$[{(]?(\w+)`)

// referencedParameters returns the names of the parameters that other parameters refer to.
func (c *conversion) referencedParameters() map[string]bool {
	names := map[string]bool{}
	for _, p := range c.allParameters() {
		for _, s := range p.settings {
			for _, m := range referencePattern.FindAllStringSubmatch(s.text, -1) {
				names[m[1]] = true
			}
		}
	}
	return names
}

// reportDefaults reports where the new configuration differs from Postfix's default behavior.
func (c *conversion) reportDefaults() {
	m := c.main
	if c.Master == "" {
		c.reportMissingMaster()
	}
	if strings.Trim(m.value("recipient_delimiter"), "+") != "" {
		c.report(m, "recipient_delimiter", migrate.Rerouted, "aliases and local accounts honor this delimiter, but other tables recognize only +")
	}
	c.reportConverted("recipient_delimiter", "table lookups also try the address without its +extension")
	if onlyFamily(m) == "6" {
		c.report(m, "inet_protocols", migrate.MorePermissive, "mail is sent only over IPv6, but listeners also accept IPv4 clients")
	}
	c.result.ReportGeneral(c.Main, "duplicate recipients", "a recipient who also results from an alias or gets a BCC copy receives the message once, not twice")
	c.result.ReportGeneral(c.Main, "postmaster@"+m.value("myhostname"),
		"this address is accepted from every client and bypasses rules, rewrites and content_filter; its mail goes to the address in the postmaster key")
	c.result.ReportGeneral(c.Main, "user@[ADDRESS]", "Postfix treats the IP addresses in inet_interfaces and proxy_interfaces as local domains and local clients; here they are like any other, except for loopback clients")
	c.result.ReportCommonDifferences(c.Main)
	if isEnabled(m, "append_dot_mydomain") {
		c.report(m, "append_dot_mydomain", migrate.Rerouted, "mydomain is not appended to domains without a dot, as in root@web1; if your clients use such addresses, add a rule to rewrites")
	}
	_, hasConnectionLimit := m.find("smtpd_client_connection_count_limit")
	for _, d := range []struct {
		name    string
		differs bool
		outcome migrate.Outcome
		reason  string
	}{
		{
			"recipient_delimiter", !strings.Contains(m.value("recipient_delimiter"), "+"), migrate.Rerouted,
			"a table entry for user or user@, without a domain, also matches user+detail",
		},
		{"smtpd_helo_required", !isEnabled(m, "smtpd_helo_required"), migrate.Stricter, heloRequired},
		{"allow_percent_hack", isEnabled(m, "allow_percent_hack"), migrate.Rerouted, "a local part of the form user%site is not rewritten to user@site"},
		{"swap_bangpath", isEnabled(m, "swap_bangpath"), migrate.Rerouted, "a local part of the form site!user is not rewritten to user@site"},
		{
			"resolve_dequoted_address", m.value("resolve_dequoted_address") != "no",
			migrate.Rerouted, `a quoted local part such as "user@site" is not treated as an address`,
		},
		{
			"mailbox_size_limit", c.hasTransport("accounts") && m.value("mailbox_size_limit") != "0",
			migrate.MorePermissive, conditionalParameters["mailbox_size_limit"].reason,
		},
		{
			"smtpd_client_event_limit_exceptions", hasConnectionLimit && m.value("smtpd_client_connection_count_limit") != "0",
			migrate.Partial, "limits.per_client also applies to the clients in mynetworks",
		},
	} {
		if d.differs {
			c.reportDefault(m, d.name, d.outcome, d.reason)
		}
	}
}

// reportMissingMaster reports that master.cf was not given. That needs a decision if the one next to main.cf has
// other listeners or overrides.
func (c *conversion) reportMissingMaster() {
	line := migrate.ReportEntry{
		File: c.Main, Option: "master.cf", Outcome: migrate.Partial, Reason: "it was not given, so there is one listener, on port 25, and no custom transport",
	}
	path := filepath.Join(filepath.Dir(c.Main), "master.cf")
	services, _ := readMaster(path, c.main) // nothing is known about a file that cannot be read
	if slices.ContainsFunc(services, func(s service) bool {
		return (s.kind == "inet" && (s.name != "smtp" || s.text != "smtpd")) ||
			slices.ContainsFunc(s.options.order, func(name string) bool { return notNeeded[name] == "" })
	}) {
		line.Outcome = migrate.Changed
		line.Reason = path + " has other listeners or overrides, but was not given; import again with both files"
	}
	c.result.AddEntry(line)
}

// reportPrivateSockets reports each socket of the new configuration that is in a directory which only Postfix may
// enter.
func (c *conversion) reportPrivateSockets() {
	queue := strings.TrimSuffix(c.main.value("queue_directory"), "/")
	private := regexp.MustCompile(regexp.QuoteMeta(queue) + `/(private|public)/[\w./-]+`)
	for _, path := range private.FindAllString(c.result.Format("", ""), -1) {
		c.result.AddEntry(migrate.ReportEntry{File: c.Main, Option: "socket " + path, Outcome: migrate.Stricter,
			Reason: "only Postfix may enter this directory, so mail or logins that need the socket fail; make its program also listen elsewhere, such as in /run, for the group quorumta, and use that path"})
	}
}

// isSet reports whether main.cf sets a parameter.
func (c *conversion) isSet(name string) bool {
	_, set := c.main.find(name)
	return set
}
