package compile

import (
	"quorumta/config"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// ClientClassifier returns the classifier of clients for f, whose tables must be bound.
func ClientClassifier(f *config.File) *rules.Clients {
	rcpt, _ := Stage(f, f.Policy.RCPT) // invalid rules trust nobody
	return newClientClassifier(f, rcpt)
}

// IsUntrusted reports whether simulated mail comes from a network client that is not ours. clients may be nil.
func IsUntrusted(clients *rules.Clients, f *policy.Input) bool {
	return clients != nil && f.ClientIP.IsValid() && !clients.IsOwn(f) && !clients.IsOwnMail(f)
}
