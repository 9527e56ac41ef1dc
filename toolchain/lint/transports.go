package lint

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/netutil"
	"quorumta/policy"
)

// maxTransactionRecipients is the limit that delivery applies to max_rcpt.
const maxTransactionRecipients = 100

// checkTransports checks each transport against the routers that use it.
func (c *settingChecker) checkTransports() {
	for i, t := range c.Transports {
		path := entryPath("transports", i)
		if t.HTTP != nil && strings.HasPrefix(t.HTTP.URL, "http://") {
			c.reportIgnored(true, path+".http", "with an http:// URL, which uses no TLS; write https://", settingKey{"ca", t.HTTP.CA != ""})
		}
		if t.SMTP == nil {
			continue
		}
		hops := c.hopsOf(t.Name)
		if len(hops) == 0 {
			c.checkUnusedTransport(path, t.Name, t.SMTP)
			continue
		}
		path += ".smtp"
		if !c.tablesMaySelect(t.Name) {
			c.checkTransportTLS(path+".tls", t.SMTP, hops)
		}
		for j := range t.SMTP.Auth {
			c.checkLogin(entryPath(path+".auth", j), t.SMTP, j, hops)
		}
		c.checkHostsWithoutLogin(t.SMTP, hops)
		if t.SMTP.MaxRecipients > maxTransactionRecipients {
			c.addWarning(path+".max_rcpt", `a transaction never has more than %d recipients; write "max_rcpt: %[1]d" or less`, maxTransactionRecipients)
		}
	}
	c.checkPools()
}

// hopsOf returns the hops that use the named transport.
func (c *settingChecker) hopsOf(transport string) []routerHop {
	return slices.DeleteFunc(slices.Clone(c.hops), func(h routerHop) bool { return h.transport != transport })
}

// findSMTP returns the settings of the named transport, or nil if it does not use SMTP.
func (c *settingChecker) findSMTP(name string) *config.SMTPTransport {
	for _, t := range c.Transports {
		if t.Name == name {
			return t.SMTP
		}
	}
	return &config.SMTPTransport{}
}

// tablesMaySelect reports whether mail can reach the named transport other than through hopsOf: through a computed
// next hop or a FILTER action.
func (c *settingChecker) tablesMaySelect(transport string) bool {
	if slices.ContainsFunc(c.hops, func(h routerHop) bool { return h.isComputed() && h.transport != transport }) {
		return true
	}
	return slices.ContainsFunc(slices.Concat(c.Policy.Connect, c.Policy.RCPT, c.Policy.Content), func(r value.Rule) bool {
		verdict := c.analyze(r.Verdict)
		return verdict.Uses("lookups") || len(verdict.Literals) > 0 || r.Set[policy.FilterVar] != ""
	})
}

// checkUnusedTransport warns about the settings of an SMTP transport that no router names.
func (c *settingChecker) checkUnusedTransport(path, name string, s *config.SMTPTransport) {
	for _, h := range c.hops {
		for _, host := range h.hosts {
			isFor := func(l config.RelayLogin) bool { return netutil.MatchHost(l.Hosts, parseHost(host)) }
			if own := c.findSMTP(h.transport); own != nil && len(own.Auth) == 0 && slices.ContainsFunc(s.Auth, isFor) {
				c.addWarning(h.path, `router %s does not log in to %s, because the credentials belong to transport %s, which it does not use; add "transport: %[3]s"`,
					h.router.Name, host, name)
				return
			}
		}
	}
	if !reflect.ValueOf(*s).IsZero() && !c.tablesMaySelect(name) {
		c.addWarning(path, `the settings of transport %s have no effect, because no router uses it and transports inherit nothing from each other; `+
			`add "transport: %[1]s" to a router, or move the settings to the transport that the router uses`, name)
	}
}

// parseHost returns the host to which an SMTP transport connects for an entry of a router's hosts.
func parseHost(entry string) netutil.Host {
	h := netutil.ParseHost(entry)
	h.Port = cmp.Or(h.Port, 25)
	return h
}

