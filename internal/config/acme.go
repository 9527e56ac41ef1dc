package config

import (
	"strconv"

	"quorumta/internal/config/value"
)

// ACME configures the listener certificates that are obtained from an ACME CA.
type ACME = value.ACME

// checkACME validates the ACME settings. names holds the certificate names already in use, and the ACME
// certificates are added to it.
func (c *checker) checkACME(names map[string]bool) {
	a := c.file.ACME
	c.checkHostPort("tls.acme.http", c.file.TLS.ACME.HTTP, false)
	c.checkHostPort("tls.acme.tls", c.file.TLS.ACME.TLS, false)
	if a == nil {
		return
	}
	a.Check(sectionChecker{c, "acme"}.AddError)
	for path, name := range a.Files() {
		c.checkFile("acme."+path, *name)
	}
	for i, x := range a.Certificates {
		c.checkUniqueName("acme.certificates["+strconv.Itoa(i)+"]", x.Name, names)
	}
}
