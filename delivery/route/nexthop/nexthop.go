// Package nexthop reads what tables say of where mail goes next, as people have them:
// transport(5) of Postfix, mailertable of Sendmail, and plain hosts.
//
// A text is "transport:hosts", "hosts" or "error:codes text". Hosts are separated by
// commas or blanks; one in brackets is meant itself, of another its mail exchangers. What
// strangers wrote has marks (package policy), and is never more than a part of a name.
package nexthop

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Hop is what a text says. The zero Hop says nothing.
type Hop struct {
	// Transport is as the text names it, in lower case; "" where it names none.
	Transport string
	// Hosts are in the order to be tried. None beside a Transport: the recipient's own
	// domain is meant.
	Hosts []Host
	// Reply is what the recipient fails with, or waits with; the zero Reply where mail
	// goes on.
	Reply mail.Reply
}

// Host is one that a text names.
type Host struct {
	Name string
	// Port is 0 where none is written.
	Port uint16
	// MX: the name's mail exchangers are meant.
	MX bool
	// Leads: another host follows behind a colon, as after the name of a transport.
	Leads bool
}

// ErrForeign is the error for a host that strangers cannot name.
var ErrForeign = errors.New("the value taken from the message is not a valid host name")

// Parse reads a text, which may have marks.
func Parse(text string) (Hop, error) {
	text = strings.TrimSpace(text)
	transport, rest, ok := cut(text)
	if !ok {
		hosts, err := parseHosts(text)
		return Hop{Hosts: hosts}, err
	}
	if policy.Foreign(transport) {
		return Hop{}, ErrForeign
	}
	h := Hop{Transport: strings.ToLower(transport)}
	switch h.Transport {
	case "error":
		h.Reply = Refusal(policy.Plain(rest), badDomain)
		return h, nil
	case "retry":
		h.Reply = later(policy.Plain(rest))
		return h, nil
	case "discard":
		return h, nil
	}
	if path := strings.TrimSpace(rest); strings.HasPrefix(path, "unix:") || strings.HasPrefix(path, "/") {
		return h, nil // the transport knows its socket
	}
	var err error
	h.Hosts, err = parseHosts(strings.TrimPrefix(rest, "inet:"))
	return h, err
}

// cut finds the transport that a text begins with.
func cut(text string) (transport, rest string, ok bool) {
	first := text
	if end := strings.IndexAny(text, ", \t"); end >= 0 {
		first = text[:end]
	}
	transport, behind, ok := strings.Cut(first, ":")
	if _, err := netip.ParseAddr(first); !ok || err == nil || strings.HasPrefix(text, "[") || digits(behind) {
		return "", text, false
	}
	return transport, text[len(transport)+1:], true
}

func digits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

func parseHosts(text string) ([]Host, error) {
	var hosts []Host
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' }) {
		for item != "" {
			h, rest, err := parseHost(item)
			if err != nil {
				return nil, err
			}
			hosts = append(hosts, h)
			item = rest
		}
	}
	return hosts, nil
}

// parseHost reads one host, and returns what is behind it: Sendmail has colons between
// hosts, too.
func parseHost(item string) (h Host, rest string, err error) {
	if addr, err := netip.ParseAddr(item); err == nil {
		return Host{Name: addr.String()}, "", nil
	}
	name, behind, colon := strings.Cut(item, ":")
	h.MX = true
	if strings.HasPrefix(item, "[") {
		var closed bool
		if name, behind, closed = strings.Cut(item[1:], "]"); !closed {
			return h, "", fmt.Errorf("host %q: missing closing bracket", policy.Plain(item))
		}
		if len(name) > 5 && strings.EqualFold(name[:5], "ipv6:") {
			name = name[5:]
		}
		h.MX = false
		if behind, colon = strings.CutPrefix(behind, ":"); !colon && behind != "" {
			return h, "", fmt.Errorf("host %q: expected a colon and a port after the bracket", policy.Plain(item))
		}
	}
	if policy.Foreign(name) {
		return h, "", fmt.Errorf("host %q: %w", policy.Plain(name), ErrForeign)
	}
	if h.Name = strings.TrimSuffix(name, "/mx"); h.Name == "" {
		return h, "", fmt.Errorf("host %q: missing host name", policy.Plain(item))
	}
	if _, err := netip.ParseAddr(h.Name); err == nil {
		h.MX = false
	}
	if !colon {
		return h, "", nil
	}
	port, rest, _ := strings.Cut(behind, ":")
	if strings.ContainsAny(port, ".[") {
		h.Leads = h.MX
		return h, behind, nil
	}
	h.Port, err = parsePort(port)
	if err != nil {
		err = fmt.Errorf("host %q: %w", policy.Plain(item), err)
	}
	return h, rest, err
}

func parsePort(text string) (uint16, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil && text != "" && !digits(text) && !policy.Foreign(text) {
		var named int
		named, err = net.LookupPort("tcp", text)
		n = uint64(named)
	}
	if err != nil || n == 0 {
		return 0, errors.New("expected a port from 1 to 65535 after the colon")
	}
	return uint16(n), nil
}
