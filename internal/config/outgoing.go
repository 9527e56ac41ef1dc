package config

import (
	"strconv"
	"strings"
	"time"

	"quorumta/internal/config/value"
)

// Settings for signing and rewriting outbound mail.
type (
	// DKIM configures a signature, and ARC a seal.
	DKIM = value.DKIM
	ARC  = value.ARC
	// SRS and BATV rewrite and tag reverse-paths.
	SRS  = value.SRS
	BATV = value.BATV
)

// unsignableHeaders are the headers that change in transit (RFC 6376, section 5.4.1) and the signatures
// themselves.
var unsignable = []string{"return-path", "received", "dkim-signature", "arc-seal", "arc-message-signature", "arc-authentication-results"}

// checkOutbound validates the DKIM, ARC, SRS and BATV sections.
func (c *checker) outgoing() {
	names := map[string]bool{}
	for i := range c.file.DKIM {
		d := &c.file.DKIM[i]
		path := "dkim[" + strconv.Itoa(i) + "]"
		c.name(path, d.Name, names)
		c.condition(path+".if", d.If, contentGroups()...)
		c.computed(path+".domain", d.Domain, contentGroups()...)
		c.computed(path+".identity", d.Identity, contentGroups()...)
		c.neededText(path, "selector", d.Selector)
		c.neededText(path, "key", d.Key)
		c.choice(path+".canon", d.Canon, "", "relaxed/relaxed", "relaxed/simple", "simple/relaxed", "simple/simple")
		c.fields(path+".headers", d.Headers)
		c.fields(path+".oversign", d.Oversign)
		for j, name := range d.Oversign {
			if strings.HasSuffix(name, "*") {
				c.faultAt(path+".oversign["+strconv.Itoa(j)+"]", name+" is a wildcard, which cannot be oversigned", "list the headers individually, or move the wildcard to headers")
			}
		}
	}
	c.arc()
	if c.file.SRS != nil {
		c.srs(c.file.SRS)
	}
	if c.file.BATV != nil {
		c.batv(c.file.BATV)
	}
}

// checkARC validates the arc section.
func (c *checker) arc() {
	names := map[string]bool{}
	for i := range c.file.ARC {
		a := &c.file.ARC[i]
		path := "arc[" + strconv.Itoa(i) + "]"
		c.name(path, a.Name, names)
		c.condition(path+".if", a.If, contentGroups()...)
		c.neededText(path, "domain", a.Domain)
		c.neededText(path, "selector", a.Selector)
		c.neededText(path, "key", a.Key)
		c.fields(path+".headers", a.Headers)
		for j, server := range append([]string{a.Server}, a.Trust...) {
			if strings.ContainsFunc(server, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == ';' || r == '"' }) || server == "" && j > 0 {
				c.faultAt(path, strconv.Quote(server)+" is not a valid server name", `use the authserv-id, the name that follows "Authentication-Results:" (RFC 8601, section 2.5)`)
			}
		}
	}
}

// day is the unit in which the age of SRS and BATV addresses is measured.
const day = Duration(24 * time.Hour)

// checkSRS validates the srs section.
func (c *checker) srs(s *SRS) {
	c.condition("srs.if", s.If, "client", "sender", "message")
	if !value.IsHostName(s.Domain) {
		c.faultAt("srs.domain", "srs.domain is missing or invalid", "set it to a domain whose MX records point to this relay")
	}
	if s.Secret == "" {
		c.faultAt("srs.secret", "srs.secret is missing", "set it to the path of a file that has mode 0600 and is identical on all nodes")
	}
	c.choice("srs.hash", s.Hash, "", "sha256", "sha1")
	c.choice("srs.separator", s.Separator, "", "=", "+", "-")
	if s.Length != 0 && (s.Length < 4 || s.Length > 20) {
		c.faultAt("srs.length", "srs.length must be between 4 and 20", "")
	}
	if s.MaxAge != 0 && (s.MaxAge < day || s.MaxAge > 500*day) {
		c.faultAt("srs.max_age", "srs.max_age must be between 1d and 500d", "the default is 21d")
	}
}

// checkBATV validates the batv section.
func (c *checker) batv(b *BATV) {
	c.condition("batv.if", b.If, "client", "sender", "message")
	c.condition("batv.check", b.Check, "client", "sender", "rcpt", "message")
	for number, file := range b.Keys {
		if len(number) != 1 || number[0] < '0' || number[0] > '9' || file == "" {
			c.faultAt("batv.keys."+number, strconv.Quote(number)+" is not a valid BATV key entry", "map a single digit to a key file, as in keys: {1: FILE}")
		}
	}
	if b.Keys[b.Key] == "" {
		c.faultAt("batv.key", "batv.key does not refer to an entry in batv.keys", "set it to the number of the signing key, as in key: 1")
	}
	if b.MaxAge != 0 && (b.MaxAge < day || b.MaxAge > 300*day) {
		c.faultAt("batv.max_age", "batv.max_age must be between 1d and 300d", "the default is 7d")
	}
}

// contentGroups returns the groups of policy variables available to DKIM and ARC expressions.
func contentGroups() []string { return []string{"client", "sender", "message", "from"} }

// checkRequiredExpression compiles the mandatory string expression under key and records any errors.
func (c *checker) neededText(path, key, expr string) {
	if expr == "" {
		c.faultAt(path, key+" is missing", `the value is an expression, so write a constant with inner quotes, as in '"text"'`)
		return
	}
	c.computed(path+"."+key, expr, contentGroups()...)
}

// checkStringExpression compiles an optional expression that yields a string and records any errors.
func (c *checker) computed(path, expr string, groups ...string) {
	if expr == "" || c.file.env == nil {
		return
	}
	_, err := c.file.env.Text(expr, groups...)
	c.compiled(path, err)
}

// checkSignedHeaders validates the names of the headers to sign.
func (c *checker) fields(path string, names []string) {
	for i, name := range names {
		at := path + "[" + strconv.Itoa(i) + "]"
		bad := name == "" || strings.Contains(strings.TrimSuffix(name, "*"), "*") ||
			strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`:;/\^$()[]`, r) })
		switch {
		case bad:
			c.faultAt(at, strconv.Quote(name)+" is not a valid header name", "use a header name, or a prefix such as Name-*")
		case contains(unsignable, name):
			c.faultAt(at, name+" cannot be signed because it changes in transit", "remove it from the list (see RFC 6376, section 5.4.1)")
		}
	}
}

// containsFold reports whether list contains name, ignoring case.
func contains(list []string, name string) bool {
	for _, have := range list {
		if strings.EqualFold(have, name) {
			return true
		}
	}
	return false
}
