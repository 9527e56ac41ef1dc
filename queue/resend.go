package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/search"
	"quorumta/queue/state"
)

// ErrNotResent means that the message exists but Resend cannot use it.
var ErrNotResent = errors.New("the message cannot be resent")

// errAlreadyResent means that a concurrent command has resent the message.
var errAlreadyResent = errors.New("the message has already been resent")

// contentRetention returns how long a shard retains the content of completed messages. It is 0 while the disk
// is full, because new mail has priority.
func (q *Queue) contentRetention(shard uint16) time.Duration {
	if errors.Is(q.members.CheckAccepting(shard), cluster.ErrDiskFull) {
		return 0
	}
	return q.expiryAges().Content
}

// RetainedUntil returns when the retained content of a completed message expires, given its history. It returns
// the zero time if the content is not retained.
func (q *Queue) RetainedUntil(history []state.Record) time.Time {
	var completedAt time.Time
	var period time.Duration
	ownClient := false
	periods := q.retention()
	for _, r := range history {
		switch e := r.Event.(type) {
		case *event.Accepted:
			ownClient = e.OwnClient
			if e.RetainContent {
				period = periods.Content
			}
		case *event.Removed, *event.Abandoned:
			return time.Time{}
		case *event.Delivered, *event.Failed, *event.Expired, *event.Bounced, *event.Expanded, *event.Edited:
			completedAt = r.At
		}
		if link, _ := event.BounceLinkOf(r.Event); link.KeepFailed && ownClient {
			period = max(periods.Content, periods.Failed)
		}
	}
	if until := completedAt.Add(period); period > 0 && !completedAt.IsZero() && until.After(q.clock.Now()) {
		return until
	}
	return time.Time{}
}

// Resend queues a copy of a completed message whose content is retained, and returns the new ID. If to is
// empty, the copy goes to the original recipients. Resend returns ErrNotFound, ErrNotResent if the message is
// still queued or its content is gone, ErrDiskFull, or an error of ApplyAction.
func (q *Queue) Resend(ctx context.Context, id mail.MessageID, to []mail.Address, by, reason string) (mail.MessageID, error) {
	original, err := q.loadResendable(ctx, id)
	if err != nil {
		return "", err
	}
	return q.queueCopy(ctx, original.Accepted, original.PlanAddresses(to), event.Resent{By: by, Reason: reason})
}

// CheckResend returns the recipients that Resend would send to, or the error that it would return before it
// queues anything.
func (q *Queue) CheckResend(ctx context.Context, id mail.MessageID, to []mail.Address) ([]mail.Recipient, error) {
	original, err := q.loadResendable(ctx, id)
	if err != nil {
		return nil, err
	}
	return original.PlanAddresses(to).Envelope, q.checkContent(ctx, original.Accepted)
}

// loadResendable returns a completed message whose content is retained.
func (q *Queue) loadResendable(ctx context.Context, id mail.MessageID) (*query.ResendOriginal, error) {
	queued, history, err := q.Show(ctx, id)
	if err != nil {
		return nil, err
	}
	if search.NewView(nil, queued, true).Message != nil { // blind copies that are still queued do not count
		return nil, fmt.Errorf("%w: %s is still in the queue; retry it, edit its recipients, or resend only the failed ones", ErrNotResent, id)
	}
	if q.RetainedUntil(history).IsZero() {
		undelivered, err := q.Undelivered(ctx, id)
		if err != nil {
			return nil, err
		}
		if undelivered == nil {
			return nil, fmt.Errorf("%w: the content of %s was not retained; set keep.content to retain the content of future messages, or keep.failed for only those that fail", ErrNotResent, id)
		}
	}
	return query.ParseOriginal(history), nil
}

