package spf

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// value is what a macro stands for in the record of a domain (RFC 7208, section 7.2).
func (e *evaluation) value(letter byte, domain string) string {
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
		return e.called(domain)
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

// dotted is an address with points between its octets, or between the digits of IPv6.
func dotted(ip netip.Addr) string {
	if ip.Is4() {
		return ip.String()
	}
	digits := strings.ToUpper(strings.ReplaceAll(ip.StringExpanded(), ":", ""))
	return strings.Join(strings.Split(digits, ""), ".")
}

// called is the name of the host, the domain's own before those below it, and these before
// others.
func (e *evaluation) called(domain string) string {
	if name := e.named(domain); name != "" {
		return name
	}
	if len(e.names) > 0 {
		return e.names[0]
	}
	return "unknown"
}

// named is the name of the host that is the domain, or else one below it; "" if it has none.
func (e *evaluation) named(domain string) string {
	if !e.asked {
		e.asked = true
		e.findNames()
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

// findNames finds the names that lead back to the host. Those about which the DNS is silent
// are passed over (section 5.5).
func (e *evaluation) findNames() {
	names, err := e.ask.Names(e.ctx, e.q.IP)
	if err != nil {
		return
	}
	for _, name := range names[:min(len(names), mostHosts)] {
		if addrs, _ := e.ask.Addresses(e.ctx, name, e.q.IP.Is6()); slices.Contains(addrs, e.q.IP) {
			e.names = append(e.names, name)
		}
	}
}

// mostExplanation is how much of an explanation fits into a reply.
const mostExplanation = 400

// explain finds the explanation of a record that says Fail. What is wrong with it, or cannot
// be had, is left out (section 6.2).
func (e *evaluation) explain(found finding) string {
	if found.explanation == nil {
		return ""
	}
	texts, err := e.ask.Texts(e.ctx, e.name(found.explanation, found.domain))
	if err != nil || len(texts) != 1 {
		return ""
	}
	t, err := parseText(texts[0], true)
	if err != nil {
		return ""
	}
	s := t.expand(func(letter byte) string { return e.value(letter, found.domain) })
	if len(s) > mostExplanation || strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r >= 0x7f }) {
		return ""
	}
	return s
}
