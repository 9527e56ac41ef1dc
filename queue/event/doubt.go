package event

// DoubtCause is the reason that an attempt has no reply to its final dot.
type DoubtCause uint8

// The causes of doubt.
const (
	// DoubtUnknown is the cause in events from before format version 15, and of a withdrawn message.
	DoubtUnknown DoubtCause = 0
	// DoubtHangUp means that the next hop closed the connection, or that the connection broke.
	DoubtHangUp DoubtCause = 1
	// DoubtTimeout means that the next hop did not reply in time.
	DoubtTimeout DoubtCause = 2
	// DoubtCrash means that our node crashed, or lost contact with the others, before it recorded the outcome.
	DoubtCrash DoubtCause = 3
	// DoubtInterrupted means that our node stopped waiting, because of a shutdown or an internal error.
	DoubtInterrupted DoubtCause = 4
)

// DoubtCauseOf returns the cause of a doubt that the attempt's own process reports with an error of the given kind.
func DoubtCauseOf(kind ErrorKind) DoubtCause {
	switch kind {
	case ErrorTimeout:
		return DoubtTimeout
	case ErrorNone, ErrorInternal:
		return DoubtInterrupted
	}
	return DoubtHangUp
}

// CauseBefore returns e.Cause. For an event without one, it derives the cause from next, which is the following event
// of the message or nil: only a process that outlives its attempt records the attempt's details after the doubt.
func (e *InDoubt) CauseBefore(next Event) DoubtCause {
	if e.Cause != DoubtUnknown || e.Withdrawn {
		return e.Cause
	}
	var attempt Attempt
	var kind ErrorKind
	switch next := next.(type) {
	case *Deferred:
		attempt = next.Attempt
		kind = next.Error
	case *Expired:
		attempt = next.Attempt
		kind = next.Error
	}
	if attempt.Number != 0 || attempt.Transport == "" || attempt.Node != e.By.Node {
		return DoubtCrash
	}
	return DoubtCauseOf(kind)
}
