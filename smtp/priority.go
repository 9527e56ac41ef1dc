package smtp

import (
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
)

// prioritizeByHeader applies the priority rules, using the header in the first bytes of the content.
func (s *session) prioritizeByHeader(t *transaction, head []byte) error {
	if len(t.policy.Priorities) == 0 || !s.server.o.Store.MayWish() {
		return nil
	}
	facts := s.policyVariables(mail.Address{})
	facts.Header = func() (map[string]string, error) { return header.ValuesByName(t.withCompletedHeader(head)), nil }
	return s.prioritize(t, facts)
}

// prioritize sets the priority from the first matching rule. If none matches, the client's priority stays. A
// rule error defers the message.
func (s *session) prioritize(t *transaction, facts *policy.Input) error {
	for _, r := range t.policy.Priorities {
		matches, err := r.If.Eval(facts)
		if err != nil {
			s.server.o.Log.Error("failed to evaluate a priority rule", "rule", r.Name, "client", s.client.IP, "error", err)
			s.server.metrics.Refused(s.conn.Context(), "policy_error")
			return s.deferForError(err).SMTPError
		}
		if matches {
			t.envelope.Priority = r.Priority
			t.addRule(r.Name)
			return nil
		}
	}
	return nil
}
