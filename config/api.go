package config

// checkAPI validates the HTTP API section.
func (c *checker) checkAPI() {
	a := &c.file.API
	a.Check(sectionChecker{c, "api"}, c.file.hasCertificate(a.Certificate))
	if a.Senders != "" && c.file.env != nil {
		_, err := c.file.env.AddressText(a.Senders)
		c.reportCompileError("api.senders", err)
	}
	if a.Webhooks.Allow != "" {
		c.checkNetName("api.webhooks.allow", a.Webhooks.Allow, "set \"allow\" to the name of a network defined under \"nets\"")
	}
}