// checkTransportTLS warns about TLS settings that the TLS policies of all hops make ineffective.
func (c *settingChecker) checkTransportTLS(path string, s *config.SMTPTransport, hops []routerHop) {
	router := hops[0].router.Name
	t := &s.TLS
	if !t.Implicit && allSatisfy(hops, func(h routerHop) bool { return h.tls == "off" }) {
		c.warnIgnored(path, `because router `+router+` has "tls: off"; set "tls: verify" there`,
			settingKey{"cert", t.Cert != ""}, settingKey{"certificate", t.Certificate != ""}, settingKey{"ca", t.CA != ""},
			settingKey{"min", t.MinVersion != ""}, settingKey{"ciphers", len(t.Ciphers) > 0})
		return
	}
	verifies := func(h routerHop) bool {
		mayUseMX := h.router.MX != nil || h.isComputed()
		return h.tls == "verify" || (h.tls == "try" && mayUseMX && h.router.UsesMTASTS())
	}
	verifiesForLogin := func(l config.RelayLogin) bool { return l.Optional && cmp.Or(l.MinSecurity, "verified") == "verified" }
	if t.CA != "" && !slices.ContainsFunc(hops, verifies) && !slices.ContainsFunc(s.Auth, verifiesForLogin) {
		c.addWarning(path+".ca", `router %s does not check certificates against "ca", because "tls: %s" accepts any certificate; set "tls: verify" there`,
			router, hops[0].tls)
	}
	// Port 465 uses implicit TLS.
	mayUsePlaintext := func(h routerHop) bool {
		return h.tls == "try" && h.router.MX == nil && h.router.DANE != "require" &&
			allSatisfy(h.hosts, func(host string) bool { return parseHost(host).Port != 465 })
	}
	if t.MinVersion == "1.3" && !t.Implicit && len(s.Auth) == 0 && allSatisfy(hops, mayUsePlaintext) {
		c.addWarning(path+".min", `router %s has "tls: try", so a host without TLS 1.3 can get the mail in plaintext; set "tls: require" or "tls: verify" there`, router)
	}
}

// isKnownHost reports whether an entry of a router's hosts is compared with auth.hosts just as it is written.
func isKnownHost(entry string) bool {
	h := netutil.ParseHost(entry)
	return h.Template == "" && !strings.HasSuffix(h.Name, "/mx") && strings.ContainsAny(h.Name, ".:")
}

// mayReceive reports whether the credentials l can be selected for an entry of a router's hosts.
func mayReceive(l *config.RelayLogin, entry string) bool {
	return len(l.Hosts) == 0 || !isKnownHost(entry) || netutil.MatchHost(l.Hosts, parseHost(entry))
}

// checkLogin warns if entry j of a transport's auth is not sent to the hosts that it is meant for.
func (c *settingChecker) checkLogin(path string, s *config.SMTPTransport, j int, hops []routerHop) {
	l := &s.Auth[j]
	c.checkMechanisms(path, l)
	reached := slices.DeleteFunc(slices.Clone(hops), func(h routerHop) bool {
		mayReachMXHost := h.router.MX != nil && (len(l.Hosts) > 0 || c.SelectsByHost(l))
		return !mayReachMXHost && !slices.ContainsFunc(h.hosts, func(host string) bool { return mayReceive(l, host) })
	})
	if len(reached) == 0 {
		c.checkUnsentLogin(path, l, hops)
	}
	// Warn about an insecure hop only if the entry is surely meant for it, or if no hop is secure.
	isSecure := func(h routerHop) bool { return maySendLogin(s, l, h) }
	isSelective := j > 0 || l.If != "" || config.HasExpression(l.User)
	isNamed := func(h routerHop) bool {
		return slices.ContainsFunc(h.hosts, func(host string) bool { return netutil.MatchHost(l.Hosts, parseHost(host)) })
	}
	if slices.ContainsFunc(reached, isNamed) { // the credentials are meant for these hops
		reached = slices.DeleteFunc(reached, func(h routerHop) bool { return !isNamed(h) })
	}
	for _, h := range reached {
		isMeantForHop := !isSelective && h.router.MX == nil && (isNamed(h) || (len(l.Hosts) == 0 && !h.isComputed()))
		if isSecure(h) || (!isMeantForHop && slices.ContainsFunc(reached, isSecure)) {
			continue
		}
		effect := "so its mail waits"
		if l.Optional {
			effect = "so it delivers without logging in"
		}
		if h.tls != "off" && !allSatisfy(h.hosts, isIPAddress) {
			effect += " unless the host uses DANE"
		}
		remedy := `set "tls: verify" there`
		if len(l.Hosts) == 0 { // verification would hand them to any host
			remedy = "list the servers that they belong to in " + path + ".hosts, then " + remedy
		}
		c.addWarning(h.path, `router %s cannot send the credentials of transport %s, because "tls: %s" does not satisfy "over: %s", %s; %s`,
			h.router.Name, h.transport, h.tls, cmp.Or(l.MinSecurity, "verified"), effect, remedy)
	}
}

// maySendLogin reports whether the TLS policy of a hop can give the security that the credentials l require.
func maySendLogin(s *config.SMTPTransport, l *config.RelayLogin, h routerHop) bool {
	switch {
	case l.MinSecurity == "clear":
		return true
	case h.tls == "off" && !s.TLS.Implicit:
		return false
	case l.MinSecurity == "tls" || l.Optional || h.tls == "verify":
		return true
	}
	asksForDANE := h.router.DANE == "on" || h.router.DANE == "require"
	return asksForDANE || h.router.UsesMTASTS()
}

