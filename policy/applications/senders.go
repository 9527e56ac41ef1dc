package applications

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/mail"
)

// Senders is the set of addresses that an application may use. The zero value allows only the null sender.
type Senders struct {
	// domainsByLocal holds the domains of the listed addresses, by local part. "" stands for any node's host name.
	domainsByLocal map[string][]string
	// domains allow every address in them, and parentDomains every address below them. The latter start with a dot.
	domains, parentDomains []string
}

// Add adds an address, a domain, the subdomains of one (.corp.example or *.corp.example), or a sender without a domain
// (scanner, <scanner> or scanner@).
func (s *Senders) Add(item string) error {
	text := strings.TrimSpace(item)
	inner, bracketed := strings.CutPrefix(text, "<")
	if bracketed {
		text = strings.TrimSuffix(inner, ">")
	}
	local, domain, _ := strings.Cut(text, "@")
	var ok bool
	switch {
	case text == "":
		ok = bracketed // the null sender is always allowed
	case domain != "" && (local == "" || local == "*"):
		ok = s.addDomain(domain)
	case strings.HasSuffix(text, "@"):
		ok = s.addAddress(text+"host.invalid", false)
	case strings.Contains(text, "@"):
		ok = s.addAddress(text, true)
	case bracketed || !strings.Contains(text, "."):
		ok = s.addAddress(text+"@host.invalid", false)
	default:
		ok = s.addDomain(text)
	}
	if !ok {
		return fmt.Errorf("%q is not a valid sender", item)
	}
	return nil
}

// Allows reports whether a may be used. isOwnDomain reports whether a domain is one with which a node completes senders.
// Such domains are interchangeable, because the node that a client reaches is a matter of chance.
func (s *Senders) Allows(a mail.Address, isOwnDomain func(string) bool) bool {
	if s == nil || a.IsNull() {
		return true
	}
	domain := mail.Fold(a.Domain)
	listed := s.domainsByLocal[foldLocal(a)]
	isBelow := func(parent string) bool { return strings.HasSuffix(domain, parent) }
	if slices.Contains(listed, domain) || slices.Contains(s.domains, domain) || slices.ContainsFunc(s.parentDomains, isBelow) {
		return true
	}
	if !isOwnDomain(domain) {
		return false
	}
	return slices.Contains(listed, "") || slices.ContainsFunc(listed, isOwnDomain) || slices.ContainsFunc(s.domains, isOwnDomain)
}

// AllowsDomain reports whether some address in a domain may be used. isOwnDomain is as for Allows.
func (s *Senders) AllowsDomain(domain string, isOwnDomain func(string) bool) bool {
	if s.Allows(mail.Address{Local: "postmaster", Domain: domain}, isOwnDomain) {
		return true
	}
	domain = mail.Fold(domain)
	for _, listed := range s.domainsByLocal {
		if slices.Contains(listed, domain) || (isOwnDomain(domain) && slices.Contains(listed, "")) {
			return true
		}
	}
	return false
}

// addAddress adds an address, or only its local part, and reports whether it is valid.
func (s *Senders) addAddress(text string, withDomain bool) bool {
	a, err := mail.ParseAddress(text)
	if err != nil || strings.Contains(text, "*") { // it would be mistaken for a wildcard
		return false
	}
	domain := ""
	if withDomain {
		domain = mail.Fold(a.Domain)
	}
	if s.domainsByLocal == nil {
		s.domainsByLocal = map[string][]string{}
	}
	local := foldLocal(a)
	s.domainsByLocal[local] = append(s.domainsByLocal[local], domain)
	return true
}

// addDomain adds a domain or its subdomains, and reports whether it is valid.
func (s *Senders) addDomain(text string) bool {
	name, isParent := strings.CutPrefix(strings.TrimPrefix(text, "*"), ".")
	if !isParent {
		name = text
	}
	domain := mail.Fold(name)
	if _, err := mail.ParseAddress("user@" + domain); err != nil {
		return false
	}
	if isParent {
		s.parentDomains = append(s.parentDomains, "."+domain)
	} else {
		s.domains = append(s.domains, domain)
	}
	return true
}

// foldLocal returns the local part of a as mail.Fold normalizes it.
func foldLocal(a mail.Address) string {
	const suffix = "@invalid"
	return strings.TrimSuffix(mail.Fold(mail.Address{Local: a.Local}.String()+suffix), suffix)
}
