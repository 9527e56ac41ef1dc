package netutil

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Host is a next hop, and how a router arrived at it.
type Host struct {
	// Name is a host name or an IP address. Port is 0 if it is unknown.
	Name string
	Port uint16
	// Alias is the configured name that led to Name, if it differs: "name/mx" for a mail exchanger of name, or
	// a short name that the resolver completed.
	Alias string
	// Template is the router's entry that yielded the host, if that entry contains expressions.
	Template string
}

// ParseHost returns the host that an entry of a router's host list stands for. Only Template is set for an entry
// with expressions, and Name ends in "/mx" for one that selects mail exchangers.
func ParseHost(entry string) Host {
	if strings.Contains(entry, "${") {
		return Host{Template: entry}
	}
	name, mx := strings.CutSuffix(strings.ToLower(entry), "/mx")
	var h Host
	if host, port, err := net.SplitHostPort(name); err == nil {
		n, _ := strconv.ParseUint(port, 10, 16) // entries have been validated
		name = host
		h.Port = uint16(n)
	}
	h.Name = strings.TrimSuffix(strings.Trim(name, "[]"), ".")
	if addr, err := netip.ParseAddr(h.Name); err == nil {
		h.Name = addr.Unmap().String()
	}
	if mx {
		h.Name += "/mx"
	}
	return h
}

// MatchHost reports whether h matches any of the patterns. A pattern without a port matches every port, "*.domain"
// matches the host names below a domain, and a pattern with expressions matches the hosts that a router obtained
// from the same text.
func MatchHost(patterns []string, h Host) bool {
	for _, text := range patterns {
		if ParseHost(text).matches(h) {
			return true
		}
	}
	return false
}

// matches reports whether h matches the pattern p.
func (p Host) matches(h Host) bool {
	switch domain, wildcard := strings.CutPrefix(p.Name, "*"); {
	case p.Template != "":
		return p.Template == h.Template
	case p.Name == "", p.Port != 0 && h.Port != 0 && p.Port != h.Port:
		return false
	case wildcard:
		_, err := netip.ParseAddr(h.Name)
		return err != nil && strings.HasSuffix(strings.ToLower(h.Name), domain)
	}
	return strings.EqualFold(p.Name, h.Name) || strings.EqualFold(p.Name, h.Alias)
}
