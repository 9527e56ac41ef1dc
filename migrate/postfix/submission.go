package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// rewriteClients is the parameter that selects the clients whose headers Postfix rewrites and completes.
const rewriteClients = "local_header_rewrite_clients"

// appliesToTrusted reports whether a restriction is evaluated even for trusted clients.
func appliesToTrusted(p *parameters, restriction string) bool {
	return slices.ContainsFunc(restrictionLists, func(list string) bool {
		before, _, _ := strings.Cut(strings.ToLower(p.value(list)), "permit_mynetworks")
		return strings.Contains(before, restriction)
	})
}

// rewritesAllHeaders reports whether a service rewrites the headers of every client.
func rewritesAllHeaders(p *parameters) bool {
	return p.value("remote_header_rewrite_domain") != "" ||
		slices.ContainsFunc(splitList(p.value(rewriteClients)), func(word string) bool { return strings.HasPrefix(word, "static:") })
}

// withSubmission adds submission settings to row. Postfix qualifies the envelope addresses of all clients and
// completes the headers of some. Here the former applies to the trusted clients, unless the latter applies to all.
func (c *conversion) withSubmission(row migrate.Mapping, p *parameters) migrate.Mapping {
	settings := migrate.Mapping{}
	hidesClient := c.hidesClients(p)
	allHeaders := rewritesAllHeaders(p) || isEnabled(c.cleanupParameters(p), "always_add_missing_headers")
	appliesToAllClients := allHeaders || (hidesClient && c.cleanupParameters(p) != c.cleanupParameters(c.main)) // a dedicated cleanup service indicates a submission port
	if allHeaders && !rewritesAllHeaders(p) {
		c.report(c.cleanupParameters(p), "always_add_missing_headers", migrate.Changed,
			"converted to listeners[].submission, which also appends myorigin to header addresses without a domain "+
				"in mail from remote clients, so that they look like yours; to change the headers of only some clients, set submission.headers_from")
	}
	c.report(c.cleanupParameters(p), "always_add_missing_headers", migrate.Converted, "listeners[].submission")
	if domain := p.value("remote_header_rewrite_domain"); domain != "" && !strings.EqualFold(domain, p.value("myorigin")) {
		c.report(p, "remote_header_rewrite_domain", migrate.Changed, "converted to listeners[].submission, which qualifies addresses with myorigin instead")
	}
	c.report(p, "remote_header_rewrite_domain", migrate.Converted, "listeners[].submission")
	rejectsBareSenders := appliesToTrusted(p, "reject_non_fqdn_sender")
	rejectsBareRecipients := appliesToTrusted(p, "reject_non_fqdn_recipient")
	switch {
	case rejectsBareSenders != rejectsBareRecipients && !appliesToAllClients && !hidesClient:
		restriction := "reject_non_fqdn_sender"
		command := "RCPT TO:<root>"
		if rejectsBareRecipients {
			restriction = "reject_non_fqdn_recipient"
			command = "MAIL FROM:<root>"
		}
		c.report(p, rewriteClients, migrate.Stricter, command+" and other addresses without a domain are rejected (501) even from mynetworks, although Postfix qualifies them, and missing headers are not added; "+
			"listeners[].submission would do both, but is omitted because it also qualifies the addresses that "+restriction+" rejects")
		return c.withoutSubmission(row)
	case rejectsBareSenders && rejectsBareRecipients && !appliesToAllClients && !hidesClient:
		c.report(p, rewriteClients, migrate.Changed, "a listener whose restrictions reject unqualified addresses from all clients has no submission setting, so it qualifies no address and adds no missing headers")
		return c.withoutSubmission(row)
	case rejectsBareSenders || rejectsBareRecipients:
		c.report(p, rewriteClients, migrate.MorePermissive, "listeners[].submission qualifies addresses that have no domain before reject_non_fqdn_sender and reject_non_fqdn_recipient see them")
	}
	c.report(p, rewriteClients, migrate.Converted, "listeners[].submission")
	if !appliesToAllClients {
		settings = settings.With("from", c.trustedNetName(p))
		c.result.ReportGeneral(c.Main, "unqualified addresses", "envelope addresses without a domain are qualified for the clients in mynetworks, and rejected from others; see listeners[].submission.from")
	}
	if !allHeaders {
		settings = settings.With("headers_from", c.completedClients(p, appliesToAllClients))
	}
	if origin := p.value("myorigin"); origin != p.value("myhostname") {
		settings = settings.With("domain", origin)
	}
	if c.keepsBlindCopies() {
		settings = settings.KeepingBlindCopies()
	}
	return append(row, migrate.Key{Name: "submission", Value: settings.With("hide_client", hidesClient)})
}

