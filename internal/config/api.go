package config

// checkAPI validates the HTTP API section.
func (c *checker) api() {
	a := &c.file.API
	a.Check(within{c, "api"}, c.file.shows(a.Certificate))
	if a.Senders != "" && c.file.env != nil {
		_, err := c.file.env.AddressText(a.Senders)
		c.compiled("api.senders", err)
	}
	if a.Webhooks.Allow != "" {
		c.net("api.webhooks.allow", a.Webhooks.Allow, "set allow to the name of a network defined under nets")
	}
}
