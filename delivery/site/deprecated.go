package site

import (
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Match returns the provider profile row that matches a reply to RCPT, or the zero Row.
//
// Deprecated: Use [Site.Classify].
func (s *Site) Match(reply mail.Reply) providers.Row {
	c := s.Classify(event.ErrorRecipient, reply)
	if c.Rule == nil {
		return providers.Row{}
	}
	row := *c.Rule
	row.Do = c.Do
	return row
}
