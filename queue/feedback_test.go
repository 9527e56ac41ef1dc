package queue_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/mail/feedback"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// A partitioned node that has not seen a message must not treat a bounce for it as forged.
func TestLaggingReplicaDoesNotDropBounce(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3"}, 1, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let leadership settle
		o, leader := w.awaitLeader(1)
		behind := w.nodes[w.names[(slices.Index(w.names, leader.name)+1)%3]]
		for _, name := range w.names {
			if name != behind.name {
				w.net.PartitionOneWay(name, behind.name)
				w.net.PartitionOneWay(behind.name, name)
			}
		}
		id := w.submit(leader, 1)
		c, err := o.Claim(t.Context(), id, []uint32{0})
		if err == nil {
			err = leader.queue.CommitOutcome(t.Context(), delivered(c))
		}
		if err != nil {
			t.Fatal(err)
		}
		bounce := &feedback.Report{IDs: []mail.MessageID{id}, Recipients: []feedback.Recipient{{Address: mail.Address{Local: "to", Domain: "b.example"}}}}
		if _, _, err := behind.queue.RecordFeedback(t.Context(), bounce, ""); !errors.Is(err, intake.ErrUnavailable) {
			t.Errorf("RecordFeedback() while partitioned = %v, want ErrUnavailable", err)
		}
		w.net.Heal()
		w.within(time.Minute, "the bounce is on record", func() bool {
			about, _, err := behind.queue.RecordFeedback(t.Context(), bounce, "")
			return err == nil && about == id
		})
		if k := w.kinds(leader, id); len(k) != 4 || k[3] != event.KindBounceReceived {
			t.Errorf("history = %v, want 4 events ending in BounceReceived", k)
		}
	})
}
