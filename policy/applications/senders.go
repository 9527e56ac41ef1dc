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
	// patterns holds the listed addresses whose local part has a *.
	patterns []senderPattern
	// domains allow every address in them, and parentDomains every address below them. The latter start with a dot.
	domains, parentDomains []string
}

// senderPattern is an address in whose local part each * stands for any text.
type senderPattern struct {
	// parts holds the texts around the stars, and so has at least two elements.
	parts []string
	// domain is as in Senders.domainsByLocal.
	domain string
}

// matches reports whether a folded local part fits the pattern.
func (p *senderPattern) matches(local string) bool {
	last := len(p.parts) - 1
	rest, ok := strings.CutPrefix(local, p.parts[0])
	for i := 1; ok && i < last; i++ {
		_, rest, ok = strings.Cut(rest, p.parts[i])
	}
	return ok && strings.HasSuffix(rest, p.parts[last])
}

// Add adds an address with its +tags, a pattern (bounce-*@corp.example), a domain, the subdomains of one (.corp.example or
// *.corp.example), or a sender without a domain (scanner, <scanner> or scanner@).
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
	listed := s.domainsOf(foldLocal(a))
	isBelow := func(parent string) bool { return strings.HasSuffix(domain, parent) }
	if slices.Contains(listed, domain) || slices.Contains(s.domains, domain) || slices.ContainsFunc(s.parentDomains, isBelow) {
		return true
	}
	if !isOwnDomain(domain) {
		return false
	}
	return slices.Contains(listed, "") || slices.ContainsFunc(listed, isOwnDomain) || slices.ContainsFunc(s.domains, isOwnDomain)
}

// domainsOf returns the domains of the addresses and patterns that include a folded local part.
func (s *Senders) domainsOf(local string) []string {
	domains := slices.Clip(s.domainsByLocal[local])
	if base, _, tagged := strings.Cut(local, "+"); tagged {
		domains = append(domains, s.domainsByLocal[base]...)
	}
	for i := range s.patterns {
		if s.patterns[i].matches(local) {
			domains = append(domains, s.patterns[i].domain)
		}
	}
	return domains
}

// AllowsDomain reports whether some address in a domain may be used. isOwnDomain is as for Allows.
func (s *Senders) AllowsDomain(domain string, isOwnDomain func(string) bool) bool {
	if s.Allows(mail.Address{Local: "postmaster", Domain: domain}, isOwnDomain) {
		return true
	}
	domain = mail.Fold(domain)
	matches := func(listed string) bool { return listed == domain || (listed == "" && isOwnDomain(domain)) }
	for _, listed := range s.domainsByLocal {
		if slices.ContainsFunc(listed, matches) {
			return true
		}
	}
	return slices.ContainsFunc(s.patterns, func(p senderPattern) bool { return matches(p.domain) })
}

// addAddress adds an address or a pattern, or only its local part, and reports whether it is valid.
func (s *Senders) addAddress(text string, withDomain bool) bool {
	a, err := mail.ParseAddress(text)
	// A lone * would seem to allow any sender, but allow only those without a domain.
	if err != nil || strings.Contains(a.Domain, "*") || a.Local == "*" {
		return false
	}
	domain := ""
	if withDomain {
		domain = mail.Fold(a.Domain)
	}
	local := foldLocal(a)
	if strings.Contains(local, "*") {
		s.patterns = append(s.patterns, senderPattern{strings.Split(local, "*"), domain})
		return true
	}
	if s.domainsByLocal == nil {
		s.domainsByLocal = map[string][]string{}
	}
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
