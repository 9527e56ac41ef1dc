package outgoing

import (
	"io"

	"quorumta/mail"
	"quorumta/mail/header"
)

// Edit applies the header edits recorded when the message was accepted. Call it before Convert and Prepare, which
// work on the edited message. By default, DSNs return the stored message, which is the one that the sender knows.
func (in *Input) Edit(edits []mail.HeaderEdit) {
	if len(edits) == 0 {
		return
	}
	stored := in.Open
	in.stored.open = stored
	in.Content = header.ApplyEdits(in.Content, edits)
	in.Size += header.SizeChange(edits)
	in.Open = func() (io.ReadCloser, error) {
		content, err := stored()
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{header.ApplyEdits(content, edits), content}, nil
	}
}
