package intake

import (
	"bytes"
	"errors"
	"io"

	"quorumta/mail"
)

// errNotSpooled means that the content did not fit in memory and spooling it failed.
var errNotSpooled = errors.New("cannot read the received message from the spool; check the spool directory")

// Content returns a reader over everything written so far, without the prefix and without copying. It may be
// called repeatedly. The reader is valid until the next Write, Commit or Abort.
func (u *Upload) Content() (io.Reader, error) {
	switch {
	case u.err != nil:
		return nil, u.err
	case u.spool == nil:
		return nil, errNotSpooled
	}
	rest := max(0, u.writtenBytes()-u.spooledBytes)
	return io.MultiReader(u.spool.Reader(), bytes.NewReader(u.placement.pendingPart[int64(len(u.placement.pendingPart))-rest:])), nil
}

// storedHeaderEdits converts the submission's header edits to offsets in the stored content, which starts with
// the prefix.
func storedHeaderEdits(prefix int64, s Submission) []mail.HeaderEdit {
	var edits []mail.HeaderEdit
	if s.FieldsAboveReceived != "" {
		edits = append(edits, mail.HeaderEdit{Insert: s.FieldsAboveReceived})
	}
	for _, e := range s.Header { // s is unchanged, because the message may move to another shard
		e.Offset += uint32(prefix)
		edits = append(edits, e)
	}
	return edits
}
