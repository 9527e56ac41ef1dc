package local

import (
	"io"

	"quorumta/delivery/transport"
	"quorumta/internal/policy"
)

// Letter is the former name of WriteMessage.
//
// Deprecated: Use [WriteMessage].
func Letter(w io.Writer, m *transport.Message, i int, content io.Reader) (size, virtual int64, err error) {
	return WriteMessage(w, m, i, content)
}

// Place is the former name of MailboxPath.
//
// Deprecated: Use [MailboxPath].
func Place(path *policy.Text, m *transport.Message, i int) (string, error) {
	return MailboxPath(path, m, i)
}

// Letter is the former name of WriteMessage.
//
// Deprecated: Use [Headers.WriteMessage].
func (h Headers) Letter(w io.Writer, m *transport.Message, i int, content io.Reader) (size, virtual int64, err error) {
	return h.WriteMessage(w, m, i, content)
}
