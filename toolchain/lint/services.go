package lint

import "strings"

// checkServices checks the web UI, the HTTP API, alerts and periodic checks.
func (c *settingChecker) checkServices() {
	if w := &c.Web; w.Listen == "" && !c.SharesSection("web") {
		c.warnIgnored("web", "without web.listen, which enables the web UI; set it to an address such as 127.0.0.1:8443",
			settingKey{"passwords", w.Passwords != ""}, settingKey{"logins", len(w.Logins) > 0},
			settingKey{"openid", w.OpenID != nil}, settingKey{"teams", len(w.Teams) > 0})
	} else if w.TLS == "off" {
		c.warnIgnored("web", `with "tls: off"; remove one of them`, settingKey{"certificate", w.Certificate != ""})
	}
	if t := c.API.TLS; t != nil && t.Mode == "off" {
		c.warnIgnored("api", `while the API has the TLS mode "off"; remove it, or set the mode to "implicit"`,
			settingKey{"certificate", c.API.Certificate != ""}, settingKey{"tls.min", t.MinVersion != ""}, settingKey{"tls.ciphers", len(t.Ciphers) > 0})
	}
	if c.NextHopCheck.Interval == 0 {
		c.warnIgnored("next_hop_check",
			`with "interval: 0s", which turns the checks off; remove one of them`, settingKey{"except", len(c.NextHopCheck.Except) > 0})
	}
	if len(c.DomainCheck.Domains) == 0 {
		c.warnIgnored("domain_check", `without "domains"; list the domains to check`, settingKey{"interval", c.DomainCheck.Interval != 0})
	}
	const plainHTTP = "with an http:// URL, which uses no TLS; write https://"
	for i, channel := range c.Alerts.Channels {
		path := entryPath("alerts.channels", i)
		if m := channel.Mail; m != nil && m.TLS == "off" {
			c.warnIgnored(path+".mail", `with "tls: off"; write "tls: verify"`, settingKey{"ca", m.CA != ""})
		}
		if w := channel.Webhook; w != nil && strings.HasPrefix(w.URL, "http://") {
			c.warnIgnored(path+".webhook", plainHTTP, settingKey{"ca", w.CA != ""})
		}
	}
	if h := c.Alerts.Heartbeat; h != nil && strings.HasPrefix(h.URL, "http://") {
		c.warnIgnored("alerts.heartbeat", plainHTTP, settingKey{"ca", h.CA != ""})
	}
}
