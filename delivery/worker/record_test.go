package worker

import (
	"context"
	"testing"

	"quorumta/delivery/outcome"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func TestThrottlingDoesNotCountForSenderFailureRate(t *testing.T) {
	const throttled, unknown = "454 Throttling failure: Maximum sending rate exceeded", "550 5.1.1 User unknown"
	known := providers.Default()
	for _, c := range []struct{ before, now, want string }{
		{"", unknown, "failed"},
		{"", "550 5.7.1 This looks like spam", "failed"},
		{"", throttled, ""},
		{"", "450 4.2.1 Peak SMTP relay limit exceeded for customer", ""},
		{"", "450 4.7.1 Too many messages from this sender, slow down", ""},
		{"", "451 4.7.1 Try again later", ""},
		{"", "451 4.3.0 Temporary lookup failure", ""},
		{"", "530 5.7.0 Authentication required", ""},
		{throttled, unknown, "failed"},
		{throttled, "250 ok", "delivered"},
		{"452 4.2.2 Mailbox full", "250 ok", ""},
	} {
		var before state.Recipient
		if reply, ok := providers.ParseReply(c.before); ok {
			before.Error, before.Reply = event.ErrorRecipient, reply
		}
		v := outcome.Verdict{Outcome: outcome.Delivered}
		if v.Reply, _ = providers.ParseReply(c.now); !v.Reply.Positive() {
			v.Outcome, v.Kind = outcome.Deferred, event.ErrorRecipient
			v.Class = known.Classify(providers.Source{Relay: true, Stage: providers.AtRcpt}, v.Reply)
		}
		a := &Attempt{pool: &Pool{}, Message: &state.Message{Recipients: []state.Recipient{before}}}
		got := ""
		a.reportResults(func(_ context.Context, _ *policy.Input, failed bool) {
			got += map[bool]string{true: "failed", false: "delivered"}[failed]
		}, known, []outcome.Verdict{v})
		if got != c.want {
			t.Errorf("%q after %q counts as %q, want %q", c.now, c.before, got, c.want)
		}
	}
}
