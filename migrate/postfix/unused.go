package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// features lists the parameters that take effect only through a feature, with a test for its use.
var features = []struct {
	parameters *lazyregexp.Regexp
	isUsed     func(*conversion) bool
	// unused completes the sentence that explains why such a parameter is not needed.
	unused string
}{
	{lazyregexp.New(`^postscreen_`), func(c *conversion) bool {
		return c.anyService(func(p *parameters) bool { return p.value("#screen") != "" })
	}, "no listener uses postscreen"},
	{lazyregexp.New(`^milter_`), func(c *conversion) bool { return len(c.result.Filters) > 0 }, "no milter is used"},
	{
		lazyregexp.New(`^smtpd_(sasl_|sender_login_maps$)`), func(c *conversion) bool { return c.anyEnabled("smtpd_sasl_auth_enable") },
		"no listener offers SMTP AUTH",
	},
	{lazyregexp.New(`^smtpd_sasl_local_domain$`), func(c *conversion) bool {
		return c.anyService(func(p *parameters) bool {
			return isEnabled(p, "smtpd_sasl_auth_enable") && p.value("smtpd_sasl_type") != "dovecot"
		})
	}, "only Cyrus SASL uses it"},
	{
		lazyregexp.New(`^smtp_(sasl_|sender_dependent_authentication$)`), func(c *conversion) bool { return c.anyEnabled("smtp_sasl_auth_enable") },
		"smtp_sasl_auth_enable is off",
	},
	{lazyregexp.New(`^smtpd_tls_(CA(file|path)|ccert_verifydepth)$`), func(c *conversion) bool {
		return c.anyEnabled("smtpd_tls_ask_ccert") || c.anyEnabled("smtpd_tls_req_ccert")
	}, "client certificates are not requested"},
	{
		lazyregexp.New(`^smtp_tls_(CA(file|path)|scert_verifydepth)$`), func(c *conversion) bool { return c.anyService(verifiesServers) },
		"no TLS level verifies servers with it",
	},
	{
		lazyregexp.New(`^virtual_(mailbox_(base|limit)|[ug]id_maps|minimum_uid)$`), func(c *conversion) bool { return c.routes.deliversVirtual },
		"no mail is delivered by virtual(8)",
	},
	{
		lazyregexp.New(`^(home_mailbox|mail_spool_directory|mailbox_(command|size_limit))$`), func(c *conversion) bool { return c.hasTransport("accounts") },
		"no mail is delivered to local mailboxes",
	},
	{lazyregexp.New(`^(bounce|delay)_notice_recipient$`), func(c *conversion) bool {
		return slices.ContainsFunc(splitList(strings.ToLower(c.main.value("notify_classes"))), func(class string) bool {
			return class == "bounce" || class == "delay"
		})
	}, "notify_classes does not request these notices"},
}

// anyService reports whether a test is true for main.cf or for a service.
func (c *sourceReader) anyService(matches func(*parameters) bool) bool {
	return slices.ContainsFunc(c.allParameters(), matches)
}

// anyEnabled reports whether main.cf or a service enables a boolean parameter.
func (c *conversion) anyEnabled(name string) bool {
	return c.anyService(func(p *parameters) bool { return isEnabled(p, name) })
}

// otherSide maps a program to the prefix of the parameters that it does not read.
var otherSide = map[string]string{"smtpd": "smtp_", "smtp": "smtpd_"}

// unusedReason returns the reason why a setting that no converter has used has no effect in Postfix either, or "".
// program is the command of the service that overrides it, or "" for main.cf.
func (c *conversion) unusedReason(program, name string) string {
	if prefix := otherSide[program]; prefix != "" && strings.HasPrefix(name, prefix) {
		return program + "(8) does not read it"
	}
	for _, f := range features {
		if f.parameters.MatchString(name) && !f.isUsed(c) {
			return f.unused
		}
	}
	if program == "" && strings.HasSuffix(name, "_reject_code") && parameterDefaults[name] != "" { // buildReply reports those in use
		return "no converted restriction replies with this code"
	}
	return ""
}

// reportHarmless reports a setting whose value asks for what a node does anyway. It returns false for other settings.
func (c *conversion) reportHarmless(p *parameters, name string) bool {
	value := p.value(name)
	switch {
	case protocolParameter.MatchString(name) && allowsTLS12(value):
		c.report(p, name, migrate.Converted, "TLS 1.2 and 1.3 are used")
	case gradeParameter.MatchString(name) && slices.Contains([]string{"high", "medium"}, strings.ToLower(value)),
		exclusionParameter.MatchString(name) && !slices.ContainsFunc(splitList(value), func(cipher string) bool { return !weakCipher.MatchString(cipher) }):
		c.report(p, name, migrate.Converted, "only strong ciphers are used")
	case name == "header_size_limit" && numberPattern.MatchString(value) && compareValues(value, ">=", parameterDefaults[name]):
		c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+"long headers are never truncated")
	default:
		return false
	}
	return true
}

var (
	protocolParameter  = lazyregexp.New(`^(smtpd?|lmtp|tlsproxy)_tls_(mandatory_)?protocols$`)
	gradeParameter     = lazyregexp.New(`^(smtpd?|lmtp|tlsproxy)_tls_(mandatory_)?ciphers$`)
	exclusionParameter = lazyregexp.New(`^(smtpd?|lmtp|tlsproxy)_tls_(mandatory_)?exclude_ciphers$`)
	// weakCipher matches the OpenSSL names of ciphers that a node does not use by default.
	weakCipher = lazyregexp.New(`(?i)NULL|EXP|DES|RC[24]|MD5|PSK|SRP|SEED|IDEA|CAMELLIA|DSS|KRB5|^(LOW|ADH|AECDH|aECDH)$`)
)

// allowsTLS12 reports whether a list of protocols, such as "!SSLv2, !SSLv3" or ">=TLSv1.2", includes TLS 1.2.
func allowsTLS12(list string) bool {
	var included []string
	for _, word := range splitList(strings.ReplaceAll(strings.ToLower(list), ":", " ")) {
		switch {
		case word == "!tlsv1.2", strings.HasPrefix(word, "<=") && word != "<=tlsv1.2" && word != "<=tlsv1.3":
			return false
		case strings.HasPrefix(word, ">=") && !slices.Contains([]string{"sslv3", "tlsv1", "tlsv1.1", "tlsv1.2"}, word[2:]):
			return false
		case !strings.ContainsAny(word[:min(len(word), 1)], "!<>"):
			included = append(included, word)
		}
	}
	return len(included) == 0 || slices.Contains(included, "tlsv1.2")
}
