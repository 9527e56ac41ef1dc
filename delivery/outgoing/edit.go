package outgoing

import (
	"io"

	"quorumta/mail"
	"quorumta/mail/header"
)

// Edit makes the changes to the header that the message was accepted with. It comes
// before Fit and Prepare: what these convert, take out and sign is the changed
// message. Reports return the stored one, which is what its sender knows.
func (l *Letter) Edit(edits []mail.HeaderEdit) {
	if len(edits) == 0 {
		return
	}
	stored := l.Open
	l.stored = stored
	l.Content = header.Edited(l.Content, edits)
	l.Size += header.Grown(edits)
	l.Open = func() (io.ReadCloser, error) {
		content, err := stored()
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{header.Edited(content, edits), content}, nil
	}
}
