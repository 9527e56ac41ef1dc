package recipient

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"quorumta/mail/header"
	"quorumta/queue/event"
)

// maxHeaderBytes limits how much of a message is read for router conditions, in octets.
const maxHeaderBytes = 64 << 10

// Opener opens the content of messages.
type Opener interface {
	OpenContent(a *event.Accepted) (io.ReadCloser, error)
}

// HeaderLoader returns a function that yields the message's header fields, including the edits made at acceptance.
// The function reads the message once, on its first call, and at most 64 KB of it.
func HeaderLoader(opener Opener, a *event.Accepted) func() (map[string]string, error) {
	return sync.OnceValues(func() (map[string]string, error) {
		content, err := opener.OpenContent(a)
		if err != nil {
			return nil, fmt.Errorf("cannot read the message's header: %w", err)
		}
		defer content.Close()
		text, err := io.ReadAll(io.LimitReader(header.ApplyEdits(content, a.Header), maxHeaderBytes))
		if err != nil {
			return nil, fmt.Errorf("cannot read the message's header: %w", err)
		}
		if len(text) == maxHeaderBytes { // drop a partial last line
			text = text[:bytes.LastIndexByte(text, '\n')+1]
		}
		return header.ValuesByName(text), nil
	})
}
