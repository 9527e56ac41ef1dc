package dns

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/miekg/dns"
	"golang.org/x/net/idna"
)

// toFQDN returns name in lowercase A-labels with a trailing dot. An invalid domain name yields ErrNotFound,
// because no zone can ever contain it.
func toFQDN(name string) (string, error) {
	ascii := strings.ToLower(strings.TrimSuffix(name, "."))
	for i := range len(ascii) {
		if ascii[i] < 0x80 {
			continue
		}
		var err error
		ascii, err = idna.Lookup.ToASCII(ascii)
		if err != nil {
			return "", fmt.Errorf("%w: %q is not a valid domain name", ErrNotFound, name)
		}
		break
	}
	labels, ok := dns.IsDomainName(ascii)
	if !ok || labels == 0 || len(ascii) > 253 || strings.HasSuffix(ascii, ".") || strings.ContainsFunc(ascii, needsEscape) {
		return "", fmt.Errorf("%w: %q is not a valid domain name", ErrNotFound, name)
	}
	return ascii + ".", nil
}

// needsEscape reports whether c is valid in a DNS name but not in a mail domain. The DNS library escapes such
// characters, so the name would not match the one in the response.
func needsEscape(c rune) bool { return c <= ' ' || c >= 0x7f || strings.ContainsRune("\\\"'();@", c) }

// literalAddrs returns the addresses of a name that needs no query: an address literal, with or without the
// brackets of RFC 5321, section 4.1.3, or localhost (RFC 6761, section 6.3). It returns nil for other names.
func literalAddrs(name string) []netip.Addr {
	literal := name
	if inner, ok := strings.CutPrefix(literal, "["); ok {
		literal = strings.TrimSuffix(inner, "]")
		if len(literal) > 5 && strings.EqualFold(literal[:5], "ipv6:") {
			literal = literal[5:]
		}
	}
	if addr, err := netip.ParseAddr(literal); err == nil {
		return []netip.Addr{addr.Unmap()}
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	if name == "localhost" || strings.HasSuffix(name, ".localhost") {
		return []netip.Addr{netip.IPv6Loopback(), netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	}
	return nil
}

// Canonical returns name in lowercase without a trailing dot. The root becomes "".
func Canonical(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// unescape decodes the master file escapes (RFC 1035, section 5.1) that the DNS library puts in strings: \DDD
// for an octet and \X for a character.
func unescape(text string) string {
	if !strings.Contains(text, `\`) {
		return text
	}
	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' || i+1 == len(text) {
			out = append(out, text[i])
			continue
		}
		if i+3 < len(text) {
			if n, err := strconv.ParseUint(text[i+1:i+4], 10, 8); err == nil {
				out = append(out, byte(n))
				i += 3
				continue
			}
		}
		i++
		out = append(out, text[i])
	}
	return string(out)
}
