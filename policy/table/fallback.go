package table

import (
	"bytes"
	"net/netip"
)

// tryFallbacks tries a normalized key and its fallback keys, most specific first, until one matches. For an
// address, these are the address without +detail, @domain, the domain, its parents and local-part@. For a
// domain they are its parents, and for an IP address its prefixes. The last is always *. With Subdomains, a
// domain also matches its subdomains.
func (e *entries) tryFallbacks(key []byte, s *search) bool {
	if s.try(key) {
		return true
	}
	at := bytes.LastIndexByte(key, '@')
	switch {
	case string(key) == nullKey: // its only fallback is *
	case at < 0 && isIPAddress(key):
		if tryIPPrefixes(key, s) {
			return true
		}
	case at < 0:
		if e.tryParentDomains(key, s) {
			return true
		}
	case e.tryAddressFallbacks(key, at, s):
		return true
	}
	return e.hasShape(StarShape) && s.try([]byte("*"))
}

// tryAddressFallbacks tries the fallback keys of a mail address. at is the index of its @. The order is: the address
// without +detail, the bare local part, @domain, the domain, its parents, and local@.
func (e *entries) tryAddressFallbacks(key []byte, at int, s *search) bool {
	local := key[:at]
	domain := key[at+1:]
	plain := local // without +detail
	if plus := bytes.IndexByte(local, '+'); plus > 0 {
		plain = local[:plus]
	}
	var buf [128]byte
	hasDetail := len(plain) < len(local)
	if hasDetail && e.hasShape(AddressShape) && s.try(append(append(buf[:0], plain...), key[at:]...)) {
		return true
	}
	if e.o.BareLocalParts && (s.try(local) || (hasDetail && s.try(plain))) {
		return true
	}
	if (e.hasShape(AtDomainShape) && s.try(key[at:])) || (e.hasShape(NameShape) && s.try(domain)) || e.tryParentDomains(domain, s) {
		return true
	}
	if !e.hasShape(LocalAtShape) {
		return false
	}
	return s.try(key[:at+1]) || (hasDetail && s.try(append(append(buf[:0], plain...), '@')))
}

// tryParentDomains tries the parents of a domain, nearest first.
func (e *entries) tryParentDomains(domain []byte, s *search) bool {
	if (!e.hasShape(SubdomainsShape) && !e.o.Subdomains) || (len(domain) > 0 && domain[0] == '[') {
		return false
	}
	for {
		dot := bytes.IndexByte(domain, '.')
		if dot < 0 {
			return false
		}
		if (e.hasShape(SubdomainsShape) && s.try(domain[dot:])) || (e.o.Subdomains && s.try(domain[dot+1:])) {
			return true
		}
		domain = domain[dot+1:]
	}
}

func isIPAddress(key []byte) bool {
	if len(key) == 0 || ((key[0] < '0' || key[0] > '9') && bytes.IndexByte(key, ':') < 0) {
		return false
	}
	_, err := netip.ParseAddr(string(key))
	return err == nil
}

// tryIPPrefixes tries the prefixes of an IP address, removing one trailing component at a time.
func tryIPPrefixes(key []byte, s *search) bool {
	for {
		sep := bytes.LastIndexAny(key, ".:")
		if sep < 0 {
			return false
		}
		key = bytes.TrimRight(key[:sep], ":")
		if len(key) == 0 {
			return false
		}
		if s.try(key) {
			return true
		}
	}
}
