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
	"quorumta/queue/leader"
	"quorumta/queue/resend"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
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

// OptOuts returns a test for the recipients that must not get a copy of the message with the given history. It is
// called concurrently.
type OptOuts func(history []state.Record) (func(mail.Recipient) bool, error)

// ResendRequest is an operator's request to resend one completed message.
type ResendRequest struct {
	ID mail.MessageID
	// To names the recipients. If it is empty, they are the message's own, as they were after all edits.
	To []mail.Address
	// WithoutCopies leaves the blind copies out of the message's own recipients.
	WithoutCopies bool
	// OptOuts may be nil.
	OptOuts    OptOuts
	By, Reason string
	DryRun     bool
}

// ResendResult is the result of a ResendRequest.
type ResendResult struct {
	// Copies are the new messages, of which a large list needs several. To lists the addresses in their envelopes.
	Copies []mail.MessageID
	To     []mail.Address
	// OptedOut and Withdrawn are the recipients that were left out; see resend.Selection.
	OptedOut, Withdrawn []mail.Address
	// Oldest is the message from which the resent one descends, possibly itself.
	Oldest mail.MessageID
}

// Resend queues a copy of a completed message whose content is retained, unless no recipient is left for it. It returns
// ErrNotFound, ErrNotResent if the message is still queued, its content is gone or a concurrent command has resent
// it, ErrDiskFull, or an error of ApplyAction. The result lists the copies that were queued before an error.
func (q *Queue) Resend(ctx context.Context, r ResendRequest) (ResendResult, error) {
	history, err := q.loadResendable(ctx, r.ID)
	if err != nil {
		return ResendResult{}, err
	}
	family, selection, err := q.loadFamily(ctx, history, r.OptOuts)
	if err != nil {
		return ResendResult{}, err
	}
	if len(r.To) == 0 {
		selection.AddAll(r.WithoutCopies)
	} else {
		selection.AddAddresses(r.To)
	}
	result := ResendResult{OptedOut: selection.OptedOut, Withdrawn: selection.Withdrawn, Oldest: family.Members[0].Accepted.ID}
	plans := selection.Plans()
	for _, plan := range plans {
		for _, to := range plan.Envelope {
			result.To = append(result.To, to.Address)
		}
	}
	if r.DryRun || len(plans) == 0 {
		return result, q.checkContent(ctx, family.Original.Accepted)
	}
	result.Copies, err = q.queueCopies(ctx, family.Original.Message, plans, r.By, r.Reason)
	if errors.Is(err, errAlreadyResent) {
		return result, fmt.Errorf("%w: another command has just resent %s; see quorumta queue show", ErrNotResent, r.ID)
	}
	if err == nil {
		q.settleFamily(ctx, selection, result.Copies[0], r.By)
	}
	return result, err
}

// loadResendable returns the history of a completed message whose content is retained.
func (q *Queue) loadResendable(ctx context.Context, id mail.MessageID) ([]state.Record, error) {
	queued, history, err := q.showCurrent(ctx, id)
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
			return nil, fmt.Errorf("%w: the content of %s was not retained; set keep.content to retain the content of future messages, "+
				"or keep.failed for only those that fail", ErrNotResent, id)
		}
	}
	return history, nil
}

// loadFamily returns the family of a message, and an empty selection that honors the opt-outs of all its members.
func (q *Queue) loadFamily(ctx context.Context, history []state.Record, optOuts OptOuts) (*resend.Family, *resend.Selection, error) {
	family, err := resend.Load(history, func(id mail.MessageID) ([]state.Record, error) {
		if q.checkShardExists(id) != nil { // the original of an imported message
			return nil, nil
		}
		return q.committedHistory(ctx, id)
	})
	if err != nil {
		return nil, nil, err
	}
	var tests []func(mail.Recipient) bool
	for i := 0; optOuts != nil && i < len(family.Members); i++ {
		test, err := optOuts(family.Members[i].History)
		if err != nil {
			return nil, nil, err
		}
		tests = append(tests, test)
	}
	return family, family.Select(func(r mail.Recipient) bool {
		return slices.ContainsFunc(tests, func(test func(mail.Recipient) bool) bool { return test(r) })
	}), nil
}

// queueCopies queues a copy of a message for each plan, and returns the IDs of those that were queued. A copy stays in
// the original's shard, so that one group both creates it and records the resend in the original's history. It is
// rejected if a concurrent command has been the first to resend one of its recipients.
func (q *Queue) queueCopies(ctx context.Context, original *summary.Message, plans []resend.Plan, by, reason string) (ids []mail.MessageID, err error) {
	var copies []*event.Accepted
	for _, plan := range plans {
		copies = append(copies, q.deriveCopy(original.Accepted, plan, event.ResendOrigin{By: by, Reason: reason}))
	}
	// All content is copied first, because the first resend may end the retention of the original.
	err = q.eachPart(ctx, original.Accepted, func(n uint32, part []byte) error {
		for _, a := range copies {
			if a.Parts == 0 {
				a.Content = part
			} else if err := q.ImportPart(ctx, a.ID, &event.BodyPart{Submitter: a.Submitter, N: n, Content: part}); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, ErrNotResent) {
		history, _ := q.committedHistory(ctx, original.Accepted.ID) // an error leaves it empty
		if current := summary.New(history); current != nil && len(current.Resends) > len(original.Resends) {
			return nil, errAlreadyResent // which has ended the retention of its content
		}
	}
	if err != nil {
		return nil, err // the parts are swept like those of any unfinished upload
	}
	for i, a := range copies {
		resent := &event.Resent{OriginalID: original.Accepted.ID, CopyID: a.ID, Recipients: plans[i].Covered, By: by, Reason: reason}
		resent.RejectIfResent = !slices.ContainsFunc(resent.Recipients, func(n uint32) bool { return original.Recipients[n].Resent })
		result, err := q.proposeImport(ctx, event.Group{ID: a.ID, Events: append([]event.Event{resent, a}, plans[i].Expansions...)})
		switch {
		case err != nil:
			return ids, err
		case result == state.Stale && resent.RejectIfResent:
			return ids, errAlreadyResent
		case !result.OK():
			return ids, fmt.Errorf("%w: the queue did not accept the copy of %s (result %q); try again", ErrNotResent, resent.OriginalID, result)
		}
		ids = append(ids, a.ID)
	}
	return ids, nil
}

// settleFamily dismisses the dead letters of related messages for the recipients that have now been resent. One that
// remains after an error causes no duplicate, because a bulk resend skips it.
func (q *Queue) settleFamily(ctx context.Context, selection *resend.Selection, resentAs mail.MessageID, by string) {
	for id, recipients := range selection.Settled() {
		if err := q.Dismiss(ctx, id, recipients, by, "resent as "+string(resentAs)); err != nil && !errors.Is(err, leader.ErrNotFound) {
			q.o.Log.Warn("failed to dismiss a dead letter whose recipients were resent", "id", id, "error", err)
		}
	}
}

// deriveCopy returns the Accepted event of a copy, without content.
func (q *Queue) deriveCopy(original *event.Accepted, plan resend.Plan, resent event.ResendOrigin) *event.Accepted {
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
