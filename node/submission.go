package node

import (
	"cmp"

	"quorumta/internal/config"
	"quorumta/internal/policy/submission"
	"quorumta/smtp"
)

// submissionOf is what a listener of a file completes; nil for one that relays.
func submissionOf(f *config.File, s *config.Submission) *smtp.Submission {
	if s == nil {
		return nil
	}
	return &smtp.Submission{From: s.From, Rules: submission.Rules{
		Domain: cmp.Or(s.Domain, f.Hostname), HideClient: s.HideClient, Remove: s.HeadersRemove,
	}}
}
