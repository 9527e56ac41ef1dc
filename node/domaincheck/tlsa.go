package domaincheck

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"quorumta/config/value"
	"quorumta/dns"
	"quorumta/security/tlspolicy"
)

// checkTLSA checks that the TLSA records of an MX host of ours match every certificate that it presents. Unlike a
// sender, it also judges records that are not validated, since our resolver may just not validate.
func (c *checker) checkTLSA(ctx context.Context, x *mxHost, mx mxRecords) {
	if len(x.endpoints) == 0 || x.err != nil {
		return
	}
	for _, base := range appendNew([]string{x.origin.Name}, x.name) { // RFC 7672, section 2.2.2
		records, origin, err := c.resolver.LookupTLSA(ctx, base, 25)
		if err == nil {
			_, origin, err = c.lookUp(ctx, "_25._tcp."+base, "TLSA")
		}
		if isLookupFailure(err) {
			c.add(lookupFailureFinding(checkTLSA, "TLSA", base, err))
			return
		}
		if len(records) == 0 {
			continue
		}
		if !origin.Secure {
			c.add(unknownFinding(checkTLSA, "The resolver did not validate the TLSA records of %s. Senders use them only if the zone is signed.", base))
		}
		policy := tlspolicy.NewDANEPolicy(base, 25, records, c.domain, mx.origin.Name)
		for _, e := range x.endpoints {
			if len(e.chains) == 0 {
				c.add(errorFinding(checkTLSA, "%s has TLSA records, but listener %s does not offer STARTTLS, so senders that use DANE cannot deliver.", base, e.Name).
					forNodes(e.node).
					withAdvice("Give the listener a certificate and set tls: offer."))
			}
			for _, chain := range e.chains {
				c.add(c.matchTLSA(x, policy, records, chain, origin.Name).withCNAMENote("_25._tcp."+base, origin).forNodes(e.node))
			}
		}
		return
	}
	c.add(passedFinding(checkTLSA, "%s has no TLSA records, which are optional.", x.name))
}

// matchTLSA checks a certificate chain against the TLSA records at the DNS name owner. It may advise adding a record,
// but never removing one, because other servers may need it.
func (c *checker) matchTLSA(x *mxHost, policy tlspolicy.DANEPolicy, records []dns.TLSA, chain []*x509.Certificate, owner string) finding {
	acmeCert := c.acmeSettings(chain[0])
	keyChangeAdvice := c.keyChangeAdvice(acmeCert, chain[0])
	_, err := policy.Verify(chain, time.Now())
	var f finding
	switch {
	case policy.Kind != tlspolicy.DANEAuthenticate:
		f = warningFinding(checkTLSA, "None of the TLSA records of %s is usable for SMTP, so senders do not authenticate the host.", policy.Base).
			withAdvice("Add the records of all servers with this name at the same time.")
		if !c.areAllOurs(x.addrs) || slices.ContainsFunc(x.endpoints, func(e endpoint) bool { return !e.isKnownOurs }) {
			return f // the first usable record would lock out the other servers
		}
	case err != nil:
		f = errorFinding(checkTLSA, "Senders that use DANE cannot deliver to %s: %v.", policy.Base, err)
	case acmeCert != nil && (keyChangeAdvice != "" || !pinsKey(policy.Base, records, chain)):
		f = warningFinding(checkTLSA, "The TLSA records of %s match the ACME certificate %s, but may not match after its renewal, which can also change the issuer.", policy.Base, acmeCert.Name)
	default:
		return passedFinding(checkTLSA, "The TLSA records of %s match our certificate.", policy.Base)
	}
	if keyChangeAdvice != "" {
		return f.withAdvice(keyChangeAdvice)
	}
	return f.withAdvice("This record is for the certificate's key, and must change whenever the key does.").withReplacement(nil, tlsaRecord(owner, chain[0]))
}

// acmeSettings returns the entry of acme.certificates that has exactly the names of a certificate, or nil.
func (c *checker) acmeSettings(leaf *x509.Certificate) *value.ACMECertificate {
	if c.file.ACME == nil {
		return nil
	}
	lacks := func(name string) bool { return !slices.Contains(leaf.DNSNames, dns.Canonical(name)) }
	for _, x := range c.file.ACME.Certificates {
		if len(x.Names) == len(leaf.DNSNames) && !slices.ContainsFunc(x.Names, lacks) {
			return &x
		}
	}
	return nil
}

// keyChangeAdvice returns advice if the next ACME order will replace the key of a certificate, and otherwise "".
func (c *checker) keyChangeAdvice(issued *value.ACMECertificate, leaf *x509.Certificate) string {
	switch {
	case issued == nil:
		return ""
	case issued.RotateKey:
		return "Every renewal replaces the key. Remove rotate_key from the certificate, and repeat the check."
	case bytes.Equal(leaf.RawIssuer, leaf.RawSubject):
		return "The key is temporary. Repeat the check once the CA has issued the certificate."
	}
	return ""
}

// pinsKey reports whether a DANE-EE record matches the certificate's key, rather than the whole certificate.
func pinsKey(base string, records []dns.TLSA, chain []*x509.Certificate) bool {
	policy := tlspolicy.NewDANEPolicy(base, 25, slices.DeleteFunc(slices.Clone(records), func(r dns.TLSA) bool { return r.Usage != 3 || r.Selector != 1 }))
	_, err := policy.Verify(chain, time.Now())
	return policy.Kind == tlspolicy.DANEAuthenticate && err == nil
}

// tlsaRecord returns the DANE-EE record for the key of a certificate (RFC 7672, section 3.1.1).
func tlsaRecord(owner string, cert *x509.Certificate) dns.Record {
	return dns.NewRecord(owner, "TLSA", fmt.Sprintf("3 1 1 %x", sha256.Sum256(cert.RawSubjectPublicKeyInfo)))
}
