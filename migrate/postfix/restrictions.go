package postfix

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"quorumta/migrate"
)

// takesArgument lists restrictions that are followed by an argument, besides most of those named check_* and
// reject_rhsbl_*.
var takesArgument = []string{"reject_rbl_client", "permit_dnswl_client", "permit_rhswl_client", "check_policy_service", "sleep"}

// convertRestrictions converts the restrictions in value to steps, in order, expanding restriction classes in place.
// list is the name of the restriction list, and depth counts the enclosing classes and tables.
func (c *conversion) convertRestrictions(p *parameters, list, value string, depth int) []migrate.Step {
	var steps []migrate.Step
	words := splitList(value)
	warnOnly := false
	for i := 0; i < len(words); i++ {
		word := words[i]
		argument := ""
		if !strings.Contains(word, ":") && !slices.Contains(splitList(p.value("smtpd_restriction_classes")), word) {
			word = strings.ToLower(word)
		}
		if kind, _, isTable := strings.Cut(word, ":"); isTable && kind != "" { // a bare table takes its lookup key from the list
			argument = word
			word = "check_" + implicitSubject(list) + "_access"
		} else if strings.HasPrefix(word, "check_") || strings.HasPrefix(word, "reject_rhsbl_") || slices.Contains(takesArgument, word) {
			i++
			if i < len(words) {
				argument = words[i]
			}
		}
		if word == "warn_if_reject" {
			warnOnly = true
			continue
		}
		if slices.Contains(splitList(p.value("smtpd_restriction_classes")), word) && depth < maxDepth {
			c.report(p, "smtpd_restriction_classes", migrate.Converted, "each class is expanded wherever it is used")
			c.report(p, word, migrate.Converted, "the restrictions of this class are expanded into rules wherever the class is used")
			steps = append(steps, c.convertRestrictions(p, list, p.value(word), depth+1)...)
			continue
		}
		newSteps, err := c.convertRestriction(p, word, argument, depth)
		if err != nil {
			newSteps = c.handleUnconvertible(p, list, strings.TrimSpace(word+" "+argument), err)
		}
		for j := range newSteps {
			newSteps[j].Source = c.restrictionLine(p, list, strings.TrimSpace(word+" "+argument))
			if warnOnly {
				newSteps[j].Effects = newSteps[j].Effects.With("dry_run", true)
			}
		}
		warnOnly = false
		steps = append(steps, newSteps...)
	}
	return steps
}

// implicitSubject returns what a bare table in the named restriction list is searched for: client, helo,
// sender or recipient.
func implicitSubject(list string) string {
	switch list {
	case "smtpd_client_restrictions":
		return "client"
	case "smtpd_helo_restrictions":
		return "helo"
	case "smtpd_sender_restrictions":
		return "sender"
	}
	return "recipient"
}

// handleUnconvertible reports a restriction that cannot be converted, and returns the steps that replace it.
// Omitting a permit_* restriction is merely stricter. Omitting any other must not create an open relay, so a
// placeholder defers mail to external domains, unless OmitUnsupported is set or another restriction prevents
// relaying.
func (c *conversion) handleUnconvertible(p *parameters, list, word string, reason error) []migrate.Step {
	line := c.restrictionLine(p, list, word)
	defer func() { c.result.AddEntry(line) }()
	switch {
	case strings.HasPrefix(word, "permit_"):
		line.Reason = reason.Error() + "; it is omitted, so later rules decide on the mail that it permitted"
		return nil
	case c.OmitUnsupported || c.preventsRelaying(p):
		line.Outcome = migrate.MorePermissive
		line.Reason = reason.Error() + migrate.OmittedAndAcceptedSuffix
		return nil
	}
	line.PlaceholderCause = reason.Error()
	line.Reason = reason.Error() + "; mail to external domains is deferred (451) until you replace or remove the placeholder rule"
	return []migrate.Step{migrate.PlaceholderStep(word, migrate.Not(c.inAcceptedDomains(p)))}
}

// restrictionLine returns a report line for a restriction in the named list, with the outcome Stricter.
func (c *sourceReader) restrictionLine(p *parameters, list, word string) migrate.ReportEntry {
	s, _ := p.find(list)
	if s.file == "" {
		s.file = c.Main
		s.line = 1
	}
	return migrate.ReportEntry{File: s.file, Line: s.line, Option: list + ": " + word, Outcome: migrate.Stricter}
}

// nonEmpty returns a condition that a policy variable is not the empty string.
func nonEmpty(variable string) migrate.Expression {
	return migrate.Relation(migrate.Member(variable), "!=", migrate.Text(""))
}

// acceptsMail returns a condition that, according to DNS, the domain can receive mail.
func acceptsMail(domain string) migrate.Expression {
	return migrate.Function("dns.takes_mail", migrate.Member(domain))
}

// rejectSteps returns a single step that rejects matching mail with reply, or defers it if reply is 4xx.
func rejectSteps(name string, cond migrate.Expression, reply string) []migrate.Step {
	return []migrate.Step{{Name: name, If: cond, Action: actionForReply(reply), Reply: reply}}
}

