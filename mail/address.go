package mail

import (
	"errors"
	"net/netip"
	"strings"

	"golang.org/x/net/idna"
	"golang.org/x/text/unicode/norm"

	"quorumta/internal/textutil"
)

// Address is a mailbox (RFC 5321, section 4.1.2; RFC 6531 for UTF-8).
//
// Local is the unquoted local-part. Domain is the lowercase domain, or an address literal with its brackets.
// The zero Address is the null reverse-path. An address with an empty Domain and Local "postmaster" is the
// reserved <postmaster> of section 4.5.1.
type Address struct {
	Local  string `json:"Local"`
	Domain string `json:"Domain"`
}

// ErrBadAddress is wrapped by all address syntax errors. Their text is suitable for a reply to the sender.
var ErrBadAddress = errors.New("not a mail address")

// ParseAddress parses a mailbox without its enclosing angle brackets. An empty string is the null
// reverse-path.
func ParseAddress(s string) (Address, error) {
	if s == "" {
		return Address{}, nil
	}
	if strings.EqualFold(s, "postmaster") {
		return Address{Local: "postmaster"}, nil
	}
	return parseMailbox(s)
}

// IsNull reports whether this is the null reverse-path.
func (a Address) IsNull() bool { return a == Address{} }

// String returns the mailbox without angle brackets, quoting the local-part if RFC 5321 requires it.
func (a Address) String() string {
	switch {
	case a.IsNull():
		return ""
	case a.Domain == "":
		return quoteLocalPart(a.Local)
	}
	return quoteLocalPart(a.Local) + "@" + a.Domain
}

// IsASCII reports whether the address can be used without SMTPUTF8.
func (a Address) IsASCII() bool { return textutil.IsASCII(a.Local) && textutil.IsASCII(a.Domain) }

// ToASCII returns the address with its domain converted to A-labels (RFC 5890). It returns the address
// unchanged if it would still need SMTPUTF8.
func (a Address) ToASCII() Address {
	if a.IsASCII() || !textutil.IsASCII(a.Local) {
		return a
	}
	if name, err := a.HostName(); err == nil {
		a.Domain = name
	}
	return a
}

// Key returns a normalized form for grouping mail to the same mailbox. It lowercases the local-part, although
// only the receiving host can decide that case does not matter, so it is never used for delivery.
func (a Address) Key() string {
	folded := Address{Local: strings.ToLower(norm.NFC.String(a.Local)), Domain: norm.NFC.String(a.Domain)}
	return folded.String()
}

// Literal returns the IP address if the domain is an address literal.
func (a Address) Literal() (netip.Addr, bool) {
	inside, ok := strings.CutPrefix(a.Domain, "[")
	if !ok {
		return netip.Addr{}, false
	}
	inside = strings.TrimPrefix(strings.TrimSuffix(inside, "]"), "ipv6:")
	ip, err := netip.ParseAddr(inside)
	return ip, err == nil
}

// HostName returns the domain in its ASCII DNS form (RFC 5890). Errors wrap ErrBadAddress. An address literal
// has no host name.
func (a Address) HostName() (string, error) {
	if _, ok := a.Literal(); ok || a.Domain == "" {
		return "", badAddress("the domain name is missing")
	}
	if len(a.Domain) > 4*maxDomainBytes { // a non-ASCII character has at most four bytes
		return "", badAddress("the domain is too long")
	}
	if isHostName(a.Domain) {
		return a.Domain, nil
	}
	profile := idna.New(idna.MapForLookup(), idna.StrictDomainName(false), idna.BidiRule())
	name, err := profile.ToASCII(a.Domain)
	if err != nil {
		return "", badAddress("the domain is not a valid internationalized domain name")
	}
	return name, nil
}

// isHostName reports whether domain is a plain lowercase ASCII name that needs no IDNA conversion.
func isHostName(domain string) bool {
	last := byte('.')
	for i := range len(domain) {
		c := domain[i]
		// Besides letters and digits, only a dot or hyphen that follows one of them is allowed.
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && ((c != '.' && c != '-') || last == '.' || last == '-') {
			return false
		}
		last = c
	}
	return last != '.' && last != '-' && !strings.Contains(domain, "-.")
}
