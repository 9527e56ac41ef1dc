package smtp

import (
	"context"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// applicationUsage is what a transaction has been counted for against the limits that depend on its application. A rule can
// name the application after MAIL, so these limits are counted once the name is known, and again if it changes.
type applicationUsage struct {
	// name is the assigned name under which the rest was counted, or "" for the default.
	name string
	// quotaDecision is the result of checking the entry's quota before the first recipient, or nil. It applies to all
	// recipients, so that a quota that frees up meanwhile does not split the message.
	quotaDecision *policy.Decision
	// hasMessage is set once the message has been counted against the rates, and size is the amount so far.
	hasMessage bool
	size       int64
	// messageReceipt and sizeReceipt have the increments for the message and its size in rates, and receipt all others.
	messageReceipt, sizeReceipt, receipt rules.RateReceipt
}

// countsByApplication reports whether countApplication has anything to count or to refund for an assigned name, or "".
func (t *transaction) countsByApplication(name string) bool {
	return t.usage.name != "" || t.policy.Rates.DependsOn(name)
}

// countApplication checks the quota of the application in input, and brings its rates up to the message and its size so
// far. It returns a rejection if a limit is exceeded. recipients is the number of the current recipient, or 0.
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
	d, err := u.checkQuota(ctx, t, s.state.app, input, recipients)
	if err := s.applyApplicationRate(ctx, t, d, nil, err); err != nil {
		return err
	}
	return s.countMessageByApplication(ctx, t, input)
}

// checkQuota returns a deferral if the quota of the application in input is used up, or can never take that many
// recipients. It counts nothing, because the message may never be queued. api is nil for an SMTP client.
func (u *applicationUsage) checkQuota(ctx context.Context, t *transaction, api *APIClient, input *policy.Input, recipients int) (policy.Decision, error) {
	rates := t.policy.Rates
	if api != nil {
		recipients = len(api.Recipients)
	}
	if d := rates.CheckQuotaSize(input, recipients); d.Verdict != "" {
		if api != nil { // it cannot split a request, and must not advise a retry
			d.Reply.Code = 452
			d.Reply.Enhanced = "4.5.3"
			d.Reply.Text = strings.Replace(d.Reply.Text, "try again later", "send the message to fewer recipients", 1)
		}
		return d, nil
	}
	if u.quotaDecision == nil && len(t.envelope.Recipients) == 0 {
		d, err := rates.CheckQuota(ctx, input, max(recipients, 1))
		if err != nil {
			return d, err
		}
		u.quotaDecision = &d
	}
	if u.quotaDecision == nil {
		return policy.Decision{}, nil
	}
	return *u.quotaDecision, nil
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

// countCompleteMessage applies the limits that depend on the application to a message whose application and
// recipients are final. Only then does it count against the quota, for all of its recipients or none.
func (s *session) countCompleteMessage(t *transaction) error {
	if !t.countsByApplication(t.application) {
		return nil
	}
	t.overLimit = policy.Decision{}
	input := s.policyVariables(mail.Address{})
	if err := s.countApplication(t, input, 0); err != nil {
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
	ctx := s.tracedContext()
	d, receipt, err := t.policy.Rates.CountQuota(ctx, input, t.countQueuedRecipients())
	t.usage.receipt = append(t.usage.receipt, receipt...)
	return s.applyApplicationRate(ctx, t, d, nil, err)
}

// countQueuedRecipients returns the number of distinct recipients that remain, but no more than the client has named,
// since the copies that rules add are not its mail.
func (t *transaction) countQueuedRecipients() int {
	distinct := map[mail.Address]bool{}
	for i := range t.envelope.Recipients {
		distinct[t.envelope.Recipients[i].Address] = true
	}
	return min(len(distinct), len(t.effects))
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
