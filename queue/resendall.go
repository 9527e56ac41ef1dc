package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/cluster/group"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/summary"
)

// maxConcurrentResends is the number of messages that ResendAll copies at a time.
const maxConcurrentResends = 16

// Reasons for which ResendAll skips a message.
const (
	skippedResent            = "already resent"
	skippedRedirected        = "already resent to another address; to send it again, resend it on its own, by its ID and without --failed or --dead-letters"
	skippedOptedOut          = "the recipient has unsubscribed or complained"
	skippedDismissed         = "dismissed by an operator; resend it on its own, by its ID and without --failed or --dead-letters"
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

// ResendEffect is the result of a BulkResend for one message. Effect.Message is nil.
type ResendEffect struct {
	Effect
	// Original has only the recipients that are resent.
	Original query.Retained
	// Copies are the new messages, of which a large list needs several.
	Copies []mail.MessageID
	// OptedOut lists the selected recipients that ResendAll has excluded. InDoubt lists the resent ones that have
	// failed, but that an earlier attempt may have reached.
	OptedOut, InDoubt []mail.Address
}

// ResendAll resends the selected messages, and calls report for each, one call at a time. It skips recipients that
// have been resent before, so it can be repeated, even concurrently. A message or shard that fails does not stop the
// others; the error is one of Resend's.
// It also skips the recipients who have opted out, unless optOuts is nil.
func (q *Queue) ResendAll(ctx context.Context, r BulkResend, optOuts OptOuts, report func(ResendEffect)) error {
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
				case errors.Is(err, ErrNotResent), errors.Is(err, ErrRefused), errors.Is(err, leader.ErrDamaged):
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
	e := ResendEffect{ID: m.History.Accepted().ID, Original: m}
	e.Original.Recipients = nil
	if m.Inseparable {
		e.SkipReason = SkippedInseparable
		return e, nil
	}
	family, selection, err := q.loadFamily(ctx, m.History.Records, optOuts)
	if err != nil {
		e.SkipReason = SkippedFailed
		return e, err
	}
	original := family.Original.Message
	redirected := family.IsRedirected()
	reason := skippedResent
	for _, n := range m.Recipients {
		switch to := &original.Recipients[n]; {
		case family.IsSuperseded(n):
		case m.Held:
			reason = skippedHeld
		case to.State == summary.Bounced && !to.AfterDelivery: // it may have been in quarantine, or stopped on purpose
			reason = skippedBouncedByOperator
		case to.Dismissed:
			reason = skippedDismissed
		case redirected && to.State.HasFailed():
			reason = skippedRedirected
		default:
			selection.Add(n)
		}
	}
	e.OptedOut = selection.OptedOut
	e.Original.Recipients = selection.Recipients
	switch {
	case len(selection.Recipients) == 0 && len(e.OptedOut) > 0:
		e.SkipReason = skippedOptedOut
	case len(selection.Recipients) == 0:
		e.SkipReason = reason
	case r.DryRun:
		err = q.checkContent(ctx, original.Accepted)
	default:
		e.Copies, err = q.queueCopies(ctx, original, selection.Plans(), r.By, r.Reason)
	}
	switch {
	case errors.Is(err, errAlreadyResent) && len(e.Copies) == 0:
		e.SkipReason = skippedResent
		return e, nil
	case errors.Is(err, errAlreadyResent):
		e.SkipReason = SkippedFailed
		err = fmt.Errorf("%w: another command is resending %s at the same time; repeat the command to reach the rest", ErrNotResent, e.ID)
	case errors.Is(err, group.ErrUnknownOutcome):
		e.OutcomeUnknown = true
	case err != nil:
		e.SkipReason = SkippedFailed
	default:
		for _, n := range selection.Recipients {
			if to := &original.Recipients[n]; to.MayBeDelivered() {
				e.InDoubt = append(e.InDoubt, to.Address)
			}
		}
	}
	return e, err
}