// checkUnsentLogin warns about credentials that list hosts, but reach none.
func (c *settingChecker) checkUnsentLogin(path string, l *config.RelayLogin, hops []routerHop) {
	if len(l.Hosts) == 0 {
		return
	}
	for _, h := range hops {
		for _, host := range h.hosts {
			if netutil.MatchHost(l.Hosts, netutil.ParseHost(host)) {
				c.addWarning(path+".hosts", "these credentials are never sent, because router %s connects to port 25 of %s; write the same port in both places",
					h.router.Name, host)
				return
			}
		}
	}
	c.addWarning(path+".hosts", "these credentials are never sent, because none of their hosts is a host of a router that uses transport %s", hops[0].transport)
}

// checkMechanisms warns if none of the SASL mechanisms of l can send its kind of secret.
func (c *settingChecker) checkMechanisms(path string, l *config.RelayLogin) {
	sendsToken := func(name string) bool { return name == "OAUTHBEARER" || name == "XOAUTH2" }
	switch {
	case len(l.Mechanisms) == 0 || slices.Contains(l.Mechanisms, "EXTERNAL"):
	case l.TokenFile != "" && !slices.ContainsFunc(l.Mechanisms, sendsToken):
		c.addWarning(path+".mechanisms", `none of these mechanisms sends a token; remove "mechanisms", or use "password_file"`)
	case l.Password+l.PasswordFile != "" && allSatisfy(l.Mechanisms, sendsToken):
		c.addWarning(path+".mechanisms", `none of these mechanisms sends a password; remove "mechanisms", or use "token_file"`)
	}
}

// checkHostsWithoutLogin warns about routers that log in to only some of the hosts that share a transport.
func (c *settingChecker) checkHostsWithoutLogin(s *config.SMTPTransport, hops []routerHop) {
	getsLogin := func(host string) bool {
		return slices.ContainsFunc(s.Auth, func(l config.RelayLogin) bool { return mayReceive(&l, host) })
	}
	for _, h := range hops {
		siblings := h.hosts
		if h.transport != "smtp" && len(h.router.Upstreams) > 0 { // the default transport is also meant for hosts without a login
			for _, other := range hops {
				if other.router == h.router {
					siblings = slices.Concat(siblings, other.hosts)
				}
			}
		}
		first := slices.IndexFunc(siblings, func(host string) bool { return isKnownHost(host) && getsLogin(host) })
		if first < 0 {
			continue
		}
		for _, host := range slices.DeleteFunc(slices.Clone(h.hosts), getsLogin) {
			c.addWarning(h.path, "router %s logs in to %s but not to %s, which no auth.hosts of transport %s lists; add it there if the credentials "+
				`belong to it too, or else list the hosts as "upstreams", each with its own transport`, h.router.Name, siblings[first], host, h.transport)
		}
	}
}

// checkPools warns about source address pools that are not used as they are defined.
func (c *settingChecker) checkPools() {
	var selected []string
	isComputed := false
	for _, t := range c.Transports {
		if t.SMTP != nil && t.SMTP.Pool != "" {
			selected = append(selected, c.analyze(t.SMTP.Pool).Literals...)
			isComputed = isComputed || len(c.analyze(t.SMTP.Pool).Variables) > 0
		}
	}
	for _, s := range c.Sites {
		for _, r := range s.Replies {
			selected = append(selected, r.Pool)
		}
	}
	for i, p := range c.Pools {
		if !isComputed && !slices.Contains(selected, p.Name) {
			c.addWarning(entryPath("pools", i), `pool %s is never used, because no transport selects it; add pool: '"%[1]s"' to the smtp section of a transport`, p.Name)
		}
		hasNames := slices.ContainsFunc(p.Addresses, func(a config.PoolAddress) bool { return a.Helo != "" })
		for k, t := range c.Transports {
			if t.SMTP == nil || !hasNames || c.analyze(t.SMTP.Pool).Text != `"`+p.Name+`"` {
				continue
			}
			if helo, _ := c.constantValue(t.SMTP.Helo); helo != "" {
				c.addWarning(entryPath("transports", k)+".smtp.helo",
					`this name replaces the "helo" of every address in pool %s; remove it to use theirs`, p.Name)
			}
		}
	}
}

// constantValue returns the value of a string expression that reads no variable.
func (c *settingChecker) constantValue(source string) (value string, ok bool) {
	if source == "" || len(c.analyze(source).Variables) > 0 {
		return "", false
	}
	text, err := c.Env().AddressText(source)
	if err != nil {
		return "", false
	}
	return text.Constant()
}
