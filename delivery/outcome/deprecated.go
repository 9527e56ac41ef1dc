package outcome

import (
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Judge is JudgeWith using the built-in rules for an unknown provider.
//
// Deprecated: Use [JudgeWith].
func Judge(recipients []uint32, res transport.Result, err error, cause Cause) []Verdict {
	return JudgeWith(recipients, res, err, cause, func(kind event.ErrorKind, r mail.Reply) providers.Class {
		return providers.Default().Classify(providers.Source{Stage: site.StageOf(kind)}, r)
	})
}
