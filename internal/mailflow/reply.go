package mailflow

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/mail/encoded"
)

var (
	replyCodes = regexp.MustCompile(`^[2-5]\d\d\b(?:[- ][245]\.\d+\.\d+)?`)
	// word matches a run of letters and digits.
	word = regexp.MustCompile(`[\pL\pN]+`)
)

// ReplyCodes returns the code and the enhanced code at the start of a reply, or "".
func ReplyCodes(reply string) string { return replyCodes.FindString(reply) }

// IsEveryday reports whether a reply is one that working servers give all the time: it is about an unknown user, a
// full mailbox or greylisting, or only splits a transaction.
func IsEveryday(r mail.Reply, c providers.Class) bool {
	switch c.Meaning {
	case "greylisted", providers.TooManyRecipients, providers.TooManyMessages:
		return true
	case providers.MailboxFull, providers.MailboxBusy, providers.NoSuchAddress:
		return c.Scope == providers.ScopeRecipient || c.Scope == providers.ScopeMessage
	}
	// RFC 3463: a bad mailbox, bad syntax, a mailbox that has moved, and one that is disabled.
	return c.Scope == providers.ScopeRecipient && hasDetail(r, "1.1", "1.3", "1.6", "2.1")
}

// IsUnknownDomain reports whether a reply says that the recipient's domain has no mail service (RFC 3463, RFC 7505).
func IsUnknownDomain(r mail.Reply) bool { return hasDetail(r, "1.2", "1.10", "4.4") }

// hasDetail reports whether a reply's enhanced code ends in one of the given subjects and details.
func hasDetail(r mail.Reply, details ...string) bool {
	_, detail, _ := strings.Cut(r.Enhanced, ".")
	return slices.Contains(details, detail)
}

// WithoutSubject masks the words of a reply that occur in a subject, even in part, since a server may truncate or
// recode what it quotes. If the subject is not recorded, only the codes remain.
func WithoutSubject(r mail.Reply, subject string) mail.Reply {
	if subject == "" {
		r.Text = "(quorumta search shows the text)"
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
