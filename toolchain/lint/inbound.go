package lint

import (
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/policy"
)

// checkInbound checks the settings that decide how mail is accepted.
func (c *settingChecker) checkInbound() {
	for i := range c.Listeners {
		c.checkListener(entryPath("listeners", i), &c.Listeners[i])
	}
	if len(c.Listeners) > 0 && len(c.Cluster.Members) <= 1 && !c.SharesSection("listeners") {
		c.checkAgainstListeners()
	}
	if c.TLS.Clients == "" {
		c.warnIgnored("tls", "without tls.clients; set that to the CA certificates that sign your clients' certificates",
			settingKey{"allow_server_auth", c.TLS.AllowServerAuth})
	}
	c.checkRules("policy.connect", c.Policy.Connect)
	c.checkRules("policy.rcpt", c.Policy.RCPT)
	c.checkRules("policy.content", c.Policy.Content)
	for i := range c.Filters {
		c.checkScanner(entryPath("filters", i), &c.Filters[i])
	}
	for i := range c.Lookups {
		c.checkLookup(entryPath("lookups", i), &c.Lookups[i])
	}
	for i, l := range c.Logins {
		if d := l.LDAP; d != nil {
			c.checkDirectoryTLS(entryPath("logins", i)+".ldap", d.Servers, d.StartTLS, d.CA)
			c.warnIgnored(entryPath("logins", i)+".ldap", `with "dn", which needs no search; remove it, or replace "dn" with "base" and "filter"`,
				settingKey{"bind_dn", d.DN != "" && d.BindDN != ""})
		}
	}
}

// checkListener checks the settings of one listener against each other.
func (c *settingChecker) checkListener(path string, l *value.Listener) {
	if l.TLSMode() == "off" && !l.IsUnixSocket() {
		t := config.ListenerTLSMinimum(l)
		c.reportIgnored(l.TLS == nil || l.TLS.Mode == "", path,
			"while listener "+l.Name+` has the TLS mode "off", which is the default; set the mode to "offer" or "require"`,
			settingKey{"certificate", l.Certificate != ""}, settingKey{"tls.min", t.MinVersion != ""}, settingKey{"tls.ciphers", len(t.Ciphers) > 0})
	}
	if l.Strict != "" {
		c.warnIgnored(path, `because "strict" names the same net and takes precedence; name only the exceptions in "strict"`,
			settingKey{"bare_lf", l.BareLF == l.Strict}, settingKey{"submission.from", l.Submission != nil && l.Submission.From == l.Strict})
	}
	if l.Limits.PerClient > c.Limits.Connections {
		c.addWarning(path+".limits.per_client", "a client cannot open more than the %d connections of limits.connections; raise that too", c.Limits.Connections)
	}
	if k := slices.IndexFunc(c.Priorities, func(p value.Priority) bool { return c.analyze(p.If).IsTrue() }); k >= 0 {
		c.warnIgnored(path, "because priority rule "+c.Priorities[k].Name+` overrides the request of every client; give that rule an "if"`,
			settingKey{"priority", l.Priority != ""})
	}
	s := l.Submission
	if s == nil {
		return
	}
	path += ".submission"
	if s.From == "" || s.HeadersFrom == "" || s.From == s.HeadersFrom {
		c.warnIgnored(path, `unless "headers_from" names clients that "from" does not; set both, or remove it`,
			settingKey{"unqualified_for", len(s.UnqualifiedFor) > 0})
	}
	if !l.IsUnixSocket() && !strings.HasPrefix(l.Address, config.SystemdPrefix) && s.DropDir == "" {
		c.warnIgnored(path, "on a TCP listener, whose clients have no local account; move it to the listener on a Unix socket",
			settingKey{"sendmail", s.Sendmail != nil})
	}
}

// checkAgainstListeners warns about cluster-wide settings that need something of a listener. It must not be called if
// other nodes may have listeners that this one lacks.
func (c *settingChecker) checkAgainstListeners() {
	for i, backend := range c.Logins {
		isOffered := slices.ContainsFunc(c.Listeners, func(l value.Listener) bool { return slices.Contains(l.Logins, backend.Name) })
		if !isOffered && !slices.Contains(c.Web.Logins, backend.Name) {
			c.addWarning(entryPath("logins", i), `nobody can log in to this node with backend %s, because no listener names it; add "logins: [%[1]s]" to a listener with TLS`, backend.Name)
		}
	}
	remote := slices.DeleteFunc(slices.Clone(c.Listeners), func(l value.Listener) bool { return l.IsUnixSocket() })
	if len(remote) == 0 {
		return
	}
	if path := c.findUse("client.name"); path != "" && allSatisfy(remote, func(l value.Listener) bool { return l.ReverseDNS != nil && !*l.ReverseDNS }) {
		c.addFinding(c.stopsMail(path), path, "", `client.name is always empty on this node, because every listener has "reverse_dns: false"; remove that key, or test client.ip`)
	}
	if path := c.findUse("client.certificate"); path != "" && c.TLS.Clients == "" {
		c.addWarning(path, "client.certificate is always empty on this node, because tls.clients is not set; set it to the CA certificates that sign your clients' certificates")
	}
	if allSatisfy(remote, func(l value.Listener) bool { return l.TLSMode() == "off" }) && c.API.Listen == "" {
		c.warnIgnored("tls", `because no listener offers TLS; add "tls: offer" to one`, settingKey{"clients", c.TLS.Clients != ""})
	}
}

