package intake

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
)

// Journal is a journal report for an archive: a separate message that contains the original and is accepted in
// the same group (PROTOCOL 53).
type Journal struct {
	Envelope mail.Envelope
	Subject  string
	// Frame builds the text around the original. It is called again if both move to another shard and get new
	// IDs.
	Frame func(report, message mail.MessageID) Frame
}

// Frame is a journal report without the message.
type Frame struct {
	// HeaderID is the report's Message-ID.
	HeaderID      string
	Before, After []byte
}

// propose commits the message, and its journal report if any, on the current shard. Its parts must be
// committed. The errors are those of commitAccepted.
func (u *Upload) propose(s Submission) error {
	a := u.buildAccepted(s)
	if s.Journal == nil {
		return u.intake.commitAccepted(u.ctx, a)
	}
	// The report needs no spool, because it is regenerated on another shard.
	r := &Upload{intake: u.intake, ctx: u.ctx}
	report, err := u.writeJournal(r, a, s.Journal)
	if err == nil {
		a.JournalReport = report.ID
		err = u.intake.commitAccepted(u.ctx, a, report)
	}
	if err != nil {
		// This is safe if the outcome is unknown: if it commits first, both the message and its report are
		// rejected.
		r.discard()
	}
	r.placement.cancel()
	return err
}

// writeJournal writes the journal report for a into reportUpload and waits until its parts are committed. The upload has a
// placement afterward, even on error.
func (u *Upload) writeJournal(reportUpload *Upload, a *event.Accepted, j *Journal) (*event.Accepted, error) {
	var frame Frame
	reportUpload.prefix = func(id mail.MessageID) []byte {
		frame = j.Frame(id, a.ID)
		return frame.Before
	}
	if err := reportUpload.startOnShard(u.placement.shard); err != nil {
		return nil, err
	}
	written, err := u.Content()
	if err == nil {
		message := header.ApplyEdits(io.MultiReader(bytes.NewReader(u.prefix(a.ID)), written), a.Header)
		_, err = io.Copy(spoolWriter{reportUpload}, io.MultiReader(message, bytes.NewReader(frame.After)))
	}
	// The group may hold no more content than a single message (PROTOCOL 12).
	if err == nil && reportUpload.placement.partCount == 0 && len(a.Content)+len(reportUpload.placement.pendingPart) > event.MaxPartBytes {
		err = reportUpload.proposePart()
	}
	if err == nil {
		err = reportUpload.commitParts()
	}
	switch {
	case errors.Is(err, errTryOtherShard):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrJournal, err)
	}
	report := reportUpload.buildAccepted(Submission{Envelope: j.Envelope, HeaderID: frame.HeaderID, Subject: j.Subject})
	return a.Derive(event.AsJournal, *report), nil
}
