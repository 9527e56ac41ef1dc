package outcome

import (
	"errors"
	"regexp"
	"strings"
	"time"

	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
)

// What is the result of an attempt for one recipient.
type What uint8

// The possible results.
const (
	Delivered What = iota + 1
	Deferred
	Failed
	// Returned means that the message was neither sent nor rejected, and goes back to the queue.
	Returned
	// Doubted means that the final dot was sent, but its reply is unknown.
	Doubted
)

// Verdict is the result for one recipient, with its reason and retry schedule.
type Verdict struct {
	Recipient uint32
	What      What
	Kind      event.ErrorKind
	Reply     mail.Reply
	// Router is set if routing ended without a destination.
	Router string
	// Expired and Due are set by the retry rules for deferred and in-doubt recipients.
	Expired bool
	Due     time.Time
	// Until is when a further failure becomes permanent. Rule names the retry rule.
	Until time.Time
	Rule  string
	// Wait, unless zero, means that the recipient was not attempted because its host is known to be failing.
	// It is the host's next retry time.
	Wait time.Time
	// Next is the next retry time of the failing host or address, for all mail that waits for it, or zero if
	// unknown. Past is set once its last cutoff has passed.
	Next time.Time
	Past bool
	// Overdue is set if the sender's DELIVERBY deadline has passed.
	Overdue bool
	// Unread is how long a full mailbox has not been read.
	Unread time.Duration
	// warnings is the number of delay warnings due by now.
	warnings uint32
}

// Word returns the verdict's name in logs and metrics.
func (v *Verdict) Word() string {
	switch {
	case v.Expired:
		return "expired"
	case v.What == Delivered:
		return "delivered"
	case v.What == Failed:
		return "failed"
	case v.What == Returned:
		return "returned"
	}
	return "deferred"
}

// Words returns all values of Verdict.Word.
func Words() []string { return []string{"expired", "delivered", "failed", "returned", "deferred"} }

// Cause classifies the error that ended a session.
type Cause struct {
	Kind  event.ErrorKind
	Reply mail.Reply
}

// Judge returns a verdict for each recipient of a transaction. res and err are the results of Conn.Send, and
// cause classifies err. For a local interruption, ErrorNone means that nothing went wrong.
func Judge(recipients []uint32, res transport.Result, err error, cause Cause) []Verdict {
	verdicts := make([]Verdict, len(recipients))
	taken := 0
	for i := range recipients {
		if res.Rcpts[i].Positive() {
			taken++
		}
	}
	for i, n := range recipients {
		v := judgeOne(&res, i, taken, err, cause)
		v.Recipient = n
		if res.Unread != nil {
			v.Unread = res.Unread[i]
		}
		verdicts[i] = v
	}
	return verdicts
}

// judgeOne returns the verdict for recipient i, based on the first rejection that applies to it or else on the
// final reply. taken is the number of accepted RCPT commands.
func judgeOne(res *transport.Result, i, taken int, err error, cause Cause) Verdict {
	var e *transport.Error
	ours := errors.As(err, &e) && e.Ours
	rcpt, final := res.Rcpts[i], res.FinalOf(i)
	switch {
	case isRejection(res.Mail):
		return rejectionVerdict(res.Mail, event.ErrorSender)
	case isRejection(rcpt) && wantsFewerRecipients(rcpt) && taken > 0 && res.Worked():
		// The server accepted the message for others but wants fewer recipients per transaction (RFC 5321,
		// section 4.5.3.1.10). Retry the rest immediately.
		return Verdict{What: Returned, Reply: rcpt}
	case isRejection(rcpt):
		return rejectionVerdict(rcpt, event.ErrorRecipient)
	case final.Positive():
		return Verdict{What: Delivered, Reply: final}
	case final.Code != 0 && res.Finals != nil:
		return lmtpRejectionVerdict(final)
	case final.Code != 0:
		return rejectionVerdict(final, event.ErrorContent)
	case res.Dot:
		return Verdict{What: Doubted, Kind: cause.Kind, Reply: cause.Reply}
	case ours:
		return Verdict{What: Returned, Kind: cause.Kind, Reply: cause.Reply}
	case isRejection(res.Data):
		return rejectionVerdict(res.Data, event.ErrorContent)
	case err != nil:
		return Verdict{What: Deferred, Kind: cause.Kind, Reply: cause.Reply}
	}
	return rejectionVerdict(rcpt, event.ErrorRecipient)
}

// isRejection reports whether r is a negative reply to a command. 421 does not count: it concerns the session
// (RFC 5321, section 3.8) and is accompanied by an error.
func isRejection(r mail.Reply) bool {
	return r.Code != 0 && r.Code != 421 && r.Code != 354 && !r.Positive()
}

// isTooManyCode reports whether a reply to RCPT is 452, or a 552 that must be treated as 452 (RFC 5321,
// section 4.5.3.1.10).
func isTooManyCode(r mail.Reply) bool {
	return r.Code == 452 || r.Code == 552 && (r.Enhanced == "" || r.Enhanced == "5.5.3")
}

// mailboxFullPattern matches the lowercase text of replies about a full mailbox.
var mailboxFullPattern = regexp.MustCompile(`full|quota|space|storage|mailbox`)

// wantsFewerRecipients reports whether a reply to RCPT means "too many recipients": a temporary failure with
// enhanced code X.5.3 (RFC 3463, section 3.6), or a 452 without an enhanced code whose text does not suggest a
// full mailbox.
func wantsFewerRecipients(r mail.Reply) bool {
	if _, detail, _ := strings.Cut(r.Enhanced, "."); detail != "" {
		return detail == "5.3" && (r.Code/100 == 4 || isTooManyCode(r))
	}
	return isTooManyCode(r) && !mailboxFullPattern.MatchString(strings.ToLower(r.Text))
}

// rejectionVerdict returns the verdict for a negative reply: Failed for 5xx, except a 552 that means too many
// recipients, and otherwise Deferred.
func rejectionVerdict(r mail.Reply, kind event.ErrorKind) Verdict {
	v := Verdict{What: Deferred, Kind: kind, Reply: r}
	if r.Permanent() && !(kind == event.ErrorRecipient && isTooManyCode(r)) {
		v.What = Failed
	}
	return v
}

// lmtpRejectionVerdict returns the verdict for a per-recipient rejection after the content (RFC 2033, section
// 4.2), such as a full mailbox. It is treated like a reply to RCPT, except that 552 is always permanent.
func lmtpRejectionVerdict(r mail.Reply) Verdict {
	v := Verdict{What: Deferred, Kind: event.ErrorRecipient, Reply: r}
	if r.Permanent() {
		v.What = Failed
	}
	return v
}
