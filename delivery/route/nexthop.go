package route

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/policy/taint"
)

// HopSpec is a parsed next-hop specification from a lookup table. The zero value specifies nothing.
//
// A specification is "transport:hosts", "hosts" or "error:codes text". Hosts are separated by commas or spaces. A
// host in brackets is used directly; otherwise its mail exchangers are. Untrusted input carries taint markers
// (package policy) and can never be more than part of a host name.
type HopSpec struct {
	// Transport is the lowercase transport name, or "".
	Transport string
	// Hosts is in the order to try. A Transport without hosts means the recipient's own domain.
	Hosts []HopHost
	// Reply fails or defers the recipient. It is zero if the mail is delivered.
	Reply mail.Reply
	// URL is set for "transport://host". That names no host, so it suits only a transport that needs none.
	URL bool
}

// HopHost is one host of a specification.
type HopHost struct {
	Name string
	// Port is 0 if none was given.
	Port uint16
	// MX selects the name's mail exchangers.
	MX bool
	// MayBeTransport is set if a colon and another host follow, so that the name may really be a transport.
	MayBeTransport bool
}

// errUntrustedHost means that untrusted input does not form a valid host name.
var errUntrustedHost = errors.New("the value taken from the message is not a valid host name")

// ParseHopSpec parses a next-hop specification, which may contain taint markers.
func ParseHopSpec(text string) (HopSpec, error) {
	text = strings.TrimSpace(text)
	transport, rest, ok := cutTransport(text)
	if !ok {
		hosts, err := parseHopHosts(text)
		return HopSpec{Hosts: hosts}, err
	}
	if taint.IsTainted(transport) {
		return HopSpec{}, errUntrustedHost
	}
	h := HopSpec{Transport: strings.ToLower(transport)}
	switch h.Transport {
	case "error":
		h.Reply = ParseErrorReply(taint.Unmark(rest), badDomainCode)
		return h, nil
	case "retry":
		h.Reply = parseRetryReply(taint.Unmark(rest))
		return h, nil
	case "discard":
		return h, nil
	}
	if path := strings.TrimSpace(rest); strings.HasPrefix(path, "unix:") || strings.HasPrefix(path, "/") {
		h.URL = strings.HasPrefix(path, "//") && !strings.HasPrefix(path, "///")
		return h, nil // the socket path is part of the transport's configuration
	}
	var err error
	h.Hosts, err = parseHopHosts(strings.TrimPrefix(rest, "inet:"))
	return h, err
}

// cutTransport splits a leading "transport:" from text, if there is one.
func cutTransport(text string) (transport, rest string, ok bool) {
	first := text
	if end := strings.IndexAny(text, ", \t"); end >= 0 {
		first = text[:end]
	}
	transport, after, ok := strings.Cut(first, ":")
	if _, err := netip.ParseAddr(first); !ok || err == nil || strings.HasPrefix(text, "[") || isDigits(after) {
		return "", text, false
	}
	return transport, text[len(transport)+1:], true
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// parseHopHosts parses a list of hosts separated by commas, white space or colons.
func parseHopHosts(text string) ([]HopHost, error) {
	var hosts []HopHost
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' }) {
		for item != "" {
			h, rest, err := parseHopHost(item)
			if err != nil {
				return nil, err
			}
			hosts = append(hosts, h)
			item = rest
		}
	}
	return hosts, nil
}

// parseHopHost parses the first host of item and returns the rest. Sendmail also separates hosts with colons.
func parseHopHost(item string) (h HopHost, rest string, err error) {
	if addr, err := netip.ParseAddr(item); err == nil {
		return HopHost{Name: addr.String()}, "", nil
	}
	name, after, colon := strings.Cut(item, ":")
	h.MX = true
	if strings.HasPrefix(item, "[") {
		var closed bool
		name, after, closed = strings.Cut(item[1:], "]")
		if !closed {
			return h, "", fmt.Errorf("host %q: missing closing bracket", taint.Unmark(item))
		}
		if len(name) > 5 && strings.EqualFold(name[:5], "ipv6:") {
			name = name[5:]
		}
		h.MX = false
		after, colon = strings.CutPrefix(after, ":")
		if !colon && after != "" {
			return h, "", fmt.Errorf("host %q: expected a colon and a port after the bracket", taint.Unmark(item))
		}
	}
	if taint.IsTainted(name) {
		return h, "", fmt.Errorf("host %q: %w", taint.Unmark(name), errUntrustedHost)
	}
	h.Name = strings.TrimSuffix(name, "/mx")
	if h.Name == "" {
		return h, "", fmt.Errorf("host %q: missing host name", taint.Unmark(item))
	}
	if _, err := netip.ParseAddr(h.Name); err == nil {
		h.MX = false
	} else if err := checkHostName(h.Name); err != nil {
		return h, "", fmt.Errorf("host %q: %w", taint.Unmark(item), err)
	}
	if !colon {
		return h, "", nil
	}
	port, rest, _ := strings.Cut(after, ":")
	// A dot or bracket shows that the colon introduces another host, not a port.
	if strings.ContainsAny(port, ".[") {
		h.MayBeTransport = h.MX
		return h, after, nil
	}
	h.Port, err = parsePort(port)
	if err != nil {
		err = fmt.Errorf("host %q: %w", taint.Unmark(item), err)
	}
	return h, rest, err
}

// checkHostName returns an error if name, which is not an IP address, cannot be a host name either. The last label of
// a host name is never numeric (RFC 1123, section 2.1).
func checkHostName(name string) error {
	name = strings.TrimSuffix(taint.Unmark(name), ".")
	switch {
	case isDigits(name):
		return errors.New("a number is not a host; write a port after a colon, as in [192.0.2.1]:2525")
	case isDigits(name[strings.LastIndexByte(name, '.')+1:]):
		if _, err := netip.ParseAddr(name); err != nil {
			return errors.New("not a valid IP address")
		}
	case strings.ContainsAny(name, `"'#;=<>()*!?|\/@`):
		return errors.New("not a valid host name")
	}
	return nil
}

// parsePort parses a port number or, unless it is untrusted, a service name.
func parsePort(text string) (uint16, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil && text != "" && !isDigits(text) && !taint.IsTainted(text) {
		var named int
		named, err = netutil.LookupServicePort(text)
		n = uint64(named)
	}
	if err != nil || n == 0 {
		return 0, errors.New("expected a port from 1 to 65535 after the colon")
	}
	return uint16(n), nil
}
