package smtp

import (
	"context"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// applicationUsage is what a transaction has been counted for against the limits that depend on its application. A rule can
// name the application after MAIL, so these limits are counted once the name is known, and again if it changes.
type applicationUsage struct {
	// name is the assigned name under which the rest was counted, or "" for the default.
	name string
	// hasEntryMessage and hasMessage are set once the message has been counted against the entry and against the other
	// limits. size and recipients are the amounts so far.
	hasEntryMessage, hasMessage bool
	size                        int64
	recipients                  int
	// messageReceipt and sizeReceipt have the increments for the message and its size in rates, and receipt all others.
	messageReceipt, sizeReceipt, receipt rules.RateReceipt
}

// countsByApplication reports whether countApplication has anything to count or to refund for an assigned name, or "".
func (t *transaction) countsByApplication(name string) bool {
	return t.usage.name != "" || t.policy.Rates.DependsOn(name)
}

// countApplication brings the counts for the application in input up to the message, its size so far and the given number
// of recipients. It returns a rejection if a limit is exceeded.
func (s *session) countApplication(t *transaction, input *policy.Input, recipients int) error {
	ctx := s.tracedContext()
	name := ""
	if input.ApplicationAssigned {
		name = input.Application.Name
	}
	u := &t.usage
	if u.name != name {
		t.policy.Rates.Correct(ctx, slices.Concat(u.messageReceipt, u.sizeReceipt, u.receipt), 0)
		*u = applicationUsage{name: name}
	}
	if !u.hasEntryMessage {
		if err := s.countEntry(ctx, t, rules.Messages, 1, input); err != nil {
			return err
		}
		u.hasEntryMessage = true
	}
	if err := s.countMessageByApplication(ctx, t, input); err != nil {
		return err
	}
	if recipients > u.recipients {
		if err := s.countEntry(ctx, t, rules.Recipients, int64(recipients-u.recipients), input); err != nil {
			return err
		}
		u.recipients = recipients
	}
	return nil
}

// countEntry counts n units against the limit in the application's entry, if it has one.
func (s *session) countEntry(ctx context.Context, t *transaction, quantity rules.Quantity, n int64, input *policy.Input) error {
	d, receipt, err := t.policy.Rates.CountEntry(ctx, quantity, n, input)
	t.usage.receipt = append(t.usage.receipt, receipt...)
	return s.applyApplicationRate(ctx, t, d, nil, err)
}

// countMessageByApplication counts the message and its size against the rates that depend on the application.
func (s *session) countMessageByApplication(ctx context.Context, t *transaction, input *policy.Input) error {
	u := &t.usage
	rates := t.policy.Rates
	size := max(t.size, t.declaredSize)
	if !u.hasMessage {
		d, receipt, logEntries, err := rates.CountByApplication(ctx, rules.Messages, 1, input)
		if err := s.applyApplicationRate(ctx, t, d, logEntries, err); err != nil {
			return err
		}
		u.messageReceipt = receipt
		u.hasMessage = true
		u.size = -1 // a size of 0 is counted too, to check that the limit has not been reached
	}
	if size <= u.size {
		return nil
	}
	rates.Correct(ctx, u.sizeReceipt, 0)
	d, receipt, logEntries, err := rates.CountByApplication(ctx, rules.Bytes, size, input)
	u.sizeReceipt = receipt
	if err := s.applyApplicationRate(ctx, t, d, logEntries, err); err != nil {
		return err
	}
	u.size = size
	return nil
}

// applyApplicationRate is applyRateDecision for a limit that depends on the application.
func (s *session) applyApplicationRate(ctx context.Context, t *transaction, d policy.Decision, logEntries []rules.LogEntry, err error) error {
	if d.Verdict == "" && len(logEntries) == 0 && err == nil {
		return nil
	}
	err = s.applyRateDecision(ctx, d, t.usage.name, logEntries, err)
	if err != nil {
		s.state.rejectedApplication = t.usage.name
	}
	return err
}

// countCompleteMessage applies the limits that depend on the application to a message whose application is final.
func (s *session) countCompleteMessage(t *transaction) error {
	if !t.countsByApplication(t.application) {
		return nil
	}
	t.overLimit = policy.Decision{}
	if err := s.countApplication(t, s.policyVariables(mail.Address{}), len(t.effects)); err != nil {
		return err
	}
	if t.namedLate {
		if err := s.recountUnnamedRecipients(t); err != nil {
			return err
		}
	}
	if t.overLimit.Verdict == policy.Discard {
		return t.discardMessage(t.overLimit.Rule)
	}
	return nil
}

// recountUnnamedRecipients moves the counts for the recipients that were accepted before the application had its name.
func (s *session) recountUnnamedRecipients(t *transaction) error {
	ctx := s.tracedContext()
	rates := t.policy.Rates
	for _, r := range t.unnamed {
		rates.Correct(ctx, r.receipt.ByApplication(), 0)
	}
	for _, r := range t.unnamed {
		d, receipt, logEntries, err := rates.CountByApplication(ctx, rules.Recipients, 1, s.policyVariables(r.checked))
		t.usage.receipt = append(t.usage.receipt, receipt...)
		if err := s.applyApplicationRate(ctx, t, d, logEntries, err); err != nil || d.Verdict != "" {
			return err
		}
	}
	return nil
}
