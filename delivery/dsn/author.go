package dsn

import (
	"strings"

	"quorumta/mail"
)

// Author returns the From address of a DSN: MAILER-DAEMON at the first domain for which DSNs are signed, out of
// the host name, the domains above it and the postmaster's domain. It falls back to the host name. With a null
// reverse-path, an aligned signature is the dependable way to pass DMARC (RFC 7489, section 3.1).
func (b *Builder) Author() mail.Address {
	at := func(domain string) mail.Address { return mail.Address{Local: "MAILER-DAEMON", Domain: domain} }
	if b.IsSigned == nil {
		return at(b.Hostname)
	}
	for domain := b.Hostname; strings.Contains(domain, "."); _, domain, _ = strings.Cut(domain, ".") {
		if b.IsSigned(at(domain)) {
			return at(domain)
		}
	}
	if own := at(b.Postmaster.Domain).ToASCII(); own.Domain != "" && b.IsSigned(own) {
		return own
	}
	return at(b.Hostname)
}
