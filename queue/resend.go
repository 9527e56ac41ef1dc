package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// ErrNotResent is why Resend does nothing with a message that is known.
var ErrNotResent = errors.New("the message cannot be resent")

// keepsContent is for how long a shard keeps the content of ended messages. New mail goes first: where
// that finds no room, none is kept.
func (q *Queue) keepsContent(shard uint16) time.Duration {
	if errors.Is(q.members.Accepting(shard), cluster.ErrDiskFull) {
		return 0
	}
	return q.o.KeepContent
}

// KeptUntil is until when the content of a message that has ended is kept, by its history; zero where it
// is not.
func (q *Queue) KeptUntil(history []state.Record) time.Time {
	var ended time.Time
	for i, r := range history {
		switch e := r.Event.(type) {
		case *event.Accepted:
			if i == 0 && !e.Keep {
				return time.Time{}
			}
		case *event.Removed, *event.Abandoned:
			return time.Time{}
		case *event.Delivered, *event.Failed, *event.Expired, *event.Bounced, *event.Expanded, *event.Edited:
			ended = r.At
		}
	}
	if until := ended.Add(q.o.KeepContent); !ended.IsZero() && until.After(q.clock.Now()) {
		return until
	}
	return time.Time{}
}

// Resend makes a new message of one that has ended and whose content is kept, and returns its id.
// Without recipients it goes to those of its envelope. It fails with ErrNotFound, with ErrNotResent where
// the message is open or its content is gone, and as Upload.Commit does.
func (q *Queue) Resend(ctx context.Context, id mail.MessageID, to []mail.Address, by, why string) (mail.MessageID, error) {
	open, history, err := q.Show(ctx, id)
	switch {
	case err != nil:
		return "", err
	case open != nil:
		return "", fmt.Errorf("%w: %s is still in the queue; retry it, or edit its recipients", ErrNotResent, id)
	case q.KeptUntil(history).IsZero():
		return "", fmt.Errorf("%w: the content of %s was not retained; set keep.content to retain the content of future messages", ErrNotResent, id)
	}
	a := history[0].Event.(*event.Accepted) // else nothing is kept
	upload, err := q.Begin(ctx, func(mail.MessageID) []byte { return nil })
	if err != nil {
		return "", err
	}
	if err := q.copyContent(ctx, upload, a); err != nil {
		upload.Abort()
		return "", err
	}
	derived := a.Derive(event.AsResend, event.Accepted{Envelope: a.Envelope, Resent: event.Resent{By: by, Why: why}})
	s := Submission{
		Envelope: derived.Envelope, Client: a.Client, HeaderID: a.HeaderID, Subject: a.Subject, Rules: a.Rules, Header: a.Header,
		Resent: derived.Resent,
	}
	if derived.Due.After(q.clock.Now()) {
		s.Release = derived.Due
	}
	s.Envelope.DeliverBy = mail.DeliverBy{} // that time is over
	s.Envelope.Recipients, s.Treatments = readdressed(history, to)
	return upload.Commit(s)
}

// copyContent writes the content of a message to an upload, and verifies it.
func (q *Queue) copyContent(ctx context.Context, to *Upload, a *event.Accepted) error {
	hash := q.digests.New(a.Digest.By)
	for n := range max(a.Parts, 1) {
		part, err := q.part(ctx, a, n)
		if err != nil {
			return fmt.Errorf("%w: no reachable node has the content of %s; retained content is deleted early when disks are full (%v)", ErrNotResent, a.ID, err)
		}
		hash.Write(part)
		if _, err := to.Write(part); err != nil {
			return err
		}
	}
	if hash.Sum() != a.Digest {
		return fmt.Errorf("%w: %s; try again on another node", ErrDamaged, a.ID)
	}
	return nil
}

// readdressed are the recipients of a message that is sent again, and what rules have said of them: of
// one that came in the place of another, what they have said of that one. Nobody is held.
func readdressed(history []state.Record, to []mail.Address) (list []mail.Recipient, said []event.Treatment) {
	a := history[0].Event.(*event.Accepted)
	known := slices.Clone(a.Envelope.Recipients)
	origins := make([]uint32, len(known))
	for i := range origins {
		origins[i] = uint32(i)
	}
	follow := func(r mail.Recipient, of uint32) {
		if int(of) < len(origins) {
			of = origins[of]
		}
		known, origins = append(known, r), append(origins, of)
	}
	for _, r := range history {
		switch e := r.Event.(type) {
		case *event.Expanded:
			for i := range e.Into {
				follow(e.Into[i].Recipient, e.Recipient)
			}
		case *event.Edited:
			for i := range e.Add {
				follow(e.Add[i].Recipient, e.Add[i].Instead-1)
			}
		}
	}
	list, from := a.Envelope.Recipients, origins[:len(a.Envelope.Recipients)]
	if len(to) > 0 {
		list, from = nil, nil
		places := map[mail.Address]int{}
		for i := range slices.Backward(known) {
			places[known[i].Address] = i
		}
		for _, address := range to {
			r, origin := mail.Recipient{Address: address}, uint32(len(known)) // of a stranger nothing was said
			if i, ok := places[address]; ok {
				r, origin = known[i], origins[i]
			}
			list, from = append(list, r), append(from, origin)
		}
	}
	for i := range a.Treatments {
		t := event.Treatment{Handling: a.Treatments[i].Handling, Rule: a.Treatments[i].Rule}
		for n, origin := range from {
			if a.Treatments[i].Of(origin) {
				t.Recipients = append(t.Recipients, uint32(n))
			}
		}
		if len(t.Recipients) > 0 {
			said = append(said, t)
		}
	}
	return list, said
}