// queueCopy queues a copy of a message and returns its ID. The copy stays in the original's shard, so that one
// group both creates it and adds resent to the original's history. queueCopy completes resent.
func (q *Queue) queueCopy(ctx context.Context, original *event.Accepted, plan query.ResendPlan, resent event.Resent) (mail.MessageID, error) {
	a := q.deriveCopy(original, plan, event.ResendOrigin{By: resent.By, Reason: resent.Reason})
	err := q.eachPart(ctx, original, func(n uint32, part []byte) error {
		if a.Parts == 0 {
			a.Content = part
			return nil
		}
		return q.ImportPart(ctx, a.ID, &event.BodyPart{Submitter: a.Submitter, N: n, Content: part})
	})
	if errors.Is(err, ErrNotResent) && resent.RejectIfResent && q.wasResent(ctx, original.ID, plan.Covered) {
		return "", errAlreadyResent // which has ended the retention of its content
	}
	if err != nil {
		return "", err // the parts are swept like those of any unfinished upload
	}
	g := event.Group{ID: a.ID}
	if q.o.FormatVersion() >= formatversion.DeadLetters {
		resent.OriginalID = original.ID
		resent.CopyID = a.ID
		resent.Recipients = plan.Covered
		g.Events = append(g.Events, &resent)
	}
	g.Events = append(g.Events, a)
	g.Events = append(g.Events, plan.Expansions...)
	result, err := q.proposeImport(ctx, g)
	switch {
	case err != nil:
		return "", err
	case result == state.Stale && q.wasResent(ctx, original.ID, plan.Covered):
		return "", errAlreadyResent
	case !result.OK():
		return "", fmt.Errorf("%w: the queue did not accept the copy of %s (result %q); try again", ErrNotResent, original.ID, result)
	}
	return a.ID, nil
}

// wasResent reports whether a message's history shows that all of the given recipients have been resent.
func (q *Queue) wasResent(ctx context.Context, id mail.MessageID, recipients []uint32) bool {
	history, err := q.committedHistory(ctx, id)
	if err != nil || len(history) == 0 {
		return false
	}
	original := query.ParseOriginal(history)
	return !slices.ContainsFunc(recipients, func(n uint32) bool { return !original.Recipients[n].Resent })
}

// deriveCopy returns the Accepted event of a copy, without content.
func (q *Queue) deriveCopy(original *event.Accepted, plan query.ResendPlan, resent event.ResendOrigin) *event.Accepted {
	a := original.Derive(event.AsResend, event.Accepted{
		ID: q.newMessageID(original.ID.Shard()), Submitter: q.nextSubmitter(), Resent: resent, RetainContent: q.retainsContent(),
		Envelope: original.Envelope, Client: original.Client, HeaderID: original.HeaderID, Subject: original.Subject,
		Size: original.Size, Digest: original.Digest, Parts: original.Parts,
		Rules: original.Rules, Header: original.Header, PolicyActions: plan.PolicyActions,
	})
	a.Envelope.Recipients = plan.Envelope
	a.Envelope.DeliverBy = mail.DeliverBy{} // the original deadline does not apply to a copy
	if !a.Due.After(q.clock.Now()) {
		a.Due = time.Time{}
	}
	return a
}

// checkContent returns an error unless a message's content is available and intact.
func (q *Queue) checkContent(ctx context.Context, a *event.Accepted) error {
	return q.eachPart(ctx, a, func(uint32, []byte) error { return nil })
}

// eachPart calls f with each part of a message's content, and then verifies its digest.
func (q *Queue) eachPart(ctx context.Context, a *event.Accepted, f func(n uint32, part []byte) error) error {
	if _, err := q.contentKey(a); err != nil {
		return fmt.Errorf("%w: %v", ErrNotResent, err)
	}
	hash := q.digests.NewHash(a.Digest.Algorithm)
	for n := range max(a.Parts, 1) {
		part, err := q.readPart(ctx, a, n)
		if err != nil {
			return fmt.Errorf("%w: no reachable node has the content of %s; retained content is deleted early when it is dismissed or disks are full (%v)", ErrNotResent, a.ID, err)
		}
		hash.Write(part)
		if err := f(n, part); err != nil {
			return err
		}
	}
	if hash.Sum() != a.Digest {
		return fmt.Errorf("cannot resend %s: %w; try again on another node", a.ID, leader.ErrDamaged)
	}
	return nil
}