// withoutSubmission returns the row of a listener that completes no client's mail.
func (c *conversion) withoutSubmission(row migrate.Mapping) migrate.Mapping {
	if c.keepsBlindCopies() {
		return row.With("submission", c.result.NoSubmissions().KeepingBlindCopies())
	}
	return row
}

// keepsBlindCopies reports whether Postfix leaves the Bcc header in messages.
func (c *conversion) keepsBlindCopies() bool {
	return !slices.Contains(splitList(strings.ToLower(c.main.value("message_drop_headers"))), "bcc")
}

// completedClients returns the value of submission.headers_from: the name of the network whose mail gets missing
// headers added. It returns "" if that is the network in submission.from. allClients is true if submission.from is
// not set.
func (c *conversion) completedClients(p *parameters, allClients bool) string {
	list := splitList(strings.ToLower(p.value(rewriteClients)))
	for _, word := range list {
		if word != "permit_inet_interfaces" && word != "permit_mynetworks" && (word != "permit_sasl_authenticated" || isEnabled(p, "smtpd_sasl_auth_enable")) {
			c.report(p, rewriteClients, migrate.Changed, "missing headers are added by network only, not for the other clients that this parameter selects; see listeners[].submission.headers_from")
		}
	}
	switch {
	case slices.Contains(list, "permit_mynetworks") && allClients:
		return c.trustedNetName(p)
	case slices.Contains(list, "permit_mynetworks"):
		return ""
	case slices.Contains(list, "permit_inet_interfaces"):
		return c.netName("machine", "127.0.0.1", "::1")
	}
	return c.netName("nobody")
}

// rewritesHeaders returns a condition for the mail whose header addresses Postfix rewrites: that of local programs,
// its own bounces, and that of some SMTP clients. Other mail keeps its headers, and so its DKIM signatures.
func (c *conversion) rewritesHeaders() migrate.Expression {
	var groups []*listenerGroup
	for _, s := range c.services {
		if listeners := strings.Fields(s.options.settings["#listener"].text); len(listeners) > 0 {
			clients := c.rewrittenClients(s.options).Text
			i := slices.IndexFunc(groups, func(g *listenerGroup) bool { return g.signature == clients })
			if i < 0 {
				i = len(groups)
				groups = append(groups, &listenerGroup{p: s.options, signature: clients})
			}
			groups[i].listeners = append(groups[i].listeners, listeners...)
		}
	}
	is := migrate.Never()
	for _, g := range groups {
		clients := c.rewrittenClients(g.p)
		if len(groups) > 1 {
			clients = migrate.And(onListeners(g.listeners), clients)
		}
		is = migrate.Or(is, clients)
	}
	if is.IsAlways() {
		return is
	}
	if c.SendmailSocket != "" {
		is = migrate.Or(is, migrate.FromLocalListener())
	}
	return migrate.Or(is, migrate.Not(migrate.Relation(migrate.Member("client.ip"), "in", c.result.AllNetworks())))
}

// rewrittenClients returns a condition for the clients of a service whose headers are rewritten.
func (c *conversion) rewrittenClients(p *parameters) migrate.Expression {
	if rewritesAllHeaders(p) {
		return migrate.Always()
	}
	is := migrate.Never()
	for _, word := range splitList(p.value(rewriteClients)) {
		switch strings.ToLower(word) {
		case "permit_inet_interfaces":
			is = migrate.Or(is, migrate.Relation(migrate.Member("client.ip"), "in", c.result.AddNet("machine", []string{"127.0.0.1", "::1"})))
		case "permit_mynetworks":
			is = migrate.Or(is, c.inMyNetworks(p))
		case "permit_sasl_authenticated":
			is = migrate.Or(is, nonEmpty("client.login"))
		case "permit_tls_all_clientcerts":
			is = migrate.Or(is, nonEmpty("client.certificate"))
		case "check_address_map": // an optional keyword before a table
		default:
			if t, err := c.convertTable(word); err == nil {
				is = migrate.Or(is, isFound(t(c.accessKey("client.ip"), emptyString())))
			} else {
				c.report(p, rewriteClients, migrate.Changed, word+" is not converted, so the headers of those clients are not rewritten")
			}
		}
	}
	return is
}
