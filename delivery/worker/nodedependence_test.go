package worker

import (
	"testing"

	"quorumta/delivery/internal/delegation"
	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/queue/event"
)

func TestRepliesOfTransportsWithoutHosts(t *testing.T) {
	for reply, want := range map[mail.Reply]bool{
		{Code: 554, Enhanced: "5.3.0", Text: "HTTP 403 Forbidden"}:               true,
		{Code: 451, Enhanced: "4.3.5", Text: "cannot run the command as nobody"}: true,
		{Code: 554, Enhanced: "5.3.0", Text: "HTTP 404 Not Found"}:               false,
		{Code: 451, Enhanced: "4.3.0", Text: "HTTP 429 Too Many Requests"}:       false,
	} {
		v := outcome.Verdict{What: outcome.Deferred, Kind: event.ErrorContent, Reply: reply}
		if reply.Permanent() {
			v.What = outcome.Failed
		}
		if got := isNodeFailure(&v, delegation.Transaction, delegation.Mailbox); got != want {
			t.Errorf("%s depends on the node: %t, want %t", reply, got, want)
		}
	}
}
