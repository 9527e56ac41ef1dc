package smtp

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/mail/feedback"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// policyActions returns the actions that connect rules apply to all mail of the connection.
func (c *connState) policyActions() []event.PolicyAction {
	var list []event.PolicyAction
	for _, effects := range c.effects {
		list = append(list, event.PolicyAction{Rule: effects.Rule, Handling: effects.Handling})
	}
	if c.connectDecision.Verdict == policy.Hold {
		list = append(list, event.PolicyAction{Rule: c.connectDecision.Rule, Hold: true})
	}
	return list
}

// addRecipient appends a recipient to the envelope and records the effects of its rules.
func (t *transaction) addRecipient(to mail.Recipient, v *connState, d *Decision) {
	t.actions.Add(uint32(len(t.envelope.Recipients)), &rules.Outcome{Decision: d.Decision, Effects: d.Effects})
	t.envelope.Recipients = append(t.envelope.Recipients, to)
	effects := slices.Concat(v.effects, d.Effects)
	t.effects = append(t.effects, effects)
	for i := range effects {
		t.archives = append(t.archives, effects[i].Archives...)
		if len(effects[i].Archives)+len(effects[i].Copies) > 0 {
			t.addCopyRule(effects[i].Rule)
		}
	}
	t.redirected = t.redirected || slices.ContainsFunc(effects, func(x rules.EvaluatedEffects) bool { return len(x.To)+len(x.Copies) > 0 })
}

// addCopyRule notes that a rule has added a blind copy or a journal report, so that its name is hidden like them.
func (t *transaction) addCopyRule(name string) {
	if marker := event.CopyRuleMarker(name); !slices.Contains(t.copyRules, marker) {
		t.copyRules = append(t.copyRules, marker)
	}
}

// applyRedirects applies the redirects and copies that rules requested to the envelope.
func (t *transaction) applyRedirects() {
	if t.redirected {
		m := rules.Message{Recipients: t.envelope.Recipients, PolicyActions: t.actions.List}.WithRedirects(t.effects)
		t.envelope.Recipients = m.Recipients
		t.actions.List = m.PolicyActions
		t.redirected = false
	}
}

// logDiscardedRecipient logs that a recipient was silently discarded.
func (s *session) logDiscardedRecipient(to mail.Address, rule string) {
	s.server.o.Log.InfoContext(s.conn.Context(), "discarded", "client", s.client.IP, "helo", s.client.Helo,
		"from", s.tx.envelope.From.String(), "to", to.String(), "rule", rule)
}

// errDiscarded means that the message is acknowledged but not stored.
var errDiscarded = errors.New("the message was discarded by a policy rule")

// discardContent reads and drops a message that has no recipients left. It returns errDiscarded unless that
// fails.
func (s *session) discardContent(t *transaction, r io.Reader, head, buf []byte) error {
	var first bytes.Buffer // a discarded bounce is still recorded as feedback
	if mayBeFeedback(t) {
		if _, err := first.ReadFrom(io.MultiReader(bytes.NewReader(head), io.LimitReader(r, feedback.MaxParsedBytes))); err != nil {
			return wrapReadError(err)
		}
	}
	n, err := io.CopyBuffer(io.Discard, struct{ io.Reader }{r}, buf)
	if err != nil {
		return wrapReadError(err)
	}
	t.size = int64(max(len(head), first.Len())) + n
	if err := s.recordFeedback(t, func() (io.Reader, error) { return &first, nil }); err != nil {
		return err
	}
	return errDiscarded
}

// acknowledgeDiscarded logs and reports a discarded message, and returns a 250 reply without a queue ID.
func (s *session) acknowledgeDiscarded(t *transaction) error {
	t.accepted = true
	s.reportDiscards(t, t.header.MessageID, "")
	s.server.o.Log.InfoContext(t.trace.ctx, "discarded", "client", s.client.IP, "helo", s.client.Helo,
		"from", t.envelope.From.String(), "to", formatRecipients(t.envelope.Recipients), "size", t.size,
		"rule", strings.Join(event.RuleNames(t.rules), ","))
	return &gosmtp.SMTPError{Code: 250, EnhancedCode: gosmtp.EnhancedCode{2, 0, 0}, Message: "Ok"}
}
