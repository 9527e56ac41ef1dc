package filter

import (
	"context"
	"io"
	"net/netip"

	"quorumta/mail"
	"quorumta/policy"
)

// Client describes the sending client. Some values are untrusted input, which filters must keep on one line.
type Client struct {
	// IP is the zero Addr for a local program.
	IP   netip.Addr
	Port uint16
	// Server is the address that the client connected to, or zero if the listener has no ports.
	Server netip.AddrPort
	// Name is the verified reverse DNS name, or "".
	Name string
	// NameFailed is set if Name is "" because of a temporary DNS failure.
	NameFailed bool
	Helo       string
	// Login and Mechanism are "" if the client has not authenticated.
	Login     string
	Mechanism string
	Listener  string
	// TLS is the protocol version, such as "TLSv1.3", and Cipher the cipher suite. Both are "" without TLS.
	TLS    string
	Cipher string
	// Certificate is the name in the client certificate, if the listener trusts it, and Issuer is the name of
	// its issuer.
	Certificate, Issuer string
	// Hostname is our own name.
	Hostname string
}

// Mail is the information that a filter receives before the content.
type Mail struct {
	Client   Client
	Envelope mail.Envelope
	// ID uniquely identifies the transaction in the log, until the message has an ID.
	ID string
	// AuthParameter is the AUTH parameter of MAIL, or "".
	AuthParameter string
	// Size is the content size in octets if the content is complete when the scan begins, and otherwise 0. The
	// chain sets it.
	Size int64
	// Session holds the filters' state between messages on one client connection. If it is nil, they keep none.
	Session *Session
}

// Filter scans messages. It must be safe for concurrent use.
type Filter interface {
	// Begin starts scanning a message, whose content is then written to the Scan as it arrives. The Scan is
	// canceled with ctx. On an error, no scan has started.
	Begin(ctx context.Context, m *Mail) (Scan, error)
}

// RcptFilter is a Filter that also runs before the content, while the client waits for the reply to a command.
// m.Visit is set. Decisions other than Reject and Defer are ignored.
type RcptFilter interface {
	Filter
	// Rcpt checks a new recipient, which is not in m.Envelope yet.
	Rcpt(ctx context.Context, m *Mail, to mail.Recipient) (policy.Decision, error)
	// NotifyRejected reports a recipient that was rejected elsewhere with the given reply.
	NotifyRejected(ctx context.Context, m *Mail, to mail.Recipient, reply mail.Reply) error
	// UnknownCommand checks an unknown SMTP command.
	UnknownCommand(ctx context.Context, m *Mail, command string) (policy.Decision, error)
}

// Scan is one filter's work on one message, for use by one goroutine. The filter's timeout limits the total
// time spent waiting in Write and Finish.
type Scan interface {
	io.Writer
	// Finish signals the end of the content and waits for the result.
	Finish(ctx context.Context) (Finding, error)
	// Close aborts an unfinished scan. Finding.Body cannot be read afterward.
	Close() error
}

// Finding is a filter's result, including the modifications that it requests. The zero Finding has found
// nothing.
type Finding struct {
	Score float64
	// Found is a virus name, a scanner's action and symbols, or a milter's quarantine reason. It is one line,
	// and may contain untrusted input.
	Found string
	// Decision is a milter's verdict: Reject, Defer, Discard or Hold. "" leaves the decision to policy rules.
	Decision policy.Decision
	// Edits lists header modifications in order, for ApplyEdits.
	Edits []Edit
	// Sender replaces the envelope sender, unless it is nil.
	Sender *mail.Address
	// AddRcpt and RemoveRcpt list the recipients to add to and remove from the envelope.
	AddRcpt, RemoveRcpt []mail.Address
	isAddedByAddress    map[mail.Address]bool // true if in AddRcpt, false if in RemoveRcpt
	// Parameters holds the MAIL parameters for Sender and the RCPT parameters for addresses in AddRcpt, in
	// SMTP syntax: "NOTIFY=NEVER".
	Parameters struct {
		Mail string
		Rcpt map[mail.Address]string
	}
	// Body opens the replacement body from its beginning. Nil keeps the original body.
	Body func() (io.ReadCloser, error)
}
