package outgoing

import (
	"strings"
	"unicode"

	"golang.org/x/net/publicsuffix"

	"quorumta/mail"
	"quorumta/policy"
)

// wouldAuthenticateUntrusted reports whether OwnAuthorsOnly forbids the signature, because it would make untrusted mail
// pass DMARC. The header of d must have been loaded.
func (s *Signer) wouldAuthenticateUntrusted(d *draft, f *policy.Input) bool {
	if !s.OwnAuthorsOnly || d.Untrusted == nil || !d.Untrusted() {
		return false
	}
	if s.Domain == nil {
		return true
	}
	domain, err := s.Domain.Eval(f)
	if err != nil {
		return false // evaluate reports the error
	}
	signing := organizationalDomain(domain)
	if organizationalDomain(f.Author().Domain) == signing {
		return true
	}
	// A receiver may take another address in a malformed or repeated From header for the author.
	for _, field := range d.header.All("From") {
		for _, rest := range strings.Split(field.Value(), "@")[1:] {
			if organizationalDomain(leadingDomain(rest)) == signing {
				return true
			}
		}
	}
	return false
}

// leadingDomain returns the domain name at the start of text.
func leadingDomain(text string) string {
	text = strings.TrimSpace(text)
	end := strings.IndexFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`<>()[],;:"\`, r) })
	if end < 0 {
		return text
	}
	return text[:end]
}

// organizationalDomain returns the domain that all domains aligned with the given one share (RFC 7489, section 3.2).
func organizationalDomain(domain string) string {
	domain = mail.Fold(domain)
	if registered, err := publicsuffix.EffectiveTLDPlusOne(domain); err == nil {
		return registered
	}
	return domain
}
