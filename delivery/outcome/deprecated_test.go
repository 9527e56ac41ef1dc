package outcome

import (
	"testing"

	"quorumta/delivery/transport"
	"quorumta/mail"
)

func TestJudgeReturnsExcessRecipients(t *testing.T) {
	ok := mail.Reply{Code: 250}
	for reply, want := range map[mail.Reply]Result{
		{Code: 452, Enhanced: "4.5.3", Text: "no more"}:      Returned,
		{Code: 552, Enhanced: "5.5.3", Text: "no more"}:      Returned,
		{Code: 452, Text: "no more"}:                         Returned,
		{Code: 552, Text: "no more"}:                         Returned,
		{Code: 452, Text: "mailbox full"}:                    Deferred,
		{Code: 552, Text: "mailbox full"}:                    Deferred,
		{Code: 552, Enhanced: "5.2.2", Text: "mailbox full"}: Failed,
		{Code: 550, Enhanced: "5.1.1", Text: "no such user"}: Failed,
	} {
		res := transport.Result{Mail: ok, Rcpts: []mail.Reply{ok, reply}, Data: mail.Reply{Code: 354}, Dot: true, Final: ok}
		if got := Judge([]uint32{0, 1}, res, nil, Cause{}); got[0].What != Delivered || got[1].What != want {
			t.Errorf("Judge() with the reply %v = %v and %v, want %v and %v", reply, got[0].What, got[1].What, Delivered, want)
		}
	}
}
