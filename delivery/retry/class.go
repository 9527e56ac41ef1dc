package retry

import "quorumta/queue/event"

// Class is the scope of an error. Each has its own retry state: a host error delays all mail for the host, a
// message error only that message, and an address error all messages to that address.
type Class uint8

// The classes follow Exim's.
const (
	// Host means that the host was unreachable, did not greet, or disconnected before the final dot.
	Host Class = iota + 1
	// Message means a 4xx reply to MAIL, DATA or the final dot.
	Message
	// Address means a 4xx reply to RCPT, a routing failure or a full mailbox.
	Address
	// Internal means an internal error.
	Internal
)

// ClassOf returns the class of an error kind, or 0 for ErrorNone.
func ClassOf(kind event.ErrorKind) Class {
	switch kind {
	case event.ErrorNone:
		return 0
	case event.ErrorSender, event.ErrorContent:
		return Message
	case event.ErrorRouting, event.ErrorRecipient, event.ErrorQuota:
		return Address
	case event.ErrorInternal:
		return Internal
	}
	return Host
}
