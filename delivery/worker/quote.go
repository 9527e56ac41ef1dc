package worker

import (
	"regexp"
	"strings"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/internal/delegation"
	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/mail/encoded"
	"quorumta/queue/event"
)

// quoteReply returns a verdict's reply for alerts, which must contain no address and no subject.
func (a *Attempt) quoteReply(v *outcome.Verdict) string {
	// A transport without hosts gives its verdict on a recipient after it has read the message.
	cannotQuote := len(a.hosts) > 0 && (v.Reply.Code == 0 || a.isEnvelopeReply(v))
	if a.stage != delegation.Transaction || cannotQuote {
		return breaker.Quote(v.Reply)
	}
	return breaker.Quote(withoutSubject(v.Reply, a.Message.Accepted.Subject))
}

// isEnvelopeReply reports whether v is known to be a reply to MAIL or RCPT.
func (a *Attempt) isEnvelopeReply(v *outcome.Verdict) bool {
	return v.Kind == event.ErrorSender || (v.Kind == event.ErrorRecipient && !a.repliesAfterContent)
}

// word matches a run of letters and digits.
var word = regexp.MustCompile(`[\pL\pN]+`)

// withoutSubject masks the words of a reply that occur in a subject, even in part, since a server may truncate or
// recode what it quotes. If the subject is not recorded, only the codes remain.
func withoutSubject(r mail.Reply, subject string) mail.Reply {
	if subject == "" {
		r.Text = "(quorumta site list shows the text)"
		return r
	}
	subject = strings.ToLower(subject + " " + encoded.Words(subject))
	r.Text, _, _ = strings.Cut(r.Text, "=?") // an encoded word
	r.Text = word.ReplaceAllStringFunc(r.Text, func(w string) string {
		if strings.Contains(subject, strings.ToLower(w)) {
			return "*"
		}
		return w
	})
	return r
}
