package transport

import (
	"strings"

	"quorumta/mail"
)

// unsentSuffix ends the text of a rejection that the server has not sent. It is part of the stored reply.
const unsentSuffix = ", so this relay did not send it"

// UnsentReply returns the rejection for mail that the server's capabilities rule out.
func UnsentReply(code int, enhanced, reason string) mail.Reply {
	return mail.Reply{Code: code, Enhanced: enhanced, Text: reason + unsentSuffix}
}

// IsUnsent reports whether r is a result of UnsentReply.
func IsUnsent(r mail.Reply) bool { return strings.HasSuffix(r.Text, unsentSuffix) }
