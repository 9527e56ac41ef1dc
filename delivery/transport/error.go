package transport

import (
	"errors"
	"fmt"
	"net"

	"quorumta/mail"
)

// Phase is the stage of a session. It is 0 while connecting.
type Phase uint8

// The phases, in order.
const (
	PhaseGreeting Phase = iota + 1
	PhaseHello
	PhaseTLS
	PhaseAuth
	PhaseMail
	PhaseRcpt
	PhaseData
	PhaseContent
	PhaseDot
)

// String returns the phase's name for error messages.
func (p Phase) String() string {
	names := [...]string{"connection", "greeting", "EHLO", "STARTTLS", "AUTH", "MAIL", "RCPT", "DATA", "content", "final dot"}
	if int(p) < len(names) {
		return names[p]
	}
	return "session"
}

// Errors that an *Error can wrap, besides network errors.
var (
	// ErrProtocol means that the server's response was not valid SMTP.
	ErrProtocol = errors.New("server violated the SMTP protocol")
	// ErrNoTLS means that the server does not offer STARTTLS.
	ErrNoTLS = errors.New("server does not offer STARTTLS")
)

// Error is a failure that ended a connection. The connection is already closed.
type Error struct {
	Phase Phase
	// Reply is the server's last reply, such as a rejected greeting or a 421. It is zero if there was none.
	Reply mail.Reply
	// Err is nil if Reply alone describes the failure.
	Err error
	// Local is set for a local cause: the content was unreadable, BeforeDot failed, or the context ended.
	Local bool
	// Unacknowledged is set if the wait for the reply to the final dot has timed out while TCP was still retransmitting.
	Unacknowledged bool
}

// Error implements error.
func (e *Error) Error() string {
	switch {
	case e.Err == nil:
		return fmt.Sprintf("%s: %s", e.Phase, e.Reply)
	case e.Reply.Code != 0:
		return fmt.Sprintf("%s: %s (%v)", e.Phase, e.Reply, e.Err)
	}
	return fmt.Sprintf("%s: %v", e.Phase, e.Err)
}

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

// Timeout reports whether the error is a network timeout.
func (e *Error) Timeout() bool {
	var ne net.Error
	return errors.As(e.Err, &ne) && ne.Timeout()
}

// IsConnectionLost reports whether the server, or the network, closed the connection.
func (e *Error) IsConnectionLost() bool {
	return !e.Local && e.Err != nil && !e.Timeout() && !errors.Is(e.Err, ErrProtocol) && !errors.Is(e.Err, ErrNoTLS)
}
