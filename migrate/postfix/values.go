package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// keywords lists the values of the parameters that hold one keyword. Postfix ignores their case.
var keywords = map[string][]string{
	"smtp_tls_security_level":     {"", "none", "may", "encrypt", "dane", "dane-only", "fingerprint", "verify", "secure"},
	"smtpd_tls_security_level":    {"", "none", "may", "encrypt"},
	"milter_default_action":       {"accept", "reject", "tempfail", "quarantine", "shutdown"},
	"mynetworks_style":            {"host", "subnet", "class"},
	"postscreen_blacklist_action": {"ignore", "enforce", "drop"},
	"postscreen_denylist_action":  {"ignore", "enforce", "drop"},
	"postscreen_dnsbl_action":     {"ignore", "enforce", "drop"},
	"postscreen_greet_action":     {"ignore", "enforce", "drop"},
	"smtpd_forbid_bare_newline":   {"no", "yes", "normalize", "note", "reject"},
}

// keywordLists gives the words of the parameters that hold a list of keywords. Postfix ignores their case.
var keywordLists = map[string][]string{
	"canonical_classes":              addressPlaces,
	"masquerade_classes":             addressPlaces,
	"recipient_canonical_classes":    addressPlaces,
	"sender_canonical_classes":       addressPlaces,
	"inet_protocols":                 {"all", "ipv4", "ipv6"},
	"propagate_unmatched_extensions": {"canonical", "virtual", "alias", "forward", "include", "generic"},
	"receive_override_options":       {"no_unknown_recipient_checks", "no_address_mappings", "no_header_body_checks", "no_milters"},
	"smtp_sasl_security_options":     {"noplaintext", "noactive", "nodictionary", "noanonymous", "mutual_auth", "forward_secrecy"},
}

// addressPlaces lists the words of parameters such as canonical_classes.
var addressPlaces = []string{"envelope_sender", "envelope_recipient", "header_sender", "header_recipient"}

var (
	// booleanParameter matches the names of the parameters that the importer reads as yes or no.
	booleanParameter = lazyregexp.New(`_(enable|use_tls|enforce_tls|wrappermode|auth_only|ccert|required|reject_unlisted_\w+|sender_dependent_authentication|before_recipient_restrictions|delay_reject)$|^(append_(at|dot)_\w+|allow_(untrusted_routing|percent_hack)|swap_bangpath|always_add_missing_headers|soft_bounce|disable_dns_lookups)$`)
	// numericParameter matches the names of the parameters that it reads as numbers, and timeParameter as
	// durations.
	numericParameter = lazyregexp.New(`_(reject_code|size_limit|recipient_limit|count_limit|rate_limit|dnsbl_threshold)$|^hopcount_limit$`)
	timeParameter    = lazyregexp.New(`_(backoff_time|queue_lifetime|warning_time)$`)
	hostName         = lazyregexp.New(`^[\w-]+(\.[\w-]+)*$`)
	numberPattern    = lazyregexp.New(`^-?\d+$`)
	durationPattern  = lazyregexp.New(`^\d+[smhdw]?$`)
)

// ignoresCase reports whether the value of a parameter means the same in any case.
func ignoresCase(name string) bool {
	return keywords[name] != nil || keywordLists[name] != nil || booleanParameter.MatchString(name) ||
		slices.Contains([]string{"inet_interfaces", "parent_domain_matches_subdomains", "smtpd_sasl_type"}, name)
}

// isValid reports whether a parameter's value has the form that its converter expects.
func (p *parameters) isValid(name string) bool {
	switch value := p.value(name); {
	case keywords[name] != nil:
		return slices.Contains(keywords[name], value)
	case keywordLists[name] != nil:
		return !slices.ContainsFunc(splitList(value), func(word string) bool { return !slices.Contains(keywordLists[name], word) })
	case name == "myhostname" || name == "mydomain" || name == "myorigin":
		return hostName.MatchString(value) || (name == "myorigin" && strings.HasPrefix(value, "/"))
	case booleanParameter.MatchString(name):
		return value == "yes" || value == "no"
	case numericParameter.MatchString(name):
		return numberPattern.MatchString(value)
	case timeParameter.MatchString(name):
		return durationPattern.MatchString(strings.TrimSpace(value))
	}
	return true
}

// repairValues reports the main.cf settings that no configuration can be built on, and repairs them:
// Postfix has no comments at the end of a line, and rejects an invalid host name.
func (c *conversion) repairValues() {
	m := c.main
	for _, name := range m.order {
		s := m.settings[name]
		if before, _, found := strings.Cut(s.text, " #"); found && !strings.Contains(before, "{") &&
			!strings.HasSuffix(name, "_command") && name != "smtpd_banner" {
			c.report(m, name, migrate.Rerouted, "Postfix reads the text after # as part of the value; the import ignores it, so check the result")
			s.text = strings.TrimSpace(before)
			m.replace(s)
		}
		// Only myhostname, mydomain and myorigin can meet this condition.
		if strings.HasPrefix(name, "my") && name != "mynetworks_style" && !m.isValid(name) {
			c.report(m, name, migrate.Rerouted, "this is not a valid host name, so the default is used")
			s.text = map[string]string{"myhostname": c.Hostname, "mydomain": "localdomain", "myorigin": "$myhostname"}[name]
			m.replace(s)
			c.reported[s] = true
		}
	}
}

// replace changes a main.cf setting. From then on, the built-in parser expands all values.
func (p *parameters) replace(s setting) {
	p.settings[s.name] = s
	if p.postconf != nil {
		p.postconf.expanded = nil
	}
}
