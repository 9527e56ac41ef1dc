package smtp

import (
	"cmp"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// assignedName returns the first application name that the decision's rules assigned, or "".
func (d *Decision) assignedName() string {
	if d.ContentResult != nil {
		return d.ContentResult.Application
	}
	return rules.FirstApplication(d.Effects)
}

// assignedApplication returns the application that a rule has named, or the zero value.
func (t *transaction) assignedApplication() mail.Application {
	if t.application == "" {
		return mail.Application{}
	}
	return mail.NamedApplication(t.application)
}

// owner returns the application that the transaction's message belongs to.
func (s *session) owner(t *transaction) mail.Application {
	return (&event.Accepted{Client: s.client, Application: s.state.app.Event(), AssignedApplication: t.assignedApplication()}).Owner()
}

// isSuppressed reports whether the application that a rule has named has suppressed a recipient. The API has
// already applied the list of its own key, and repeats an accepted request unchanged.
func (s *session) isSuppressed(application string, to mail.Address) bool {
	api := s.state.app
	if application == "" || s.server.o.IsSuppressed == nil || (api != nil && (api.Name == application || api.Resubmitted)) {
		return false
	}
	return s.server.o.IsSuppressed(application, to)
}

// rejectSuppressed logs and returns the rejection of mail to suppressed recipients.
func (s *session) rejectSuppressed(stage, application, to string) *rejection {
	s.state.rejectedApplication = application
	return s.rejectByRule(stage, &policy.Decision{Rule: event.SuppressionRule, Verdict: policy.Reject, Reply: mail.Reply{
		Code: 550, Enhanced: "5.7.1", Text: "The recipient is on the suppression list of application " + application,
	}}, to)
}

// checkSuppressed rejects a recipient that the rcpt stage has accepted with decision d, if the message's
// application has suppressed it.
func (s *session) checkSuppressed(d *Decision, to mail.Address) error {
	application := cmp.Or(s.tx.application, d.assignedName())
	if !s.isSuppressed(application, to) {
		return nil
	}
	rejected := s.rejectSuppressed(stageRcpt, application, to.String())
	s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
	return rejected.SMTPError
}

// assignApplication names the message's application, unless an earlier rule has.
func (t *transaction) assignApplication(d *Decision) {
	if t.application == "" {
		t.application = d.assignedName()
		t.namedLate = t.application != "" && len(t.envelope.Recipients) > 0
	}
}

// unnamedRecipient is a recipient that was accepted before a rule named the application.
type unnamedRecipient struct {
	// checked is the address that the rules saw, and rewritten the one in the envelope.
	checked, rewritten mail.Address
	receipt            rules.RateReceipt
}

// noteUnnamed remembers a recipient that decision d has accepted, if a later name can change its rewrites, its counts or
// whether it is allowed.
func (t *transaction) noteUnnamed(d *Decision, checked, rewritten mail.Address) {
	if t.application != "" || d.assignedName() != "" || d.Verdict == policy.Discard {
		return
	}
	if t.policy.Rewrites.AppliesTo(rewrite.EnvelopeTo) || t.policy.Rates.DependsOn("") || len(t.policy.Applications.Entries()) > 0 {
		t.unnamed = append(t.unnamed, unnamedRecipient{checked, rewritten, d.RateReceipt})
	}
}

// dropSuppressed removes the suppressed recipients of a message that was named after some of them were
// accepted, when they can no longer be rejected one by one. It rejects the message if none would remain. It also
// records the recipients that the API has left out.
func (s *session) dropSuppressed(t *transaction) error {
	if api := s.state.app; api != nil {
		for _, to := range api.Suppressed {
			t.discards.recipients = append(t.discards.recipients, discardedRecipient{to, to, discardCause{stageRcpt, event.SuppressionRule}})
		}
	}
	if !t.namedLate {
		return nil
	}
	var suppressed []mail.Address
	for _, r := range t.envelope.Recipients {
		if s.isSuppressed(t.application, r.Address) {
			suppressed = append(suppressed, r.Address)
		}
	}
	if len(suppressed) == 0 {
		return nil
	}
	if len(suppressed) == len(t.envelope.Recipients) {
		return s.rejectSuppressed(stageContent, t.application, formatRecipients(t.envelope.Recipients))
	}
	for _, to := range suppressed {
		s.logDiscardedRecipient(to, event.SuppressionRule)
		t.discards.drop(to, event.SuppressionRule)
	}
	m := rules.Message{Recipients: t.envelope.Recipients, PolicyActions: t.actions.List}.WithRecipientChanges(suppressed, nil)
	t.envelope.Recipients = m.Recipients
	t.actions.List = m.PolicyActions
	return nil
}
