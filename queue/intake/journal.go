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

// Journal is the report on a message to archives. It is a message of its own, with the first one
// in it, and is accepted in the same group (PROTOCOL 53).
type Journal struct {
	Envelope mail.Envelope
	Subject  string
	// Frame makes what stands around the message. It is called again if the message has to
	// turn to another shard, where both get other ids.
	Frame func(report, message mail.MessageID) Frame
}

// Frame is a journal report without the message.
type Frame struct {
	// HeaderID is the report's Message-ID.
	HeaderID      string
	Before, After []byte
}

// mayJournal fails with ErrJournal as long as a member may not know journal reports.
func (n *Intake) mayJournal() error {
	if event.LevelOf(&event.Accepted{Journal: true}) > n.o.Level() {
		return fmt.Errorf("%w: not all members support this yet; upgrade every node, then finish the upgrade with 'quorumta cluster upgrade finish'", ErrJournal)
	}
	return nil
}

// propose has the present shard accept the message, whose parts are on record, together with
// its journal report if it has one. It fails as admit does.
func (u *Upload) propose(s Submission) error {
	a := u.accepted(s)
	if s.Journal == nil {
		return u.n.admit(u.ctx, a)
	}
	// The report has no spool: on another shard it is written anew.
	r := &Upload{n: u.n, ctx: u.ctx}
	report, err := u.writeJournal(r, a, s.Journal)
	if err == nil {
		a.JournalReport = report.ID
		err = u.n.admit(u.ctx, a, report)
	}
	if err != nil {
		// Where the outcome is unknown, this decides nothing by itself: if it comes before the
		// group, the message is refused with its report.
		r.discard()
	}
	r.at.cancel()
	return err
}

// writeJournal writes the report on a into r, and returns when its parts are on record. r has a
// placement afterwards, whatever the error.
func (u *Upload) writeJournal(r *Upload, a *event.Accepted, j *Journal) (*event.Accepted, error) {
	var frame Frame
	r.prefix = func(id mail.MessageID) []byte {
		frame = j.Frame(id, a.ID)
		return frame.Before
	}
	if err := r.settle(u.at.shard); err != nil {
		return nil, err
	}
	written, err := u.Content()
	if err == nil {
		message := header.Edited(io.MultiReader(bytes.NewReader(u.prefix(a.ID)), written), a.Header)
		_, err = io.Copy(feeder{r}, io.MultiReader(message, bytes.NewReader(frame.After)))
	}
	// The group has no more content than that of a message alone may have (PROTOCOL 12).
	if err == nil && r.at.parts == 0 && len(a.Content)+len(r.at.part) > event.MaxPart {
		err = r.flush()
	}
	if err == nil {
		err = r.land()
	}
	switch {
	case errors.Is(err, errElsewhere):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrJournal, err)
	}
	report := r.accepted(Submission{Envelope: j.Envelope, HeaderID: frame.HeaderID, Subject: j.Subject})
	return a.Derive(event.AsJournal, *report), nil
}
