package smtp

import (
	"context"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// countIfNamed counts a message against the limits that depend on its application, unless a rule may yet name that. It
// comes before countMessage, so that an application which exceeds its own limit does not use up the shared ones. If
// repeated is set, an earlier replay of the same transaction has counted the message against the rates.
func (s *session) countIfNamed(repeated bool) error {
	t := s.tx
	rates := t.policy.Rates
	if !rates.DependsOn(t.application) || (t.application == "" && (rates.NamedByRcpt || rates.NamedByContent)) {
		return nil
	}
	t.usage = applicationUsage{name: t.application, hasMessage: repeated}
	return s.countApplication(t, s.policyVariables(mail.Address{}), 0)
}

// countMessage counts a message and its announced size against the other rate limits. It returns a rejection if one
// is exceeded.
func (s *session) countMessage() error {
	t := s.tx
	ctx := s.tracedContext()
	if t.policy.Rates == nil || len(t.policy.Rates.Rates) == 0 {
		return nil
	}
	d, size, logEntries, err := t.policy.Rates.CountMessage(ctx, t.declaredSize, s.policyVariables(mail.Address{}))
	t.rateReceipt = size
	return s.applyRateDecision(ctx, d, "", logEntries, err)
}

// countActualSize counts a received message against the byte rate limits if it is larger than announced.
func (s *session) countActualSize(t *transaction) error {
	if t.size <= t.declaredSize || !t.policy.Rates.HasLimit(rules.Bytes) {
		return nil
	}
	ctx := s.tracedContext()
	t.policy.Rates.Correct(ctx, t.rateReceipt, 0)
	d, size, logEntries, err := t.policy.Rates.Count(ctx, rules.Bytes, t.size, s.policyVariables(mail.Address{}))
	t.rateReceipt = size
	err = s.applyRateDecision(ctx, d, "", logEntries, err)
	if err == nil && d.Verdict == policy.Discard {
		return t.discardMessage(d.Rule)
	}
	return err
}

// applyRateDecision applies the result of a rate limit check to the transaction. It returns a rejection if the
// mail must not proceed. assigned is as for reportLimited.
func (s *session) applyRateDecision(ctx context.Context, d policy.Decision, assigned string, logEntries []rules.LogEntry, err error) error {
	t := s.tx
	s.logRuleEntries(ctx, "rates", logEntries)
	s.countLimitedLogin(ctx, &d)
	s.reportLimited(&d, assigned)
	switch {
	case err != nil:
		return s.stageFailure("rates", err)
	case d.Verdict == policy.Hold:
		t.actions.List = append(t.actions.List, event.PolicyAction{Rule: d.Rule, Hold: true})
	case d.Verdict == policy.Discard:
		t.overLimit = d
	case d.Verdict != "":
		s.state.rejectedBy = d.Rule
		if !t.recorded.contentComplete { // otherwise rejectMessage counts it
			s.server.metrics.countRejection(ctx, "rate")
		}
		s.server.o.Log.InfoContext(ctx, "refused", "stage", "rates", "client", s.client.IP, "login", s.client.Login,
			"from", t.envelope.From.String(), "rule", d.Rule, "reply", d.Reply.String())
		return &rejection{toSMTPError(d.Reply), "rate"}
	}
	return nil
}

// countLimitedLogin updates the metric for logins that exceed a rate limit, which may indicate a stolen
// password.
func (s *session) countLimitedLogin(ctx context.Context, d *policy.Decision) {
	if d.RateLimited && s.client.Login != "" {
		s.server.metrics.countLimitedLogin(ctx, d.Rule)
	}
}

// correctCounts replaces the size counted at MAIL with the actual size, or with zero if the message was not accepted.
// Neither such a message nor a resubmission uses up the quota of its application.
func (s *session) correctCounts(t *transaction) {
	if len(t.rateReceipt)+len(t.usage.receipt)+len(t.usage.sizeReceipt)+len(t.requestReceipt) == 0 {
		return
	}
	ctx := context.WithoutCancel(s.conn.Context())
	t.policy.Rates.CorrectSize(ctx, t.rateReceipt, t.accepted, t.size)
	t.policy.Rates.CorrectSize(ctx, t.usage.sizeReceipt, t.accepted, t.size)
	if !t.accepted || t.fingerprint.IsDuplicate() {
		t.policy.Rates.Correct(ctx, t.usage.receipt, 0)
	}
	if !t.recorded.contentComplete {
		t.policy.Rates.Correct(ctx, t.requestReceipt, 0)
	}
}
