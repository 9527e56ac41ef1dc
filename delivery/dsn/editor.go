package dsn

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/queue/state"
)

// Editor makes a DSN return the header that any transport would be given, so that removed fields stay private. The
// edits recorded at acceptance apply first. Edits and rules for particular transports are ignored.
type Editor struct {
	Edits    rewrite.Edits
	Rewrites rewrite.Rules
	// PolicyInput returns the policy variables for recipient n of a message.
	PolicyInput func(m *state.Message, n uint32) *policy.Input
}

// maxEditedHeaderBytes is the size of the largest header that can be edited.
const maxEditedHeaderBytes = 1 << 20

// editedContent returns content with the changes of r.Editor for recipient n. If they cannot be made, the result is empty,
// so that the DSN is still sent and discloses nothing.
func (r *report) editedContent(content io.Reader, n int) (io.Reader, error) {
	if r.Editor == nil {
		return content, nil
	}
	stored := bufio.NewReader(content)
	if _, err := stored.Peek(1); errors.Is(err, io.EOF) {
		return stored, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot read the message: %w", err)
	}
	rest := bufio.NewReader(header.ApplyEdits(stored, r.m.Accepted.Header))
	h, err := header.Read(rest, maxEditedHeaderBytes)
	if err == nil {
		h, err = r.editHeader(h, n)
	} else if !errors.Is(err, header.ErrTooLong) {
		return nil, fmt.Errorf("cannot read the message's header: %w", err)
	}
	if err != nil {
		r.log().Warn("DSN omits the message because its header cannot be edited", "id", r.m.Accepted.ID, "error", err)
		return bytes.NewReader(nil), nil
	}
	return io.MultiReader(bytes.NewReader(h.Bytes()), rest), nil
}

// editHeader applies the edits and rewrites of r.Editor to h.
func (r *report) editHeader(h header.Header, n int) (header.Header, error) {
	input := r.Editor.PolicyInput(r.m, uint32(n))
	utf8 := r.m.Accepted.Envelope.UTF8
	general, _ := r.Editor.Edits.ForTransport("")
	edits, err := general.Matching(input)
	if err != nil {
		return nil, err
	}
	h, _ = edits.Apply(h, utf8)
	h, _, err = r.Editor.Rewrites.RewriteHeader(input, h, utf8)
	return h, err
}
