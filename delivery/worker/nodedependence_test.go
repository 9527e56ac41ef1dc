package worker

import (
	"testing"

	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

func TestRepliesOfTransportsWithoutHosts(t *testing.T) {
	for reply, want := range map[mail.Reply]bool{
		{Code: 554, Enhanced: "5.3.0", Text: "HTTP 403 Forbidden"}:                 true,
		{Code: 451, Enhanced: "4.3.5", Text: "cannot run the command as nobody"}:   true,
		{Code: 451, Enhanced: "4.3.0", Text: "the command exited with status 127"}: true,
		{Code: 451, Enhanced: "4.3.0", Text: "mkdir /srv/mail: not a directory"}:   true,
		{Code: 452, Enhanced: "4.3.1", Text: "no space left on device"}:            true,
		{Code: 451, Text: "try again later"}:                                       true,
		{Code: 452, Enhanced: "4.2.2", Text: "the mailbox is full"}:                false,
		{Code: 554, Enhanced: "5.3.0", Text: "HTTP 404 Not Found"}:                 false,
		{Code: 451, Enhanced: "4.3.0", Text: "HTTP 429 Too Many Requests"}:         false,
	} {
		v := outcome.Verdict{Outcome: outcome.Deferred, Kind: event.ErrorContent, Reply: reply}
		v.Class = providers.Default().Classify(providers.Source{Relay: true, Stage: providers.AtData}, reply)
		if reply.Permanent() {
			v.Outcome = outcome.Failed
		}
		if got := isNodeFailure(&v, delegation.Transaction, delegation.Mailbox); got != want {
			t.Errorf("%s depends on the node: %t, want %t", reply, got, want)
		}
	}
}
