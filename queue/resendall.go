package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/cluster/group"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// maxConcurrentResends is the number of messages that ResendAll copies at a time.
const maxConcurrentResends = 16

// Reasons for which ResendAll skips a message.
const (
	skippedResent            = "already resent"
	skippedRedirected        = "already resent to another address; to send it again, resend it on its own, by its ID and without --failed or --dead-letters"
	skippedOptedOut          = "the recipient has unsubscribed or complained"
	skippedHeld              = "on hold"
	skippedBouncedByOperator = "bounced by an operator; resend it on its own, by its ID and without --failed or --dead-letters"
)

// BulkResend is an operator's request to resend the selected recipients of retained messages.
type BulkResend struct {
	Query      query.RetainedQuery
	By, Reason string
	DryRun     bool
	// Excludes, if set, leaves out messages that the query selects.
	Excludes func(mail.MessageID) bool
}

// OptOuts returns a test for the recipients that must not get a copy of the message with the given history. It is
// called concurrently.
type OptOuts func(history []state.Record) (func(mail.Recipient) bool, error)

// noOptOuts is the OptOuts that excludes nobody.
func noOptOuts([]state.Record) (func(mail.Recipient) bool, error) {
	return func(mail.Recipient) bool { return false }, nil
}

// ResendEffect is the result of a BulkResend for one message. Effect.Message is nil.
type ResendEffect struct {
	Effect
	// Original has only the recipients that are resent.
	Original query.Retained
	// Copy is the new message, if there is one.
	Copy mail.MessageID
	// OptedOut lists the selected recipients that ResendAll has excluded.
	OptedOut []mail.Address
}

// ResendAll resends the selected messages, and calls report for each, one call at a time. It skips recipients that
// have been resent before, so it can be repeated, even concurrently, and messages that have been resent to another
// address. A message or shard that fails does not stop the others; the error is one of Resend's.
// It also skips the recipients who have opted out, unless optOuts is nil.
func (q *Queue) ResendAll(ctx context.Context, r BulkResend, optOuts OptOuts, report func(ResendEffect)) error {
	if optOuts == nil {
		optOuts = noOptOuts
	}
	start := query.FirstID(q.clock.Now())
	var readErr error
	err := q.EachRetained(ctx, r.Query, func(page []query.Retained) error {
		page = slices.DeleteFunc(page, func(m query.Retained) bool {
			a := m.History.Accepted()
			if r.Excludes != nil && r.Excludes(a.ID) {
				return true
			}
			// A copy that fails at once must not be copied again by the same command.
			return r.Query.ID == "" && (a.Cause != "" || (a.Resent.OriginalID != "" && a.ID >= start))
		})
		for messages := range slices.Chunk(page, maxConcurrentResends) {
			effects := make([]ResendEffect, len(messages))
			errs := make([]error, len(messages))
			var copies goroutine.Group
			for i := range messages {
				copies.Go(func() { effects[i], errs[i] = q.resendSelected(ctx, r, optOuts, messages[i]) })
			}
			copies.Wait()
			var failure error
			for i, err := range errs {
				report(effects[i])
				switch {
				case errors.Is(err, ErrNotResent), errors.Is(err, leader.ErrDamaged):
					readErr = err
				case err != nil && !errors.Is(failure, group.ErrUnknownOutcome):
					failure = err
				}
			}
			if failure != nil {
				return failure
			}
		}
		return nil
	})
	return errors.Join(err, readErr)
}

// resendSelected resends one message of a BulkResend.
func (q *Queue) resendSelected(ctx context.Context, r BulkResend, optOuts OptOuts, m query.Retained) (ResendEffect, error) {
	q.decryptPrivateFields(nil, m.History.Records)
	original := query.ParseOriginal(m.History.Records)
	e := ResendEffect{Effect: Effect{ID: original.Accepted.ID}, Original: m}
	e.Original.Recipients = nil
	if m.Inseparable {
		e.SkipReason = SkippedInseparable
		return e, nil
	}
	optedOut, err := optOuts(m.History.Records)
	if err != nil {
		e.SkipReason = SkippedFailed
		return e, err
	}
	reason := skippedResent
	for _, n := range m.Recipients {
		to := &original.Recipients[n]
		if to.Resent {
			continue
		}
		switch {
		case m.Held:
			reason = skippedHeld
		case to.IsBouncedByOperator(): // it may have been in quarantine, or stopped on purpose
			reason = skippedBouncedByOperator
		case slices.ContainsFunc(original.WithAliases(n), optedOut):
			reason = skippedOptedOut
			e.OptedOut = append(e.OptedOut, to.Address)
		default:
			e.Original.Recipients = append(e.Original.Recipients, n)
		}
	}
	if len(e.Original.Recipients) == 0 {
		e.SkipReason = reason
		return e, nil
	}
	switch redirected, err := q.wasRedirected(ctx, original, m.History.Records); {
	case err != nil:
		e.SkipReason = SkippedFailed
		return e, err
	case redirected:
		e.SkipReason = skippedRedirected
		return e, nil
	}
	if r.DryRun {
		err = q.checkContent(ctx, original.Accepted)
	} else {
		plan := original.PlanRecipients(e.Original.Recipients)
		e.Copy, err = q.queueCopy(ctx, original.Accepted, plan, event.Resent{RejectIfResent: true, By: r.By, Reason: r.Reason})
	}
	switch {
	case errors.Is(err, errAlreadyResent):
		e.SkipReason = skippedResent
		return e, nil
	case errors.Is(err, group.ErrUnknownOutcome):
		e.OutcomeUnknown = true
	case err != nil:
		e.SkipReason = SkippedFailed
	}
	return e, err
}

// wasRedirected reports whether a message has been resent to an address that is not among its recipients. The history
// does not say which recipient that address replaces, so it may be any of them.
func (q *Queue) wasRedirected(ctx context.Context, original *query.ResendOriginal, history []state.Record) (bool, error) {
	for _, record := range history {
		e, ok := record.Event.(*event.Resent)
		if !ok || e.RejectIfResent { // a bulk resend adds no address
			continue
		}
		if len(e.Recipients) == 0 {
			return true, nil
		}
		_, records, err := q.Show(ctx, e.CopyID)
		if err != nil || len(records) == 0 {
			return false, fmt.Errorf("%w: %s was already resent as %s, whose recipients cannot be read; resend it on its own, by its ID", ErrNotResent, e.OriginalID, e.CopyID)
		}
		if !original.HasAll(query.ParseOriginal(records).Accepted.Envelope.Recipients) {
			return true, nil
		}
	}
	return false, nil
}