// actionForReply returns "defer" for a 4xx reply and "reject" for any other.
func actionForReply(reply string) string {
	if strings.HasPrefix(reply, "4") {
		return "defer"
	}
	return "reject"
}

// buildReply returns an SMTP reply with the code from the named parameter, and an enhanced status code of the same
// class. enhanced lacks the class, as in ".1.1". A code that is not 4xx or 5xx becomes 450. The parameter is reported
// as converted.
func (c *conversion) buildReply(p *parameters, name, enhanced, text string) string {
	code := p.value(name)
	c.report(p, name, migrate.Converted, "used as the reply code of the corresponding rules in policy.rcpt")
	if len(code) != 3 || (code[0] != '4' && code[0] != '5') {
		code = "450"
	}
	return code + " " + code[:1] + enhanced + " " + text
}

// convertRestriction converts one restriction and its argument to steps.
func (c *conversion) convertRestriction(p *parameters, word, argument string, depth int) ([]migrate.Step, error) {
	accept := func(name string, cond migrate.Expression) ([]migrate.Step, error) {
		return []migrate.Step{{Name: name, If: cond, Action: "accept"}}, nil
	}
	switch word {
	case "permit":
		return accept("permit", migrate.Always())
	case "permit_mynetworks":
		return accept("mynetworks", c.inMyNetworks(p))
	case "permit_inet_interfaces":
		return accept("machine", migrate.Relation(migrate.Member("client.ip"), "in", c.result.AddNet("machine", []string{"127.0.0.1", "::1"})))
	case "permit_sasl_authenticated":
		if len(c.result.Logins) == 0 {
			return nil, nil // no client can authenticate
		}
		return accept("logins", nonEmpty("client.login"))
	case "defer_if_permit", "defer_if_reject":
		return []migrate.Step{{Name: word, Verdict: migrate.Text(strings.ToUpper(word))}}, nil
	case "permit_tls_all_clientcerts":
		return accept("certificates", nonEmpty("client.certificate"))
	case "permit_auth_destination":
		return accept("ours", c.inAcceptedDomains(p))
	case "reject":
		return []migrate.Step{{Name: "reject", Action: "reject", Reply: "554 5.7.1 Access denied"}}, nil
	case "defer":
		return []migrate.Step{{Name: "defer", Action: "defer", Reply: "450 4.7.1 Try again later"}}, nil
	case "reject_unauth_destination":
		return rejectSteps("relay", migrate.Not(c.inAcceptedDomains(p)), c.buildReply(p, "relay_domains_reject_code", ".7.1", "Relay access denied")), nil
	case "defer_unauth_destination":
		return rejectSteps("relay", migrate.Not(c.inAcceptedDomains(p)), "454 4.7.1 Relay access denied"), nil
	case "reject_unlisted_recipient":
		return c.unlistedRecipientSteps(p), nil
	case "sleep":
		seconds, err := strconv.Atoi(argument)
		if err != nil {
			return nil, fmt.Errorf("%q is not a number of seconds", argument)
		}
		return []migrate.Step{{Name: "sleep", Effects: migrate.Mapping{}.With("delay", strconv.Itoa(seconds)+"s")}}, nil
	case "reject_unauth_pipelining":
		return nil, nil // the SMTP server always enforces this
	case "reject_unlisted_sender":
		return c.unlistedSenderSteps(p), nil
	case "reject_multi_recipient_bounce":
		several := migrate.Relation(migrate.Member("message.recipients"), ">", migrate.Member("0"))
		return rejectSteps("multi-recipient bounce", migrate.And(migrate.Relation(migrate.Member("sender.address"), "==", emptyString()), several),
			"550 5.5.3 A bounce must have exactly one recipient"), nil
	}
	if strings.HasSuffix(word, "_sender_login_mismatch") {
		if !isEnabled(p, "smtpd_sasl_auth_enable") {
			return nil, nil // Postfix ignores it if SASL is disabled
		}
		return c.convertSenderLoginCheck(p, word)
	}
	switch {
	case strings.HasPrefix(word, "check_"):
		return c.convertAccessCheck(p, word, argument, depth)
	case strings.Contains(word, "_rbl_") || strings.Contains(word, "_rhsbl_") || strings.Contains(word, "wl_client"):
		return c.convertDNSList(p, word, argument)
	}
	return c.convertValidityCheck(p, word)
}

