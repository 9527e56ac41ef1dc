package exim

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/netutil"
	"quorumta/migrate"
)

// withOwnPort matches an item of local_interfaces that includes a port: 192.0.2.1.587 or [192.0.2.1]:587.
var withOwnPort = lazyregexp.New(`^(?:(\d+(?:\.\d+){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)\.|\[(.*)\]:)(\d+)$`)

// endpoint is the name and address of a listener.
type endpoint struct{ name, host, port string }

// optionItems returns the constant items of a list-valued main option, or of otherwise if the option is unset.
func (c *conversion) optionItems(name, otherwise string) (texts []string) {
	value, ok := c.option(name)
	if !ok {
		value = otherwise
	}
	t, err := parseExpansion(value)
	if err != nil {
		return nil
	}
	list, _ := splitItems(t)
	for _, m := range list {
		if text, isConstant := constantText(m); isConstant {
			texts = append(texts, text)
		}
	}
	return texts
}

// endpoints returns the addresses and ports that Exim listens on, each with a listener name.
func (c *conversion) endpoints() (all []endpoint) {
	names := migrate.NameAllocator{}
	singular, _ := c.option("daemon_smtp_port") // an older name of the option
	for _, port := range c.optionItems("daemon_smtp_ports", cmp.Or(singular, "smtp")) {
		for _, host := range c.optionItems("local_interfaces", "0.0.0.0") {
			e := endpoint{host: host, port: cmp.Or(netutil.MailServicePort(port), port)}
			if m := withOwnPort.FindStringSubmatch(host); m != nil {
				// The address is either followed by a dot (group 1) or in brackets (group 2).
				e.host = m[1] + m[2]
				e.port = m[3]
			}
			switch {
			case e.host == "0.0.0.0" || e.host == "::0" || e.host == "::":
				e.host = ""
			case strings.Contains(e.host, ":"):
				e.host = "[" + e.host + "]"
			}
			if !slices.Contains(all, e) {
				all = append(all, e)
			}
		}
	}
	// A wildcard endpoint already covers the specific addresses on its port.
	original := slices.Clone(all)
	all = slices.DeleteFunc(all, func(e endpoint) bool { return e.host != "" && slices.Contains(original, endpoint{port: e.port}) })
	for i := range all {
		all[i].name = names.Reserve("port" + all[i].port)
	}
	return all
}

// receivedPort returns an expression for $received_port: the listener's port, or -1 for locally submitted
// mail.
func (c *conversion) receivedPort() migrate.Expression {
	port := migrate.Text("-1")
	for _, e := range slices.Backward(c.endpoints()) {
		port = migrate.Conditional(migrate.Relation(migrate.Member("client.listener"), "==", migrate.Text(e.name)), migrate.Text(e.port), port)
	}
	return port
}

// receivedAddress returns an expression for $received_ip_address. It fails if a listener is bound to all
// addresses.
func (c *conversion) receivedAddress() (migrate.Expression, error) {
	address := migrate.Text("")
	for _, e := range slices.Backward(c.endpoints()) {
		if e.host == "" {
			return address, errors.New("the connection's local IP address is unknown because a listener is bound to all addresses; list each address in local_interfaces")
		}
		address = migrate.Conditional(migrate.Relation(migrate.Member("client.listener"), "==", migrate.Text(e.name)),
			migrate.Text(strings.Trim(e.host, "[]")), address)
	}
	return address, nil
}

