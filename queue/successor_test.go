package queue_test

import (
	"errors"
	"testing"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// Per-recipient policy actions and holds survive a failover.
func TestRecipientActionsSurviveFailover(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, dead := w.awaitLeader(1)
		to := func(local string) mail.Recipient {
			return mail.Recipient{Address: mail.Address{Local: local, Domain: "b.example"}}
		}
		var id mail.MessageID
		for id == "" || id.Shard() != 1 {
			u, err := dead.queue.Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
			if err != nil {
				t.Fatal(err)
			}
			id, err = u.Commit(intake.Submission{
				Envelope: mail.Envelope{Recipients: []mail.Recipient{to("a"), to("b")}},
				PolicyActions: []event.PolicyAction{
					{Rule: "junk", Handling: mail.Handling{Vars: mail.Vars{{Name: "folder", Text: "junk"}}}},
					{Rule: "ask", Hold: true, Recipients: []uint32{1}},
				},
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		w.kill(dead.name)
		o, successor := w.awaitLeader(1, dead.name)
		m, ok := o.Message(id)
		if !ok || m.Handling(0).Vars.Get("folder") != "junk" || m.Recipients[1].Phase != state.Held {
			t.Fatalf("Message() after failover = %+v, want folder=junk for recipient 0 and recipient 1 held", m)
		}
		if _, err := o.Claim(t.Context(), id, []uint32{1}); !errors.Is(err, leader.ErrStale) {
			t.Errorf("Claim() of a held recipient = %v, want ErrStale", err)
		}
		if err := successor.queue.ApplyAction(t.Context(), queue.ActionRelease, id, "op", ""); err != nil {
			t.Fatal(err)
		}
		if _, err := o.Claim(t.Context(), id, []uint32{0, 1}); err != nil {
			t.Error(err)
		}
	})
}
