package smtp

import (
	"quorumta/mail"
	"quorumta/policy/rewrite"
	"quorumta/smtp/rules"
)

// rewriteSender applies the rewrite rules for in to the envelope sender.
func (s *session) rewriteSender(place rewrite.Place) error {
	to, err := s.rewriteAddress(s.tx.envelope.From, place, "")
	if err == nil {
		s.tx.envelope.From = to
	}
	return err
}

// rewriteRecipient applies the rewrite rules for place to r. assigned is the application that the recipient's own rules
// have named, or "".
func (s *session) rewriteRecipient(r *mail.Recipient, place rewrite.Place, assigned string) error {
	to, err := s.rewriteAddress(r.Address, place, assigned)
	if err == nil {
		*r = r.WithAddress(to)
	}
	return err
}

// recipientKey identifies a recipient together with its NOTIFY setting.
type recipientKey struct {
	address mail.Address
	notify  mail.Notify
}

// deduplicateRecipient reports whether rewriting has made r equal to an earlier recipient, and remembers r if
// not. As in Exim, the message is delivered there once, unless the NOTIFY settings differ.
func (t *transaction) deduplicateRecipient(r *mail.Recipient, original mail.Address) bool {
	if !t.policy.Rewrites.AppliesTo(rewrite.SMTP | rewrite.EnvelopeTo) {
		return false
	}
	key := recipientKey{r.Address, r.Notify}
	changed := r.Address != original
	before, known := t.seenRecipients[key]
	if known && (before || changed) {
		return true
	}
	if t.seenRecipients == nil {
		t.seenRecipients = map[recipientKey]bool{}
	}
	t.seenRecipients[key] = changed
	return false
}

// rewriteAddress applies the rewrite rules for in to a, and adds the rules that changed it to the transaction.
// A rule error defers the mail. assigned is as for rewriteRecipient.
func (s *session) rewriteAddress(a mail.Address, place rewrite.Place, assigned string) (mail.Address, error) {
	t := s.tx
	if !t.policy.Rewrites.AppliesTo(place) {
		return a, nil
	}
	input := s.policyVariables(mail.Address{})
	input.AssignApplication(assigned)
	steps, err := t.policy.Rewrites.Rewrite(input, a, place, t.envelope.UTF8)
	if err != nil {
		s.server.o.Log.Error("failed to rewrite an address", "client", s.client.IP, "from", t.originalSender.String(), "error", err)
		s.server.metrics.countRejection(s.conn.Context(), "policy_error")
		return a, s.deferForError(err).SMTPError
	}
	for _, step := range steps {
		if step.Address != a {
			t.addRule(step.Rule)
		}
		a = step.Address
	}
	return a, nil
}

// repeatRewrites rewrites the envelope again if the message was named after some of its recipients had been rewritten.
// It rejects the message if the application may not send to one of them, since that one can no longer be refused alone.
// sender is the envelope sender before the filters ran; one that they have set is kept.
func (s *session) repeatRewrites(t *transaction, sender mail.Address) error {
	if !t.namedLate {
		return nil
	}
	filtered := t.envelope.From
	t.envelope.From = t.recorded.checkedSender
	replacements := map[mail.Address][]mail.Address{}
	changed := false
	for _, r := range t.unnamed {
		to, err := s.rewriteAddress(r.checked, rewrite.EnvelopeTo, "")
		if err != nil {
			return err
		}
		if e := t.entry(); e.RestrictsRecipients() && !e.RecipientDomains.Contains(to) {
			return s.rejectByEntry(stageContent, e, recipientDomainReply(e, r.checked), formatRecipients(t.envelope.Recipients))
		}
		replacements[r.rewritten] = append(replacements[r.rewritten], to)
		changed = changed || to != r.rewritten
	}
	if changed {
		m := rules.Message{Recipients: t.envelope.Recipients, PolicyActions: t.actions.List}.WithReplacements(replacements)
		t.envelope.Recipients = m.Recipients
		t.actions.List = m.PolicyActions
	}
	if filtered != sender {
		t.envelope.From = filtered
		return nil
	}
	return s.rewriteSender(rewrite.EnvelopeFrom)
}
