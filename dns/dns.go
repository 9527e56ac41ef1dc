// Package dns is a caching stub resolver for the records that a mail relay needs: MX, addresses, and those
// that describe transport security. Its errors distinguish permanent conditions (NXDOMAIN, null MX) from
// temporary failures.
//
// Names are absolute. Only LookupConfigured, which is for names that an operator configured, uses the search list
// and the hosts file. Address literals and localhost are resolved without a query, and local zone files take
// precedence over servers.
//
// DNSSEC validation is left to the recursive resolver. The Origin of an answer reports whether a trusted
// resolver validated it. By default only resolvers on a loopback address are trusted, because their responses
// cannot be altered in transit; see Options.Trust. A validating resolver answers SERVFAIL for bogus data,
// which yields ErrTemporary and never an insecure answer.
//
// Answers are cached for their TTL, within limits. Stale answers (RFC 8767) are never served: mail can wait,
// but misdirected mail cannot be recalled. Popular answers are refreshed before they expire. A Resolver is
// safe for concurrent use and merges concurrent queries for the same question.
package dns

import (
	"errors"
	"net/netip"
)

// Lookup errors. All except ErrTemporary and ErrBogus are definitive answers and may cause a message to
// bounce.
var (
	// ErrNotFound is NXDOMAIN: the name does not exist, or can never exist.
	ErrNotFound = errors.New("no such domain")
	// ErrNoData means that the name exists without records of the type.
	ErrNoData = errors.New("no records of this type")
	// ErrNullMX means that the domain does not accept mail (RFC 7505).
	ErrNullMX = errors.New("domain does not accept mail (null MX)")
	// ErrNoService means that the domain explicitly does not offer the service (RFC 2782, a target of ".").
	ErrNoService = errors.New("the domain does not offer this service (its SRV target is \".\")")
	// ErrTemporary means that every server failed, refused, timed out or sent an unusable response. Retry
	// later.
	ErrTemporary = errors.New("temporary DNS failure")
	// ErrBogus accompanies ErrTemporary when a trusted server has an answer that fails DNSSEC validation (RFC
	// 4033, section 5) because it is forged or incorrectly signed.
	ErrBogus = errors.New("response failed DNSSEC validation")
)

// FailureReason returns a human-readable cause for an ErrTemporary failure.
func FailureReason(err error) string {
	if errors.Is(err, ErrBogus) {
		return "DNSSEC validation failed"
	}
	return "the DNS servers are not responding"
}

// MX is a mail exchanger. Host is in lowercase A-labels without a trailing dot.
type MX struct {
	Host       string
	Preference uint16
}

// SRV is a service location (RFC 2782). Target has the same form as MX.Host. A lower Priority is tried first,
// and Weight is the share among equal priorities.
type SRV struct {
	Target                 string
	Port, Priority, Weight uint16
}

// TLSA is a record that a server's certificate is matched against (RFC 6698, section 2.1).
type TLSA struct {
	Usage, Selector, Matching uint8
	Data                      []byte
}

// Origin holds the owner name and DNSSEC status of an answer. With ErrNoData or ErrNotFound it describes the
// negative answer.
type Origin struct {
	// Name is the end of the CNAME chain, or the queried name if there is no chain. It is lowercase and has no
	// trailing dot.
	Name string
	// Secure means that DNSSEC validated the whole answer, including every CNAME ("secure" in RFC 4033,
	// section 5). Otherwise the answer is insecure or came from an untrusted resolver.
	Secure bool
}

// HostResult is the result of resolving a configured host name with LookupConfigured.
type HostResult struct {
	// Name is the resolved name, including any suffix from the search list.
	Name  string
	Addrs []netip.Addr
	// FromHostsFile is set if the addresses come from /etc/hosts.
	FromHostsFile bool
}

// Trust selects the resolvers whose AD (authenticated data) bit is trusted.
type Trust uint8

// Trust settings. The zero value trusts only resolvers on a loopback address.
const (
	TrustLoopback Trust = 0
	TrustAll      Trust = 1
	TrustNone     Trust = 2
)
