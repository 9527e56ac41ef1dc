package config

import (
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/internal/textutil"
)

// unsignableHeaders are the headers that change in transit (RFC 6376, section 5.4.1) and the signatures
// themselves.
var unsignableHeaders = []string{"return-path", "received", "dkim-signature", "arc-seal", "arc-message-signature", "arc-authentication-results"}

// checkOutbound validates the DKIM, ARC, SRS and BATV sections.
func (c *checker) checkOutbound() {
	names := map[string]bool{}
	for i := range c.file.DKIM {
		d := &c.file.DKIM[i]
		path := "dkim[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, d.Name, names)
		c.checkCondition(path+".if", d.If, signerVariableGroups()...)
		c.checkStringExpression(path+".domain", d.Domain, signerVariableGroups()...)
		c.checkStringExpression(path+".identity", d.Identity, signerVariableGroups()...)
		c.checkStringExpression(path+".selector", d.Selector, signerVariableGroups()...)
		c.checkStringExpression(path+".key", d.Key, signerVariableGroups()...)
		c.checkSignedHeaders(path+".headers", d.Headers)
		c.checkSignedHeaders(path+".oversign", d.Oversign)
		for j, name := range d.Oversign {
			if strings.HasSuffix(name, "*") {
				c.errorAt(path+".oversign["+strconv.Itoa(j)+"]",
					name+" is a wildcard, which cannot be oversigned", "list the headers individually, or move the wildcard to \"headers\"")
			}
		}
	}
	c.checkARC()
	if c.file.SRS != nil {
		c.checkSRS(c.file.SRS)
	}
	if c.file.BATV != nil {
		c.checkBATV(c.file.BATV)
	}
}

// checkARC validates the arc section.
func (c *checker) checkARC() {
	names := map[string]bool{}
	for i := range c.file.ARC {
		a := &c.file.ARC[i]
		path := "arc[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, a.Name, names)
		c.checkCondition(path+".if", a.If, signerVariableGroups()...)
		c.checkStringExpression(path+".domain", a.Domain, signerVariableGroups()...)
		c.checkStringExpression(path+".selector", a.Selector, signerVariableGroups()...)
		c.checkStringExpression(path+".key", a.Key, signerVariableGroups()...)
		c.checkSignedHeaders(path+".headers", a.Headers)
		for j, server := range append([]string{a.Server}, a.Trust...) {
			// Index 0 is a.Server, which may be empty, unlike the entries of a.Trust.
			if strings.ContainsFunc(server, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == ';' || r == '"' }) || (server == "" && j > 0) {
				c.errorAt(path, strconv.Quote(server)+" is not a valid server name",
					`use the authserv-id, the name that follows "Authentication-Results:" (RFC 8601, section 2.5)`)
			}
		}
	}
}

// checkSRS validates the srs section.
func (c *checker) checkSRS(s *value.SRS) {
	c.checkCondition("srs.if", s.If, "client", "sender", "message")
	if !value.IsHostName(s.Domain) {
		c.errorAt("srs.domain", "srs.domain is missing or invalid", "set it to a domain whose MX records point to this relay")
	}
}

// checkBATV validates the batv section.
func (c *checker) checkBATV(b *value.BATV) {
	c.checkCondition("batv.if", b.If, "client", "sender", "message")
	c.checkCondition("batv.check", b.Check, "client", "sender", "rcpt", "message")
	for number, file := range b.Keys {
		if len(number) != 1 || number[0] < '0' || number[0] > '9' || file == "" {
			c.errorAt("batv.keys."+number, strconv.Quote(number)+" is not a valid BATV key entry", "map a single digit to a key file, as in keys: {1: FILE}")
		}
	}
	if b.Keys[b.Key] == "" {
		c.errorAt("batv.key", "batv.key does not refer to an entry in batv.keys", "set it to the number of the signing key, as in key: 1")
	}
}

// signerVariableGroups returns the groups of policy variables available to DKIM and ARC expressions.
func signerVariableGroups() []string { return []string{"client", "sender", "message", "from"} }

// checkStringExpression compiles an optional expression that yields a string and records any errors.
func (c *checker) checkStringExpression(path, expr string, groups ...string) {
	if expr == "" || c.file.env == nil {
		return
	}
	_, err := c.file.env.Text(expr, groups...)
	c.reportCompileError(path, err)
}

// checkSignedHeaders validates the names of the headers to sign.
func (c *checker) checkSignedHeaders(path string, names []string) {
	for i, name := range names {
		at := path + "[" + strconv.Itoa(i) + "]"
		isInvalid := name == "" || strings.Contains(strings.TrimSuffix(name, "*"), "*") ||
			strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`:;/\^$()[]`, r) })
		switch {
		case isInvalid:
			c.errorAt(at, strconv.Quote(name)+" is not a valid header name", "use a header name, or a prefix such as Name-*")
		case textutil.ContainsFold(unsignableHeaders, name):
			c.errorAt(at, "the header "+name+" cannot be signed because it changes in transit", "remove it from the list (see RFC 6376, section 5.4.1)")
		}
	}
}
