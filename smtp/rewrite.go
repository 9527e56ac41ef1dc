package smtp

import (
	"quorumta/mail"
	"quorumta/policy/rewrite"
)

// rewriteSender applies the rewrite rules for in to the envelope sender.
func (s *session) rewriteSender(place rewrite.Place) error {
	to, err := s.rewriteAddress(s.tx.envelope.From, place)
	if err == nil {
		s.tx.envelope.From = to
	}
	return err
}

// rewriteRecipient applies the rewrite rules for in to r.
func (s *session) rewriteRecipient(r *mail.Recipient, place rewrite.Place) error {
	to, err := s.rewriteAddress(r.Address, place)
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

// isDuplicateRecipient reports whether rewriting has made r equal to an earlier recipient, and remembers r if
// not. As in Exim, the message is delivered there once, unless the NOTIFY settings differ.
func (t *transaction) isDuplicateRecipient(r *mail.Recipient, original mail.Address) bool {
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
// A rule error defers the mail.
func (s *session) rewriteAddress(a mail.Address, place rewrite.Place) (mail.Address, error) {
	t := s.tx
	if !t.policy.Rewrites.AppliesTo(place) {
		return a, nil
	}
	steps, err := t.policy.Rewrites.Rewrite(s.policyVariables(mail.Address{}), a, place, t.envelope.UTF8)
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
