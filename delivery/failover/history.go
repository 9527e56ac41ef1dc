// Package failover chooses the next step of a delivery attempt: reconnect, try another address, a lower TLS level
// or another upstream, defer, or bounce. Next derives that step from the attempt's history.
//
// The package is pure. Package site opens sessions and package worker runs transactions; each appends what
// happened to the History and carries out the step. docs/delivery.md lists the differences from Postfix.
//
// Invariants:
//
//   - A message whose final dot may have been accepted is not sent again under the same claim.
//   - An attempt ends: it uses each address once, at each TLS level at most once. Package site may
//     repeat a handshake with a smaller ClientHello within one try.
//   - A rejection is temporary if our own fallback may have provoked it.
package failover

import (
	"net/netip"
	"slices"
	"time"

	"quorumta/policy/providers"
)

// Address is one IP address of a named host.
type Address struct {
	Name     string
	AddrPort netip.AddrPort
}

// sameFamily reports whether both addresses are IPv4, or both IPv6.
func (a Address) sameFamily(b Address) bool {
	return a.AddrPort.Addr().Unmap().Is4() == b.AddrPort.Addr().Unmap().Is4()
}

// sameHost reports whether both addresses belong to one host name and port.
func (a Address) sameHost(b Address) bool {
	return a.Name == b.Name && a.AddrPort.Port() == b.AddrPort.Port()
}

// OtherHosts returns the addresses in list that belong to a different host than a. Another name for the same address is
// the same host, and so is the same name in the other IP family.
func (a Address) OtherHosts(list []Address) []Address {
	return slices.DeleteFunc(slices.Clone(list), func(b Address) bool { return b.AddrPort == a.AddrPort || (b.sameHost(a) && !b.sameFamily(a)) })
}

// TLSLevel is how far a session was downgraded from the best TLS that its policy and the host allow.
type TLSLevel uint8

const (
	// Best is Go's secure defaults, or no TLS if the policy disables it or the host does not offer it.
	Best TLSLevel = iota
	// Legacy allows old versions and ciphers. It stops passive eavesdroppers when the alternative is plaintext
	// (RFC 7435, section 3).
	Legacy
	// Plaintext ignores the host's offer of TLS.
	Plaintext
)

// Fault is the reason that a try ended early.
type Fault uint8

const (
	// NoFault means that the host's replies explain the result.
	NoFault Fault = iota
	// Dropped means that the host broke off the transaction.
	Dropped
	// Local means that this node broke off the transaction.
	Local

	// NoSession means that the connection, greeting, EHLO, TLS policy or login failed. It and the following
	// faults occur before a transaction.
	NoSession
	// TLSRefused means that the host rejected STARTTLS and would continue in plaintext.
	TLSRefused
	// TLSClosed means that the host replied 421 to STARTTLS.
	TLSClosed
	// HandshakeFailed means that TLS failed without an SMTP reply.
	HandshakeFailed
)

// Try is a session that could not be set up, or a mail transaction.
type Try struct {
	// Address is zero for a transport without hosts.
	Address Address
	Level   TLSLevel
	Fault   Fault
	// Class classifies the failure or, for a transaction, the deferral that affects the most mail.
	Class providers.Class
	Setup
	Transaction
}

// Setup holds the details of a session that could not be set up.
type Setup struct {
	// WeakestLevel is the lowest level that the TLS policy permits.
	WeakestLevel TLSLevel
	// BrokenTLS is set if handshakes with the address are known to have failed for History.PlaintextAfter.
	BrokenTLS bool
	// SameTurn is set if the try does not count against the limit on failed sessions: the address was dialed
	// in parallel with the previous one, or again at a lower TLS level.
	SameTurn bool
	// FailsRequireTLS is set if the host can never meet the sender's TLS requirement (RFC 8689, section 4.2.1).
	FailsRequireTLS bool
}

// Transaction holds the details of a mail transaction.
type Transaction struct {
	// Recipients is the number of recipients, of which Deferred and Rejected got such a result. BadMailboxes
	// counts the rejections that are recognized as being about the mailbox.
	Recipients, Deferred, Rejected, BadMailboxes int
	// SiteWideClass is the class of a deferral that other hosts would repeat, or zero.
	SiteWideClass providers.Class
	// MatchesPattern is set if a deferral matches a pattern of the operator.
	MatchesPattern bool
	// DotSent is set if the final dot may have been sent, and InDoubt if its reply is unknown.
	DotSent, InDoubt bool
	// Reused is set if the connection was opened for an earlier message, and DeliveredBefore if it has delivered one.
	Reused, DeliveredBefore bool
	// OpenConnections is the number of connections to the destination that were open at the same time.
	OpenConnections int
}

// isTransaction reports whether the try got as far as a mail transaction.
func (t *Try) isTransaction() bool { return t.Fault < NoSession }

// siteWideClass returns the class of the try's reply if the destination's other hosts would repeat it.
func (t *Try) siteWideClass() (providers.Class, bool) {
	if t.isTransaction() {
		return t.SiteWideClass, t.SiteWideClass.Action.SkipsOtherHosts()
	}
	return t.Class, t.Class.Temporary && t.Class.Action.ReducesRate()
}

// History is what is known about one delivery attempt.
type History struct {
	// Tries lists what has happened, oldest first.
	Tries []Try
	// Addresses lists the destination's addresses that this node can use. It may be left empty as long as no
	// recipient has been deferred or rejected.
	Addresses []Address
	// Age is how long the message has been queued. After a failed handshake, it is not sent in plaintext
	// before Age reaches PlaintextAfter, unless Urgent is set.
	Age, PlaintextAfter time.Duration
	Urgent              bool
	// InDoubtAttempts counts the message's earlier attempts that ended in doubt, if the last one may be among them.
	InDoubtAttempts int
	// ContentDeferrals counts its earlier deferrals, if the last one was about the content.
	ContentDeferrals int
	// HasUpstreams is set if the route has other upstreams.
	HasUpstreams bool
	// Delegable is set if another node can take over. Once a host has TimedOut, the others then get little time.
	Delegable, TimedOut bool
	// Halted is set if the attempt cannot open another session.
	Halted bool
}

// Skipped returns how many of the most preferred addresses are tried last. An attempt transmits the content at
// most twice, so addresses that keep failing after the final dot would otherwise get every attempt.
func (h *History) Skipped() int {
	if h.ContentDeferrals > 0 && len(h.Addresses) > trustedSessions {
		return h.ContentDeferrals * trustedSessions % len(h.Addresses)
	}
	if h.InDoubtAttempts < 2 || len(h.Addresses) == 0 {
		return 0
	}
	return (h.InDoubtAttempts - 1) % len(h.Addresses)
}

// count returns the number of tries that satisfy is.
func (h *History) count(match func(*Try) bool) (n int) {
	for i := range h.Tries {
		if match(&h.Tries[i]) {
			n++
		}
	}
	return n
}

// lastTransaction returns the index of the last transaction, or -1.
func (h *History) lastTransaction() int {
	i := len(h.Tries) - 1
	for i >= 0 && !h.Tries[i].isTransaction() {
		i--
	}
	return i
}
