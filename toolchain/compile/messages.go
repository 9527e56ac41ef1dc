package compile

import (
	"time"

	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// MessageFilter returns a compiler for conditions on queued messages, such as those of "queue list --if".
func MessageFilter(env func() *policy.Env, now func() time.Time) func(expr string) (query.Condition, error) {
	return func(expr string) (query.Condition, error) {
		c, err := env().MessageCondition(expr)
		if err != nil {
			return nil, err
		}
		return func(m *state.Message, whole query.RecipientCounts) (bool, error) {
			f := messageVariables(m, now())
			f.AllRecipients = whole.Addresses
			f.AllDomains = whole.Domains
			return c.Eval(f)
		}, nil
	}
}

// messageVariables returns the policy variables of a queued message.
func messageVariables(m *state.Message, now time.Time) *policy.MessageInput {
	f := &policy.MessageInput{
		Sender: m.Accepted.Envelope.From, Size: m.Accepted.Size, Age: now.Sub(m.At),
		Subject: header.DecodeWords(m.Accepted.Subject), State: query.State(m, now),
	}
	for _, r := range m.Recipients {
		if r.Phase.IsQueued() {
			f.Recipients = append(f.Recipients, r.Address)
			f.Attempts = max(f.Attempts, r.Tries)
		}
	}
	return f
}
