package transport

import (
	"strings"

	"quorumta/mail"
)

// unsentNote ends the text of a rejection that the server has not sent. It is part of the stored reply.
const unsentNote = ", so this relay did not send it"

// Unsent returns the rejection for mail that the server's capabilities rule out.
func Unsent(code int, enhanced, reason string) mail.Reply {
	return mail.Reply{Code: code, Enhanced: enhanced, Text: reason + unsentNote}
}

// IsUnsent reports whether r is a result of Unsent.
func IsUnsent(r mail.Reply) bool { return strings.HasSuffix(r.Text, unsentNote) }
