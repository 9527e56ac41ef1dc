package outcome

import (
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
		stages := map[event.ErrorKind]providers.Stage{event.ErrorSender: providers.AtMail, event.ErrorRecipient: providers.AtRcpt, event.ErrorContent: providers.AtData}
		stage, ok := stages[kind]
		if !ok {
			stage = providers.AtSession
		}
		return providers.Default().Classify(providers.Source{Stage: stage}, r)
	})
}