// convertListeners adds a listener for each endpoint. All listeners get the same submission settings, which it
// completes first.
func (c *conversion) convertListeners() {
	// A Received template that omits the client's name and address is meant to hide the client.
	if o, ok := findOption(c.file.Main, "received_header_text"); ok && !regexp.MustCompile(`sender_(host|rcvhost|helo|fullhost)`).MatchString(o.Value) {
		if c.submission == nil {
			c.addCaveat(migrate.Changed, "mail from all clients is treated as a submission, which adds missing headers")
		} else if c.submission.Get("from") != nil {
			c.addCaveat(migrate.Changed, "only the clients in listeners[].submission.from are hidden")
		}
		c.submission = c.submission.With("hide_client", true)
		c.reportConverted(o, "converted to submission.hide_client, which omits the submitting client from the Received header")
	}
	if c.submission != nil {
		if domain := c.submissionDomain(); domain != c.result.Sections.Get("hostname") {
			c.submission = c.submission.With("domain", domain)
		}
		if c.removesSender {
			c.addSenderRemoval()
		}
		c.result.ReportGeneral(c.Path, "submissions (default)",
			"if listeners[].submission applies to the client, envelope addresses without a domain get @"+c.submissionDomain()+
				"; Exim rejects those, except from sender_unqualified_hosts and recipient_unqualified_hosts. Header addresses are qualified too, and a malformed From is repaired unless a rule rejects it")
	}
	submission := c.submission
	if submission == nil {
		submission = c.result.NoSubmissions()
	}
	submission = submission.KeepingBlindCopies() // Exim keeps Bcc in mail that arrives by SMTP
	implicitTLSPorts := c.optionItems("tls_on_connect_ports", "")
	advertiseHosts, set := findOption(c.file.Main, "tls_advertise_hosts")
	hasCertificate := c.result.Sections.Get("tls") != nil
	advertisesTLS := !set || advertiseHosts.Value != ""
	if advertisesTLS && !hasCertificate {
		c.report(advertiseHosts, migrate.Changed, "tls_certificate is not set, and unlike recent Exim versions quorumta does not generate a certificate; the listeners offer no TLS until you set one in the tls section")
	}
	for _, e := range c.endpoints() {
		row := migrate.Mapping{}.With("name", e.name).With("address", e.host+":"+e.port)
		if hasCertificate {
			switch {
			case slices.ContainsFunc(implicitTLSPorts, func(port string) bool { return cmp.Or(netutil.MailServicePort(port), port) == e.port }):
				row = row.With("tls", "implicit")
			case advertisesTLS:
				row = row.With("tls", "offer")
			}
		}
		if o, set := findOption(c.file.Main, "smtputf8_advertise_hosts"); set && o.Value == "" {
			row = row.With("extensions", migrate.Mapping{}.With("SMTPUTF8", strings.TrimPrefix(c.result.AddNet("nobody", []string{}).Text, "nets.")))
			c.reportConverted(o, "listeners[].extensions")
		}
		row = c.result.WithBareLF(row, "Exim", c.Path)
		c.result.Listeners = append(c.result.Listeners, c.withLogins(row).With("submission", submission))
	}
}

// addSenderRemoval adds a content rule that removes the Sender header from submissions. The listener cannot do that
// without removing Bcc too.
func (c *conversion) addSenderRemoval() {
	submitted := migrate.Always()
	if net, ok := c.submission.Get("from").(string); ok {
		submitted = migrate.Relation(migrate.Member("client.ip"), "in", migrate.Member("nets."+net))
	} else if c.SendmailSocket != "" {
		submitted = migrate.Not(migrate.FromLocalListener())
	}
	rule := migrate.Mapping{}.With("name", "sender of submissions").WithCondition(submitted).With("headers_remove", []string{"Sender"})
	c.result.Content = slices.Insert(c.result.Content, 0, rule)
}

// submissionDomain returns the converted qualify_domain, which is the domain of the postmaster address.
func (c *conversion) submissionDomain() string {
	_, domain, _ := strings.Cut(c.result.Sections.Get("postmaster").(string), "@")
	return domain
}

// addLocalListener adds the listener for the sendmail command, and exempts its mail from the rules and filters
// generated from SMTP ACLs.
func (c *conversion) addLocalListener() {
	if c.SendmailSocket == "" {
		return
	}
	c.result.AddLocalListener(c.SendmailSocket, c.submissionDomain())
	c.result.SetLocalSubmission(migrate.Key{Name: "sendmail", Value: c.commandSettings()})
	c.result.ExemptLocalListener()
	c.result.Filters = migrate.ExceptLocalListener(c.result.Filters)
	if len(c.result.Content) > 0 {
		c.result.Content = append(migrate.StepsToRules([]migrate.Step{{Name: "programs", Action: "accept"}}, migrate.FromLocalListener(), true),
			c.result.Content...)
	}
}
