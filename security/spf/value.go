package spf

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// macroValue returns the value of a macro letter in the record of domain (RFC 7208, section 7.2).
func (e *evaluation) macroValue(letter byte, domain string) string {
	switch letter {
	case 's':
		return e.q.Local + "@" + e.q.Domain
	case 'l':
		return e.q.Local
	case 'o':
		return e.q.Domain
	case 'd':
		return domain
	case 'i':
		return dotted(e.q.IP)
	case 'p':
		return e.validatedName(domain)
	case 'h':
		return e.q.Helo
	case 'c':
		return e.q.IP.String()
	case 'r':
		return e.q.Receiver
	case 't':
		return strconv.FormatInt(e.q.Now.Unix(), 10)
	}
	if e.q.IP.Is4() { // v
		return "in-addr"
	}
	return "ip6"
}

// dotted formats ip for the %{i} macro: dot-separated octets for IPv4 and nibbles for IPv6.
func dotted(ip netip.Addr) string {
	if ip.Is4() {
		return ip.String()
	}
	digits := strings.ToUpper(strings.ReplaceAll(ip.StringExpanded(), ":", ""))
	return strings.Join(strings.Split(digits, ""), ".")
}

// validatedName returns the value of the %{p} macro: a validated name of the client, preferring domain and
// then its subdomains, or "unknown".
func (e *evaluation) validatedName(domain string) string {
	if name := e.validatedNameIn(domain); name != "" {
		return name
	}
	if len(e.names) > 0 {
		return e.names[0]
	}
	return "unknown"
}

// validatedNameIn returns a validated name of the client that is domain or else a subdomain of it, or "".
func (e *evaluation) validatedNameIn(domain string) string {
	if !e.namesLoaded {
		e.namesLoaded = true
		e.loadValidatedNames()
	}
	domain = strings.ToLower(strings.TrimSuffix(domain, "."))
	if slices.Contains(e.names, domain) {
		return domain
	}
	for _, name := range e.names {
		if strings.HasSuffix(name, "."+domain) {
			return name
		}
	}
	return ""
}

// loadValidatedNames looks up the client's PTR names and keeps those that resolve to its address. Names whose
// lookup fails are skipped (section 5.5).
func (e *evaluation) loadValidatedNames() {
	names, err := e.resolver.LookupPTR(e.ctx, e.q.IP)
	if err != nil {
		return
	}
	for _, name := range names[:min(len(names), maxHosts)] {
		if addrs, _ := e.resolver.LookupAddrs(e.ctx, name, e.q.IP.Is6()); slices.Contains(addrs, e.q.IP) {
			e.names = append(e.names, name)
		}
	}
}

// maxExplanationLen is the longest explanation used, so that it fits in an SMTP reply.
const maxExplanationLen = 400

// explain fetches and expands the explanation for a Fail. It returns "" on any error (section 6.2).
func (e *evaluation) explain(found finding) string {
	if found.explanation == nil {
		return ""
	}
	texts, err := e.resolver.LookupTXT(e.ctx, e.targetName(found.explanation, found.domain))
	if err != nil || len(texts) != 1 {
		return ""
	}
	t, err := parseMacroString(texts[0], true)
	if err != nil {
		return ""
	}
	s := t.expand(func(letter byte) string { return e.macroValue(letter, found.domain) })
	if len(s) > maxExplanationLen || strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r >= 0x7f }) {
		return ""
	}
	return s
}
