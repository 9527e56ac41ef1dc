package exim

import (
	"maps"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// optionKind describes the options that have one outcome. pattern matches "name" or "name=value".
type optionKind struct {
	pattern *lazyregexp.Regexp
	outcome migrate.Outcome
	reason  string
}

// newOptionKind returns an optionKind for the alternatives in pattern.
func newOptionKind(pattern string, outcome migrate.Outcome, reason string) optionKind {
	return optionKind{lazyregexp.New("^(" + pattern + ")(=|$)"), outcome, reason}
}

// Explanations for options that no converter has claimed.
const (
	notConverted  = "not converted; quorumta's default applies"
	unknownEffect = "not converted; check whether it affects which mail is accepted or where it goes"
	mayChangeMail = "not converted, so the headers, encryption or notices of some mail may differ; remove the option if you do not need it, or look for an equivalent in docs/reference.md"
)

// mainKinds classifies the main options that no converter has claimed. The first match applies.
var mainKinds = []optionKind{
	newOptionKind(`daemon_smtp_ports?|local_interfaces`, migrate.Converted, "listeners"),
	newOptionKind(`tls_on_connect_ports|tls_advertise_hosts=\*?$`, migrate.Converted, "listeners[].tls"),
	newOptionKind(`auth_advertise_hosts`, migrate.Converted, "listeners[].logins"),
	newOptionKind(`disable_ipv6`, migrate.Converted, "transports[].smtp.ip"),
	newOptionKind(`exim_(path|user|group)|(split_)?spool_directory|pid_file_path|(keep|add)_environment|never_users|deliver_drop_privilege`,
		migrate.Converted, migrate.NotNeededPrefix+"it concerns Exim's own processes and files"),
	newOptionKind(`log_\w+|syslog_\w+|write_rejectlog|message_logs|preserve_message_logs|slow_lookup_log`,
		migrate.Converted, migrate.NotNeededPrefix+"every step of a message is logged; see the log section"),
	newOptionKind(`rfc1413_\w+`, migrate.Converted, migrate.NotNeededPrefix+"ident (RFC 1413) lookups are never made"),
	newOptionKind(`host_lookup(_order)?`, migrate.Converted, migrate.NotNeededPrefix+"the client's host name is looked up when a rule needs it"),
	newOptionKind(`accept_8bitmime=true|smtp_enforce_sync=true|helo_allow_chars|helo_accept_junk_hosts|allow_domain_literals=true|(queue_only|strip_\w+)=false|local_from_check=false|local_sender_retain=true|untrusted_set_sender=\*$`,
		migrate.Converted, migrate.NotNeededPrefix+"quorumta behaves like this by default"),
	newOptionKind(`(system_filter|hold_domains|queue_domains|queue_smtp_domains|percent_hack_domains|\w+_unqualified_hosts|hosts_proxy|acl_\w+)=$`,
		migrate.Converted, migrate.NotNeededPrefix+"the option is empty"),
	newOptionKind(`allow_(domain_literals|utf8_domains|mx_to_ip)=false|acl_smtp_data_prdr=accept`, migrate.Omitted, notConverted),
	newOptionKind(`acl_smtp_((not)?quit|vrfy|expn|etrn)|queue_only_(load\w*|override)|warn_message_file|helo_lookup_domains|hosts_connection_nolog|system_filter_\w+`, migrate.Omitted, notConverted),
	newOptionKind(`lookup_open_max|finduser_retries|process_log_path|notifier_socket|prod_requires_admin|commandline_\w+|bi_command|debug_store|spool_wireformat|localhost_number|move_frozen_messages|exim_version|redis_servers`,
		migrate.Converted, migrate.NotNeededPrefix+"it concerns Exim's own processes and files"),
	newOptionKind(`acl_\w+|local_scan_path|host_reject_connection|helo_verify_hosts|tls_verify_hosts`, migrate.MorePermissive,
		"not converted"+migrate.OmittedAndAcceptedSuffix),
	newOptionKind(`queue_(only\w*|domains|smtp_domains)|dns_again_means_nonexist`, migrate.Rerouted, unknownEffect),
	newOptionKind(`\w+_unqualified_hosts`, migrate.Stricter, "not converted; addresses without a domain are accepted only from the clients in listeners[].submission"),
	newOptionKind(`smtputf8_advertise_hosts=\*$`, migrate.Converted, migrate.NotNeededPrefix+"it is the default"),
	newOptionKind(`smtp_(ratelimit_\w+|reserve_hosts)|header_(line_)?maxsize|recipients_max_reject|smtputf8_advertise_hosts|tls_crl|dkim_verify_(required|min\w+)`, migrate.MorePermissive,
		"not converted, so this restriction does not apply"),
	newOptionKind(`tls_advertise_hosts|received_header_text|message_id_header_\w+|local_(from|sender)_\w+|errors_(copy|reply_to)|dsn_from|bounce_sender_authentication|unknown_\w+|dns_(dane_ok|ipv4_lookup)|extract_\w+|delay_warning\w*|ignore_fromline_\w+`, migrate.Changed, mayChangeMail),
	newOptionKind(`(smtp|tls|dns|queue|bounce|return|gecos|gnutls|openssl|check|local|trusted|admin|delay_warning|received|header|message|remote|deliver|retry|dkim|dmarc|spf|pipelining|chunking|prdr|dsn|callout|`+
		`errors|freeze|keep|helo_try|untrusted|ldap|mysql|pgsql|sqlite|av|spamd|recipients|print|auto|ignore|timeout|daemon|smtputf8|tcp|envelope|delivery|extract|timezone|unknown|uucp)\w*`, migrate.Omitted, notConverted),
}

// driverKinds classifies the unclaimed options of routers, transports and authenticators.
var driverKinds = []optionKind{
	newOptionKind(`debug_print|server_debug_print|driver|expn|log_\w+|disable_logging|retry_use_local_part|same_domain_copy_routing|maildir_format=true|create_directory=true|return_path_add=true|multi_domain=true`,
		migrate.Converted, migrate.NotNeededPrefix+"it does not change how mail is handled"),
	newOptionKind(`(more|verify|repeat_use)=true|(unseen|caseful_local_part|hosts_randomize|qualify_preserve_domain)=false`,
		migrate.Converted, migrate.NotNeededPrefix+"it is the default"),
	newOptionKind(`verify(_sender|_recipient)?=false`, migrate.MorePermissive,
		"the router is also used to verify addresses, so those that only it handles count as known"),
	newOptionKind(`client_(send|condition)`, migrate.Converted, migrate.NotNeededPrefix+"no converted transport authenticates with it"),
	newOptionKind(`host_find_failed=ignore`, migrate.Partial, "hosts without an address are skipped, and mail is deferred if none remains"),
	newOptionKind(`hosts_require_(dane|ocsp|helo|alpn)|forbid_\w+|fail_verify\w*`, migrate.MorePermissive, "not converted, so this restriction does not apply"),
	newOptionKind(`pass_on_timeout=true|(\w+_)?home_directory|include_directory|environment|temp_errors|timeout_defer=true`, migrate.Rerouted, unknownEffect),
	newOptionKind(`max_parallel|serialize_hosts|keepalive|size_addition|dscp|hosts_pipe_connect|\w*retry_include_\w+|lock\w+|umask|notify_comsat|max_output|permit_coredump|address_test|hide_child_in_errmsg`, migrate.Omitted, notConverted),
	newOptionKind(`(delivery_date|envelope_to)_add|message_size_limit=.*max_received_linelength.*|tls_(verify_certificates=system|try_verify_hosts|tempfail_tryclear=true|dh_min_bits|resumption_hosts)|dkim_(canon|timestamps|hash=sha256)|use_\w*lock\w*`, migrate.Omitted, notConverted),
	newOptionKind(`message_size_limit|quota(_filecount)?`, migrate.MorePermissive, "not converted, so this restriction does not apply"),
	newOptionKind(`headers_(add|remove)`, migrate.Changed, "not converted, so these headers are not changed; set the key of the same name in the routers that deliver this mail, or in a rule in policy.content"),
	newOptionKind(`\w+_add|hosts_(try_auth|avoid_(tls|esmtp))|tls_\w+|dkim_\w+|dnssec_require_domains|use_\w+|helo_data|server_\w+|client_\w+`, migrate.Changed, mayChangeMail),
	newOptionKind(`cannot_route_message|user|group|initgroups|\w*mode\w*|return_\w*output|message_(prefix|suffix|linelength_limit)|hosts_(try|avoid|max|noproxy|nopass|request|randomize)\w*|`+
		`dnssec_\w+|\w*timeout\w*|max_rcpt|connection_max_messages|multi_domain|batch_\w+|quota\w*|maildir\w+|create_\w+|\w*directory|path|check_string|escape_string|`+
		`reply_transport|\w*syntax_errors\w*|allow_filter=false|dsn_lasthop|delay_after_cutoff`, migrate.Omitted, notConverted),
}

// reportOption reports an option that no converter has claimed.
func (c *conversion) reportOption(o configOption, kinds []optionKind) {
	if c.reported[o.configLine] {
		return
	}
	if i := slices.IndexFunc(kinds, func(k optionKind) bool { return k.pattern.MatchString(o.Name + "=" + o.Value) }); i >= 0 {
		c.report(o, kinds[i].outcome, kinds[i].reason)
		return
	}
	c.report(o, migrate.Rerouted, unknownEffect)
}

// reportUnconverted adds a report line for each option, list, statement and section that has none yet, and for
// each file whose existence was tested.
func (c *conversion) reportUnconverted() {
	c.caveats = nil // they belong to conversions that failed
	for _, o := range c.file.Main {
		c.reportOption(o, mainKinds)
	}
	for _, l := range c.file.Lists {
		c.reportConverted(l, migrate.NotNeededPrefix+"no converted setting refers to this list")
	}
	for _, a := range c.file.ACLs {
		for _, s := range a.Statements {
			if !c.reported[s.configLine] {
				c.report(configOption{configLine: s.configLine}, migrate.Omitted, "the ACL "+a.Name+" is not converted")
			}
		}
	}
	c.reportFileChecks()
	for _, t := range c.file.Drivers["transports"] {
		if !c.skippedTransports[t.Name] && !slices.ContainsFunc(c.file.Drivers["routers"], func(r driverConfig) bool {
			return slices.ContainsFunc(r.Options, func(o configOption) bool { return strings.Contains(o.Value, t.Name) })
		}) {
			for _, o := range t.Options {
				c.reportConverted(o, migrate.NotNeededPrefix+"no router names this transport")
			}
		}
	}
	for _, section := range slices.Sorted(maps.Keys(c.file.Drivers)) {
		for _, d := range c.file.Drivers[section] {
			for _, o := range d.Options {
				if !c.skippedDrivers[d.configLine] {
					c.reportOption(o, driverKinds)
				}
			}
		}
	}
	for _, section := range slices.Sorted(maps.Keys(c.file.Rows)) {
		for _, l := range c.file.Rows[section] {
			if !c.reported[l] {
				c.report(configOption{configLine: l}, migrate.Rerouted, "the section "+section+" is not converted")
			}
		}
	}
	c.reportDefaults()
	c.result.Report = mergeRepeats(c.result.Report)
}

// reportDefaults reports the defaults of Exim that the generated configuration does not share.
func (c *conversion) reportDefaults() {
	note := func(option, reason string) { c.result.ReportGeneral(c.Path, option+" (default)", reason) }
	c.result.ReportCommonDifferences(c.Path)
	note("bounces", "they have no X-Failed-Recipients header; programs find the addresses in their delivery-status part")
	note("postmaster", "mail for the postmaster is always accepted, whatever the rules say; postmaster@HOSTNAME goes to the address in the postmaster key")
	if slices.ContainsFunc(c.result.Routers, func(r migrate.Mapping) bool { return r.Get("redirect") != nil }) {
		note("alias loops", "a recipient whose alias leads back to itself counts as verified, so its mail is accepted and may bounce")
	}
	var accepted []string
	for _, o := range [][2]string{
		{"helo_accept_junk_hosts", "malformed HELO names"}, {"allow_domain_literals", "addresses with an IP address as their domain"},
	} {
		if value, _ := c.option(o[0]); !isTrue(value) {
			accepted = append(accepted, o[1])
		}
	}
	if len(accepted) > 0 {
		note("syntax checks", "Exim rejects "+strings.Join(accepted, " and ")+"; here only policy rules do")
	}
	if len(c.file.Rows["retry"]) == 0 {
		note("retry", "without retry rules, Exim bounces mail after a temporary failure; the default schedule applies instead")
	}
}
