package node

import (
	"cmp"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail/submission"
	"quorumta/smtp"
)

// submissionSettings converts a listener's submission section. It returns nil if there is none.
func submissionSettings(f *config.File, s *value.Submission) *smtp.Submission {
	if s == nil {
		return nil
	}
	keepsAll := s.HeadersRemove != nil && len(s.HeadersRemove) == 0
	var remove []string
	if !keepsAll {
		remove = append(submission.BlindCopyFields(), s.HeadersRemove...)
	}
	var command submission.CommandSettings
	if c := s.Sendmail; c != nil {
		command = submission.CommandSettings{
			RemoveArguments: c.RemoveArguments, Trusted: c.TrustedUsers, FullName: c.FullName, OwnSender: c.OwnSender,
			RemoveSender: c.SenderHeader == "remove", AddSender: c.SenderHeader == "replace",
		}
	}
	return &smtp.Submission{From: s.From, HeadersFrom: s.HeadersFrom, UnqualifiedFor: s.UnqualifiedFor, KeepBlindCopies: keepsAll, Command: command, Rules: submission.Rules{
		Domain: cmp.Or(s.Domain, f.Hostname), HideClient: s.HideClient, Remove: remove,
	}}
}
