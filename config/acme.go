package config

import "strconv"

// checkACME validates the ACME settings. names holds the certificate names already in use, and the ACME
// certificates are added to it.
func (c *checker) checkACME(names map[string]bool) {
	acme := c.file.ACME
	c.checkHostPort("tls.acme.http", c.file.TLS.ACME.HTTP, false)
	c.checkHostPort("tls.acme.tls", c.file.TLS.ACME.TLS, false)
	for i, t := range c.file.Transports {
		if t.SMTP != nil && t.SMTP.TLS.Certificate != "" && !acme.HasCertificate(t.SMTP.TLS.Certificate) {
			c.errorAt("transports["+strconv.Itoa(i)+"].smtp.tls.certificate", "unknown ACME certificate "+t.SMTP.TLS.Certificate,
				"use a name defined under acme.certificates, or name files with \"cert\" and \"key\"")
		}
	}
	if acme == nil {
		return
	}
	acme.Check(sectionChecker{c, "acme"}.AddError)
	for path, name := range acme.Files() {
		c.checkFile("acme."+path, *name)
	}
	if acme.DNS != nil && acme.DNS.KeyFile != "" && !c.file.Cluster.Witness { // a witness places no orders
		c.checkFile("acme.dns.key_file", acme.DNS.KeyFile)
	}
	for i, cert := range acme.Certificates {
		c.checkUniqueName("acme.certificates["+strconv.Itoa(i)+"]", cert.Name, names)
	}
}
