package config

// TLSReports configures the SMTP TLS reports that are sent to the owners of recipient domains.
type TLSReports struct {
	From    Address `yaml:"from" show:"shown" doc:"Sender address for daily SMTP TLS reports (TLSRPT, RFC 8460). Reports are sent only if this is set. See [TLS reports](security.md#tls-reporting)"`
	Contact string  `yaml:"contact" unset:"~tls_reports.from~" show:"shown" doc:"Contact information included in TLS reports"`
}

// checkRouterTLS validates a router's TLS, DANE and MTA-STS settings.
func (c *checker) checkRouterTLS(path string, r *Router) {
	if r.TLS == "off" && (r.DANE == "on" || r.DANE == "require") {
		c.errorAt(path+".dane", "\"dane: "+r.DANE+"\" cannot be combined with \"tls: off\"",
			"DANE requires TLS to be enabled, so set \"tls: try\" (TLS then becomes mandatory for hosts that publish TLSA records)")
	}
	if r.TLS == "off" && r.MTASTS == "on" {
		c.errorAt(path+".mta_sts", "\"mta_sts: on\" cannot be combined with \"tls: off\"",
			"MTA-STS requires TLS to be enabled, so set \"tls: try\" (TLS then becomes mandatory for domains whose MTA-STS policy enforces it)")
	}
	if r.MTASTS == "on" && r.MX == nil {
		c.errorAt(path+".mta_sts", "\"mta_sts: on\" applies only to routers with \"mx\"", "to verify the certificates of fixed hosts, set \"tls: verify\"")
	}
}

// DANEMode returns the router's effective DANE mode: off, on or require.
func (r *Router) DANEMode() string {
	switch {
	case r.TLS == "off":
		return "off"
	case r.DANE == "":
		return "on"
	}
	return r.DANE
}

// UsesMTASTS reports whether the router applies MTA-STS policies.
func (r *Router) UsesMTASTS() bool { return r.MX != nil && r.TLS != "off" && r.MTASTS != "off" }

// checkTLSReports verifies that tls_reports has a sender if it has a contact.
func (c *checker) checkTLSReports() {
	if t := c.file.TLSReports; t.Contact != "" && t.From == (Address{}) {
		c.errorAt("tls_reports", "tls_reports.from is missing", "set it to an address in one of your domains, such as tls-reports@corp.example")
	}
}