// convertValidityCheck converts a restriction that checks the syntax, DNS records or deliverability of a name
// or address, or that requires TLS.
func (c *conversion) convertValidityCheck(p *parameters, word string) ([]migrate.Step, error) {
	hasNoDot := func(subject string) migrate.Expression {
		return migrate.Not(migrate.Member(subject).Call("contains", migrate.Text(".")))
	}
	switch word {
	case "reject_unknown_sender_domain":
		return rejectSteps("sender's domain", migrate.And(migrate.Not(c.isFinalDestination(p, "sender.domain")), migrate.Not(acceptsMail("sender.domain"))),
			c.buildReply(p, "unknown_address_reject_code", ".1.8", "Sender domain ${sender.domain} does not exist or does not accept mail")), nil
	case "reject_unknown_recipient_domain":
		return rejectSteps("recipient's domain", migrate.And(migrate.Not(c.isFinalDestination(p, "rcpt.domain")), migrate.Not(acceptsMail("rcpt.domain"))),
			c.buildReply(p, "unknown_address_reject_code", ".1.2", "Recipient domain ${rcpt.domain} does not exist or does not accept mail")), nil
	case "reject_non_fqdn_sender":
		return rejectSteps("non-FQDN sender", migrate.And(nonEmpty("sender.address"), hasNoDot("sender.domain")),
			c.buildReply(p, "non_fqdn_reject_code", ".5.2", "The sender address must have a fully qualified domain")), nil
	case "reject_non_fqdn_recipient":
		return rejectSteps("non-FQDN recipient",
			migrate.And(migrate.Relation(migrate.Member("rcpt.local"), "!=", migrate.Text("postmaster")), hasNoDot("rcpt.domain")),
			c.buildReply(p, "non_fqdn_reject_code", ".5.2", "The recipient address must have a fully qualified domain")), nil
	case "reject_non_fqdn_helo_hostname", "reject_non_fqdn_hostname":
		helo := migrate.Member("client.helo") // an IP address is valid only in brackets
		is := migrate.Or(migrate.And(hasNoDot("client.helo"), migrate.Not(helo.Call("startsWith", migrate.Text("[")))), migrate.Function("isIP", helo))
		return rejectSteps("non-FQDN HELO", is, c.buildReply(p, "non_fqdn_reject_code", ".5.2", "The HELO name must be fully qualified")), nil
	case "reject_invalid_helo_hostname", "reject_invalid_hostname":
		is := migrate.Member("client.helo").Call("matches", migrate.Text(`^([A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?(\.|$))+$|^\[.*\]$`))
		return rejectSteps("invalid HELO", migrate.Not(is), c.buildReply(p, "invalid_hostname_reject_code", ".5.2", "Invalid HELO name")), nil
	case "reject_unknown_helo_hostname", "reject_unknown_hostname":
		is := migrate.Or(migrate.Member("client.helo").Call("startsWith", migrate.Text("[")), acceptsMail("client.helo"))
		return rejectSteps("unknown HELO",
			migrate.Not(is), c.buildReply(p, "unknown_hostname_reject_code", ".7.1", "HELO name ${client.helo} not found in DNS")), nil
	case "reject_unknown_reverse_client_hostname":
		line := c.restrictionLine(p, "smtpd_client_restrictions", word)
		line.Reason = "a client is also rejected if its reverse DNS name does not resolve back to its IP address"
		c.result.AddEntry(line)
		fallthrough
	case "reject_unknown_client_hostname", "reject_unknown_client":
		return rejectSteps("client without a name",
			migrate.Not(nonEmpty("client.name")), c.buildReply(p, "unknown_client_reject_code", ".7.25", "${client.ip} has no verified reverse DNS name")), nil
	case "reject_plaintext_session":
		return rejectSteps("no TLS", migrate.Not(migrate.Member("client.tls")), c.buildReply(p, "plaintext_reject_code", ".7.1", "TLS is required")), nil
	case "reject_unverified_recipient":
		c.usesVerification = true
		return rejectSteps("not verified", migrate.Not(migrate.Member("rcpt.verified")),
			c.buildReply(p, "unverified_recipient_reject_code", ".1.1", "The recipient address could not be verified at the next hop")), nil
	case "reject_unverified_sender":
		c.usesVerification = true
		return rejectSteps("sender not verified", migrate.Not(migrate.Member("sender.verified")),
			c.buildReply(p, "unverified_sender_reject_code", ".1.8", "The sender address could not be verified")), nil
	}
	return nil, fmt.Errorf("%s cannot be converted", word)
}

// convertDNSList converts a restriction that looks up the client or a domain in a DNS blocklist or allowlist.
func (c *conversion) convertDNSList(p *parameters, word, argument string) ([]migrate.Step, error) {
	zone, _, _ := strings.Cut(argument, "=")
	subject := map[string]string{
		"reject_rbl_client": "client.ip", "permit_dnswl_client": "client.ip",
		"reject_rhsbl_client": "client.name", "permit_rhswl_client": "client.name", "reject_rhsbl_reverse_client": "client.name",
		"reject_rhsbl_helo": "client.helo", "reject_rhsbl_sender": "sender.domain", "reject_rhsbl_recipient": "rcpt.domain",
	}[word]
	if subject == "" || zone == "" {
		return nil, fmt.Errorf("%s %s cannot be converted", word, argument)
	}
	reason := migrate.Function("dnsbl", migrate.Text(argument), migrate.Member(subject))
	is := migrate.Relation(reason, "!=", migrate.Text(""))
	if strings.HasPrefix(word, "permit_") {
		return []migrate.Step{{Name: zone, If: is, Action: "accept"}}, nil
	}
	return rejectSteps(zone, is, c.buildReply(p, "maps_rbl_reject_code", ".7.1", "${"+subject+"} is listed at "+zone)), nil
}
