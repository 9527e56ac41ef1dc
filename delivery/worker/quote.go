package worker

import (
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/queue/event"
	"quorumta/telemetry/mailflow"
)

// quoteReply returns a verdict's reply for alerts, which must contain no address and no subject.
func (a *Attempt) quoteReply(v *outcome.Verdict) string {
	// A transport without hosts gives its verdict on a recipient after it has read the message.
	cannotQuote := len(a.hosts) > 0 && (v.Reply.Code == 0 || a.isEnvelopeReply(v))
	if a.stage != delegation.Transaction || cannotQuote {
		return breaker.Quote(v.Reply)
	}
	return breaker.Quote(mailflow.WithoutSubject(v.Reply, a.Message.Accepted.Subject))
}

// isEnvelopeReply reports whether v is known to be a reply to MAIL or RCPT.
func (a *Attempt) isEnvelopeReply(v *outcome.Verdict) bool {
	return v.Kind == event.ErrorSender || (v.Kind == event.ErrorRecipient && !a.repliesAfterContent)
}
