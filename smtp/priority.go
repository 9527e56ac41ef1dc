package smtp

import (
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
)

// prioritizeByHeader applies the priority rules, using the header in the first bytes of the content.
func (s *session) prioritizeByHeader(t *transaction, head []byte) error {
	if len(t.policy.Priorities) == 0 {
		return nil
	}
	input := s.policyVariables(mail.Address{})
	input.Header = func() (map[string]string, error) { return header.ValuesByName(t.header.applyEdits(head)), nil }
	return s.prioritize(t, input)
}

// prioritize sets the priority from the first matching rule. If none matches, the client's priority stays. A
// rule error defers the message.
func (s *session) prioritize(t *transaction, input *policy.Input) error {
	for _, r := range t.policy.Priorities {
		matches, err := r.If.Eval(input)
		if err != nil {
			s.server.o.Log.Error("failed to evaluate a priority rule", "rule", r.Name, "client", s.client.IP, "error", err)
			s.server.metrics.countRejection(s.conn.Context(), "policy_error")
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