// findUse returns the key path of the first condition that reads a variable, or "".
func (c *settingChecker) findUse(variable string) string {
	for _, e := range c.expressions {
		if strings.HasSuffix(e.Path, ".if") && c.analyze(e.Text).Uses(variable) && !c.analyze(e.Text).IsFalse() {
			return e.Path
		}
	}
	return ""
}

// stopsMail reports whether the condition at a key path belongs to a policy rule that stops mail.
func (c *settingChecker) stopsMail(path string) bool {
	for stage, rules := range map[string][]value.Rule{"policy.connect": c.Policy.Connect, "policy.rcpt": c.Policy.RCPT, "policy.content": c.Policy.Content} {
		for i, r := range rules {
			if entryPath(stage, i)+".if" == path {
				return r.Action != "" && r.Action != "accept" && !r.DryRun
			}
		}
	}
	return false
}

// checkRules warns about keys of policy rules that the rule's verdict makes ineffective.
func (c *settingChecker) checkRules(stage string, rules []value.Rule) {
	for i, r := range rules {
		path := entryPath(stage, i)
		refuses := r.Action == "reject" || r.Action == "defer"
		isProvisional := r.Final != nil && !*r.Final
		if refuses || r.Action == "discard" {
			c.warnIgnored(path, `with "do: `+r.Action+`", which always ends the stage; put the exceptions in a rule above it`,
				settingKey{"final", isProvisional})
		}
		if refuses && stage == "policy.content" {
			c.reportIgnored(!r.DryRun, path,
				`with "do: `+r.Action+`", because the message is not accepted; use "do: hold" to keep the message, or remove "do"`,
				settingKey{"redirect", r.Redirect != ""}, settingKey{"copy", r.Copy != ""}, settingKey{"journal", r.Journal != ""})
		}
		if isProvisional && !r.DryRun && (r.Action == "accept" || r.Action == "hold") &&
			stage == "policy.rcpt" && i == len(rules)-1 && len(c.Applications) == 0 {
			c.addWarning(path+".final", `rule %s is the last one, so no later rule accepts its mail, and the mail is rejected; `+
				"move it above the rules that accept this mail", r.Name)
		}
	}
}

// findResults returns the names of a filter's results that expressions read.
func (c *settingChecker) findResults(filter string) (results []string) {
	for _, e := range c.expressions {
		for _, name := range c.analyze(e.Text).Variables {
			if result, ok := strings.CutPrefix(name, "filters."+filter+"."); ok {
				results = append(results, result)
			}
		}
	}
	return results
}

// checkScanner reports a content scanner on whose result no rule acts.
func (c *settingChecker) checkScanner(path string, f *value.Filter) {
	if f.Milter != nil || c.isTurnedOff(path) {
		return
	}
	test := "filters." + f.Name + ".score >= 10.0"
	if f.Clamd != nil {
		test = "filters." + f.Name + `.found != ""`
	}
	switch members := c.findResults(f.Name); {
	case len(members) == 0:
		// A rule that has been turned off may have read them.
		isIntended := slices.ContainsFunc(c.Policy.Content, func(r value.Rule) bool { return c.analyze(r.If).Text == "false" })
		c.addFinding(!isIntended, path, "", "filter %s stops no mail, because a scanner only reports results and no rule reads them; "+
			"add a rule to policy.content, such as {name: %[1]s, if: '%s', do: hold}", f.Name, test)
	case f.Clamd != nil && isSubset(members, []string{"score"}):
		c.addDefect(path, "filter %s stops no mail, because the score of clamd is always 0; test %s", f.Name, test)
	}
}

// checkLookup checks the TLS settings of an LDAP lookup, and reports subdomains and find if all queries of the table
// are exact.
func (c *settingChecker) checkLookup(path string, l *config.Lookup) {
	if l.LDAP != nil {
		c.checkDirectoryTLS(path+".ldap", l.LDAP.Servers, l.LDAP.StartTLS, l.LDAP.CA)
	}
	if !l.Subdomains && len(l.Find) == 0 {
		return
	}
	var uses []policy.TableUse
	inPolicy := false
	for _, e := range c.expressions {
		for _, use := range c.analyze(e.Text).TableUses {
			if use.Table == "lookups."+l.Name {
				uses = append(uses, use)
				inPolicy = inPolicy || strings.HasPrefix(e.Path, "policy.") || strings.HasPrefix(e.Path, "routers[")
			}
		}
	}
	holdsAliases := slices.ContainsFunc(c.Routers, func(r config.Router) bool { return r.Redirect != nil && slices.Contains(r.Redirect.Lookups, l.Name) })
	if len(uses) > 0 && allSatisfy(uses, func(use policy.TableUse) bool { return use.Exact }) && !holdsAliases {
		reason := "because get() looks up only the exact key; write lookups." + l.Name + ".find(…)"
		c.reportIgnored(inPolicy, path, reason, settingKey{"subdomains", l.Subdomains})
		c.warnIgnored(path, reason, settingKey{"find", len(l.Find) > 0})
	}
}

// checkDirectoryTLS warns about CA certificates for LDAP servers that are reached without TLS.
func (c *settingChecker) checkDirectoryTLS(path string, servers []string, startTLS bool, ca string) {
	if !startTLS && allSatisfy(servers, func(url string) bool { return strings.HasPrefix(url, "ldap://") }) {
		c.warnIgnored(path, `with "starttls: false", because ldap:// then connects without TLS; remove that key, or write ldaps://`, settingKey{"ca", ca != ""})
	}
}
