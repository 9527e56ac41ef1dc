package filter

import (
	"context"
	"io"
	"net/netip"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Client is who sends a message. What it says of itself is text of strangers: a filter's
// protocol gets it on one line.
type Client struct {
	// IP is the zero Addr where the client has none: it is a program of this machine.
	IP   netip.Addr
	Port uint16
	// Server is where it has connected to; the zero AddrPort where the listener has no ports.
	Server netip.AddrPort
	// Name is what the DNS vouches for; "" where there is none.
	Name string
	Helo string
	// Login and Mechanism are "" where nobody has logged in.
	Login     string
	Mechanism string
	Listener  string
	// TLS is the version, as "TLSv1.3", with its Cipher; "" without TLS.
	TLS    string
	Cipher string
	// Certificate is the name in the client's certificate, where somebody whom the listener
	// trusts vouches for it, and Issuer that of who has signed it.
	Certificate, Issuer string
	// Hostname is our own name.
	Hostname string
}

// Mail is what a filter is told of a message before its content comes.
type Mail struct {
	Client   Client
	Envelope mail.Envelope
	// ID is what the log calls the transaction, until the message has an id. It is another
	// one for each transaction.
	ID string
	// Author is who has written the message, as AUTH at MAIL has it; "" where that says nothing.
	Author string
	// Size is the content's, in octets, where all of it is here when a filter begins; else 0.
	// The chain says it.
	Size int64
	// Visit is what filters keep of this client's connection between its messages; nil: they
	// keep nothing.
	Visit *Visit
}

// Filter looks at messages. One value serves many sessions at once.
type Filter interface {
	// Begin starts looking at a message, whose content is written to the Look as it arrives.
	// The Look ends with ctx. An error means that nobody looks at this message.
	Begin(ctx context.Context, m *Mail) (Look, error)
}

// RcptFilter is a Filter that also has a say before the content comes, while the client waits
// for the reply to a command. m.Visit is there. A decision other than Reject and Defer is none.
type RcptFilter interface {
	Filter
	// Rcpt is asked about one more recipient, who is not in m.Envelope yet.
	Rcpt(ctx context.Context, m *Mail, to mail.Recipient) (policy.Decision, error)
	// Refused is told of a recipient whom others have refused with a reply, if it wants to know.
	Refused(ctx context.Context, m *Mail, to mail.Recipient, reply mail.Reply) error
	// Unknown is told of a command that we do not know.
	Unknown(ctx context.Context, m *Mail, command string) (policy.Decision, error)
}

// Look is a filter at work on one message; one goroutine uses it. What it waits in Write and
// Finish together is never longer than the filter's time-out.
type Look interface {
	io.Writer
	// Finish says that the content is whole, and waits for the finding.
	Finish(ctx context.Context) (Finding, error)
	// Close gives up what is not finished. What Finding.Body reads ends with it.
	Close() error
}

// Finding is what a filter has found, and what is to be done to the message. The zero Finding
// has found nothing.
type Finding struct {
	Score float64
	// Found is a virus's name, a scanner's action and symbols, or why a milter wants a
	// message held; in one line, of text that strangers may have chosen.
	Found string
	// Decision is a milter's: Reject, Defer, Discard or Hold. "" leaves it to rules.
	Decision policy.Decision
	// Edits are changes of the header, in their order: Apply makes them.
	Edits []Edit
	// Sender is the new one; nil leaves the old.
	Sender *mail.Address
	// AddRcpt come to those of the envelope, of which RemoveRcpt are taken out.
	AddRcpt, RemoveRcpt []mail.Address
	known               map[mail.Address]bool // whether they are of AddRcpt
	// Parameters are those of MAIL that come with Sender, and those of RCPT for some of AddRcpt,
	// as a client would write them: "NOTIFY=NEVER".
	Parameters struct {
		Mail string
		Rcpt map[mail.Address]string
	}
	// Body reads a new body, each time from its beginning; nil leaves the old one.
	Body func() (io.ReadCloser, error)
}
