package transport

import (
	"context"
	"io"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// Opener is a configured transport that needs no next-hop hosts.
type Opener interface {
	// Open returns a Conn for the caller's exclusive use. It is called concurrently. An error means that the
	// transport cannot deliver any message now; it is an *Error, with the peer's reply if there was one.
	Open(ctx context.Context) (Conn, error)
}

// Conn sends messages one at a time. It is not safe for concurrent use.
type Conn interface {
	// Peer describes the other end of the connection.
	Peer() Peer
	// Send delivers one message. On failure it returns an *Error along with the replies received so far, and
	// the Conn is unusable. Canceling ctx interrupts it. No work continues after it returns.
	Send(ctx context.Context, m *Message) (Result, error)
	// Closed reports whether the Conn can send no more messages.
	Closed() bool
	// Close closes the Conn, gracefully if it is still open. It is called once.
	Close(ctx context.Context)
}

// Peer describes the other end of a Conn, for events and logs, and its capabilities.
type Peer struct {
	// Host is a host name, socket, directory or command. IP is "" for local transports.
	Host string `json:"Host"`
	IP   string `json:"IP"`
	// TLS gives the version, cipher suite and verification method, or is "" without TLS.
	TLS string `json:"TLS"`
	// KeyExchange names the TLS key exchange group, such as X25519MLKEM768, or is "" if there is none.
	KeyExchange string `json:"KeyExchange"`
	// FinalDelivery is set for final delivery, as opposed to relaying. It determines the action of a success DSN
	// (RFC 3464, section 2.3.3).
	FinalDelivery bool `json:"Delivers"`
	// RelaysDSN is set if the peer takes over sending success DSNs (RFC 3461).
	RelaysDSN bool `json:"RelaysDSN"`
	// MaxRecipients is the maximum number of recipients per message; 0 means no limit.
	MaxRecipients int `json:"Recipients"`
	// SevenBit is set if the peer does not accept 8-bit content (RFC 6152).
	SevenBit bool `json:"SevenBit"`
	// SupportsDeliverBy is set if the peer supports DELIVERBY (RFC 2852).
	SupportsDeliverBy bool `json:"DeliversBy"`
	// MaxMessages is the maximum number of messages on this Conn; 0 means the default.
	MaxMessages int `json:"Messages"`
}

// Message is the envelope and content of one delivery.
type Message struct {
	ID         mail.MessageID
	From       mail.Address
	Recipients []mail.Recipient
	Return     mail.Return
	EnvID      string
	EightBit   bool
	UTF8       bool
	// RequireTLS restricts delivery to servers that support REQUIRETLS (RFC 8689).
	RequireTLS bool
	// Priority is passed to servers that support MT-PRIORITY (RFC 6710).
	Priority mail.Priority
	// DeliverBy, unless nil, is passed to servers that support DELIVERBY (RFC 2852). A message in return mode
	// is sent only to such servers.
	DeliverBy *Deadline
	// Size is the content's length in bytes.
	Size    int64
	Content io.Reader
	// Source lets a transport reopen the content and get policy variables.
	Source Source
	// NoChunking forces DATA even if the server offers CHUNKING. It is for a retry after BDAT may have caused a
	// failure.
	NoChunking bool
	// BeforeDot, unless nil, is the fencing check. It is called once, after the content is written and before
	// the final dot. If it fails, no dot is sent and the Conn is unusable.
	BeforeDot func() error
}

// Deadline is the time remaining until a DELIVERBY deadline, with the modes of mail.DeliverBy.
type Deadline struct {
	Remaining     time.Duration
	Return, Trace bool
}

// CheckFence runs the fencing check BeforeDot and wraps its failure in an *Error. It is for transports that have
// nothing to close on failure.
func (m *Message) CheckFence() error {
	if m.BeforeDot == nil {
		return nil
	}
	if err := m.BeforeDot(); err != nil {
		return &Error{Phase: PhaseContent, Err: err, Local: true}
	}
	return nil
}

// Source gives access to the stored message behind a Message. Only the sending transport may use it, until
// Send returns.
type Source interface {
	// Open opens the content from its beginning.
	Open() (io.ReadCloser, error)
	// PolicyInput returns the policy variables for recipient i. They must not be modified.
	PolicyInput(i int) *policy.Input
}

// Result holds the replies to one message. A reply with Code 0 was not received.
type Result struct {
	// Mail, Rcpts (one per recipient) and Data are the replies to the SMTP commands. Data is 354 if the
	// content was sent with DATA, and zero with BDAT. Other transports leave them zero, but Rcpts still has
	// one element per recipient.
	Mail  mail.Reply
	Rcpts []mail.Reply
	Data  mail.Reply
	// Final is the reply to the final dot, to BDAT 0 LAST, or to the first rejected chunk. It applies to all
	// recipients.
	Final mail.Reply
	// Finals holds per-recipient final replies (RFC 2033, section 4.2), or is nil if Final applies.
	Finals []mail.Reply
	// MailboxUnreadFor is, per recipient, how long a full mailbox has not been read. It is nil if unknown.
	MailboxUnreadFor []time.Duration
	// DotSent is set if the point of no return may have been passed: the final dot, or BDAT 0 LAST, may have
	// reached the server.
	DotSent bool
	// SentBytes counts the content bytes written, before dot-stuffing.
	SentBytes int64
}

// FinalOf returns the final reply for recipient i.
func (r *Result) FinalOf(i int) mail.Reply {
	if r.Finals != nil {
		return r.Finals[i]
	}
	return r.Final
}

// AnyDelivered reports whether the message was delivered to at least one recipient.
func (r *Result) AnyDelivered() bool {
	for _, reply := range r.Finals {
		if reply.Positive() {
			return true
		}
	}
	return r.Final.Positive()
}

// AnyRcptAccepted reports whether at least one RCPT command was accepted.
func (r *Result) AnyRcptAccepted() bool {
	for _, reply := range r.Rcpts {
		if reply.Positive() {
			return true
		}
	}
	return false
}
