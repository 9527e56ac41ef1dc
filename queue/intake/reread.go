package intake

import (
	"bytes"
	"errors"
	"io"

	"quorumta/mail"
)

// errNotKept: the content is larger than memory allows, and the spool directory fails.
var errNotKept = errors.New("cannot read the received message back; check the spool directory")

// Content reads what was written, from its beginning and without the prefix: it is
// read where it is kept until the message is acknowledged, so that nothing is copied.
// It may be called again and again; what it has returned ends with the next Write,
// Commit or Abort.
func (u *Upload) Content() (io.Reader, error) {
	switch {
	case u.err != nil:
		return nil, u.err
	case u.spool == nil:
		return nil, errNotKept
	}
	rest := max(0, u.written()-u.spooled)
	return io.MultiReader(u.spool.Reader(), bytes.NewReader(u.at.part[int64(len(u.at.part))-rest:])), nil
}

// behind are changes to the header of what was written as changes of what is stored,
// which has the prefix before it.
func behind(prefix int64, s Submission) []mail.HeaderEdit {
	var edits []mail.HeaderEdit
	if s.Above != "" {
		edits = append(edits, mail.HeaderEdit{Put: s.Above})
	}
	for _, e := range s.Header { // which stays: the message may turn to another shard
		e.At += uint32(prefix)
		edits = append(edits, e)
	}
	return edits
}
