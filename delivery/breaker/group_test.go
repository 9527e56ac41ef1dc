package breaker

import (
	"fmt"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Many messages for one refused address say no more about the hop than one does, so their wait is bounded.
func TestOneRefusedAddressDoesNotWaitUntilExpiry(t *testing.T) {
	for addresses, wantWait := range map[int]bool{1: false, 2: true} {
		now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
		b := New(func() time.Time { return now }, func() {})
		attempt := func(message int) Result {
			e := Envelope{
				From: mail.Address{Local: "cron", Domain: "corp.example"},
				To:   mail.Address{Local: fmt.Sprint("user", message%addresses), Domain: "else.example"},
			}
			tx := Transaction{StartedAt: now, Results: []Result{{
				ID: mail.MessageID(fmt.Sprint(message)), Envelope: e, QueuedEnvelope: e,
				Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "no"}, Kind: event.ErrorRecipient, Rejected: true,
			}}}
			b.Judge(&tx, func(Envelope) mail.Reply { return mail.Reply{} })
			return tx.Results[0]
		}
		for message := range 6 {
			if !attempt(message).MustWait {
				t.Errorf("%d addresses: message %d bounced at once", addresses, message)
			}
		}
		now = now.Add(maxEvidenceWait)
		if r := attempt(0); r.MustWait != wantWait || IsAnnotated(r.Reply) != wantWait {
			t.Errorf("%d addresses, after %v: Wait = %v with the reply %q, want %v", addresses, maxEvidenceWait, r.MustWait, r.Reply.Text, wantWait)
		}
	}
}
