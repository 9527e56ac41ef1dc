package outcome

import (
	"errors"
	"time"

	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

// Result is the result of an attempt for one recipient.
type Result uint8

// The possible results.
const (
	Delivered Result = iota + 1
	Deferred
	Failed
	// Returned means that the message was neither sent nor rejected, and goes back to the queue.
	Returned
	// InDoubt means that the final dot was sent, but its reply is unknown.
	InDoubt
)

// Verdict is the result for one recipient, with its reason and retry schedule.
type Verdict struct {
	Recipient uint32
	Outcome   Result
	Kind      event.ErrorKind
	Reply     mail.Reply
	// Router is set if routing ended without a destination.
	Router string
	// Expired and Due are set by the retry rules for deferred and in-doubt recipients.
	Expired bool
	Due     time.Time
	// ExpiresAt is when a further failure becomes permanent. Rule names the retry rule.
	ExpiresAt time.Time
	Rule      string
	// WaitUntil, unless zero, means that the recipient was not attempted because its host is known to be failing.
	// It is the host's next retry time.
	WaitUntil time.Time
	// NextHostRetry is the next retry time of the failing host or address, for all mail that waits for it, or zero if
	// unknown. PastCutoff is set once its last cutoff has passed.
	NextHostRetry time.Time
	PastCutoff    bool
	// Overdue is set if the sender's DELIVERBY deadline has passed.
	Overdue bool
	// MailboxUnreadFor is how long a full mailbox has not been read.
	MailboxUnreadFor time.Duration
	// Transmitted is set if the recipient is not delivered although its final dot was sent. The host may have a copy.
	Transmitted bool
	// For a doubt, Interrupted means that this node stopped waiting for the reply. Unacknowledged means that the host's
	// TCP never acknowledged the dot, and that another node can take over.
	Interrupted, Unacknowledged bool

	// These fields hold what has been concluded from a verdict's reply and from the message's age.
	//
	// Class is the classification of Reply. It is zero unless a host rejected the recipient.
	Class providers.Class
	// RetrySoon is set if a deferred recipient need not wait for the next retry step, because it can be sent as soon
	// as a limit allows, or from another source address.
	RetrySoon bool
	// RetryElsewhere is set if a refusal of the content may depend on the node or the upstream, so that another one
	// tries after Rules.RepeatDelay.
	RetryElsewhere bool
	// HopRefused is set if the recipient is deferred because a configured next hop refuses this node or rejects
	// every recipient.
	HopRefused bool
	// warnings is the number of delay warnings due by now.
	warnings uint32
}

// ConcernsAddress reports whether the verdict may count against the recipient's address, which has its own retry
// clock. A reply to RCPT can also be about the sender or about us.
func (v *Verdict) ConcernsAddress() bool {
	return v.Class.Scope == "" || v.Class.Scope == providers.ScopeRecipient || v.Class.Scope == providers.ScopeMessage
}

// doubtCause returns the cause of a verdict that is in doubt.
func (v *Verdict) doubtCause() event.DoubtCause {
	if v.Interrupted {
		return event.DoubtInterrupted
	}
	return event.DoubtCauseOf(v.Kind)
}

// IsUnanswered reports whether the host has left a final dot without a reply.
func (v *Verdict) IsUnanswered() bool {
	return v.Outcome == InDoubt && v.doubtCause() != event.DoubtInterrupted && !v.Unacknowledged
}

// Name returns the verdict's name in logs and metrics.
func (v *Verdict) Name() string {
	switch {
	case v.Expired:
		return "expired"
	case v.Outcome == Delivered:
		return "delivered"
	case v.Outcome == Failed:
		return "failed"
	case v.Outcome == Returned:
		return "returned"
	}
	return "deferred"
}

// VerdictNames returns all values of Verdict.Name.
func VerdictNames() []string {
	return []string{"expired", "delivered", "failed", "returned", "deferred"}
}

// Cause classifies the error that ended a session.
type Cause struct {
	Kind  event.ErrorKind
	Reply mail.Reply
}

// Classifier classifies a reply that caused an error of the given kind.
type Classifier func(event.ErrorKind, mail.Reply) providers.Class

// JudgeTransaction returns a verdict for each recipient of a transaction. res and err are the results of Conn.Send, and
// cause classifies err. For a local interruption, ErrorNone means that nothing went wrong. JudgeTransaction is the only
// place where the replies of a transaction are classified.
func JudgeTransaction(recipients []uint32, res transport.Result, err error, cause Cause, classify Classifier) []Verdict {
	verdicts := make([]Verdict, len(recipients))
	if len(recipients) > 1 {
		classify = memoize(classify)
	}
	for i, n := range recipients {
		v := judgeRecipient(&res, i, err, cause)
		v.Recipient = n
		if res.MailboxUnreadFor != nil {
			v.MailboxUnreadFor = res.MailboxUnreadFor[i]
		}
		if v.Outcome == Deferred || v.Outcome == Failed {
			v.Class = classify(v.Kind, v.Reply)
			if v.Class.Temporary {
				v.Outcome = Deferred
			}
			v.RetrySoon = v.Class.IsDestinationLimit()
		}
		verdicts[i] = v
	}
	returnExcessRecipients(verdicts, &res)
	return verdicts
}

// memoize returns a Classifier that calls classify once for each reply. Many recipients of a transaction get the same one.
func memoize(classify Classifier) Classifier {
	type failure struct {
		kind  event.ErrorKind
		reply mail.Reply
	}
	var known map[failure]providers.Class
	return func(kind event.ErrorKind, reply mail.Reply) providers.Class {
		class, ok := known[failure{kind, reply}]
		if ok {
			return class
		}
		if known == nil {
			known = map[failure]providers.Class{}
		}
		class = classify(kind, reply)
		known[failure{kind, reply}] = class
		return class
	}
}

// returnExcessRecipients returns the recipients that exceed the host's limit per transaction to the queue, so that they are sent
// at once in a smaller one. Either the host accepted the message for others (RFC 5321, section 4.5.3.1.10), or
// it rejected the whole message and the caller must lower the limit, as RecipientLimit says.
func returnExcessRecipients(verdicts []Verdict, res *transport.Result) {
	messageRejected := RecipientLimit(verdicts) > 0
	for i := range verdicts {
		v := &verdicts[i]
		excess := v.Class.Meaning == providers.TooManyRecipients
		rejectedAtRcpt := isRejection(res.Rcpts[i])
		switch {
		case excess && messageRejected:
			v.Outcome = Returned
		case rejectedAtRcpt && res.AnyDelivered() && (excess || v.Class.Action == providers.NewConnection):
			v.Outcome = Returned
			v.Kind = event.ErrorNone
			v.RetrySoon = false
		case rejectedAtRcpt && excess && res.AnyRcptAccepted():
			v.Outcome = Deferred // whatever happened to the others, this recipient has not been tried
		}
	}
}

// RecipientLimit returns how many recipients to try per transaction if the host rejected a whole message for
// having too many, and otherwise 0. The limit is half of those rejected. A single recipient cannot be split off.
func RecipientLimit(verdicts []Verdict) int {
	rejected := 0
	for i := range verdicts {
		if v := &verdicts[i]; v.Class.Meaning == providers.TooManyRecipients && v.Kind != event.ErrorRecipient && v.Kind != event.ErrorNone {
			rejected++
		}
	}
	if rejected < 2 {
		return 0
	}
	return (rejected + 1) / 2
}

// judgeRecipient returns the verdict for recipient i, based on the first rejection that applies to it or else on the
// final reply.
func judgeRecipient(res *transport.Result, i int, err error, cause Cause) Verdict {
	var e *transport.Error
	isLocal := errors.As(err, &e) && e.Local
	rcpt := res.Rcpts[i]
	final := res.FinalOf(i)
	switch {
	case isRejection(res.Mail):
		return rejectionVerdict(res.Mail, event.ErrorSender)
	case isRejection(rcpt):
		return rejectionVerdict(rcpt, event.ErrorRecipient)
	case final.Positive():
		return Verdict{Outcome: Delivered, Reply: final}
	case final.Code != 0:
		v := rejectionVerdict(final, event.ErrorContent)
		v.Transmitted = res.DotSent
		if res.Finals != nil { // a reply for one recipient, such as a full mailbox, counts like one to RCPT (RFC 2033, section 4.2)
			v.Kind = event.ErrorRecipient
		}
		return v
	case res.DotSent:
		return Verdict{Outcome: InDoubt, Kind: cause.Kind, Reply: cause.Reply, Transmitted: true, Interrupted: isLocal}
	case isLocal:
		return Verdict{Outcome: Returned, Kind: cause.Kind, Reply: cause.Reply}
	case isRejection(res.Data):
		return rejectionVerdict(res.Data, event.ErrorContent)
	case err != nil:
		return Verdict{Outcome: Deferred, Kind: cause.Kind, Reply: cause.Reply}
	}
	return rejectionVerdict(rcpt, event.ErrorRecipient)
}

// isRejection reports whether r is a negative reply to a command. 421 does not count: it concerns the session
// (RFC 5321, section 3.8) and is accompanied by an error.
func isRejection(r mail.Reply) bool {
	return r.Code != 0 && r.Code != 421 && r.Code != 354 && !r.Positive()
}

// rejectionVerdict returns the verdict for a negative reply: Failed for 5xx, and otherwise Deferred. A 552 reply
// to RCPT counts as 452 (RFC 5321, section 4.5.3.1.10), unless its enhanced code gives another reason.
func rejectionVerdict(r mail.Reply, kind event.ErrorKind) Verdict {
	v := Verdict{Outcome: Deferred, Kind: kind, Reply: r}
	like452 := kind == event.ErrorRecipient && r.Code == 552 && (r.Enhanced == "" || r.Enhanced == "5.5.3")
	if r.Permanent() && !like452 {
		v.Outcome = Failed
	}
	return v
}
