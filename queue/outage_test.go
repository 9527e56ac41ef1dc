package queue_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// A node is partitioned for longer than its clients wait, and the others deliver the message that it
// submitted. The client gets 451 and will resubmit, so the delivered recipients are recorded as in doubt.
func TestDeliveryAfter451IsRecordedAsInDoubt(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	inWorldWithWait(t, []string{"n1", "n2", "n3"}, 1, 2*time.Second, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let leadership settle
		o, leader := w.awaitLeader(1)
		deaf := w.nodes["n1"]
		if deaf == leader {
			deaf = w.nodes["n2"]
		}
		w.net.PartitionOneWay(leader.name, deaf.name) // the leader commits the message but cannot respond
		var id mail.MessageID
		reported := make(chan error, 1)
		go func() {
			_, err := w.submitNoting(deaf, &id)
			reported <- err
		}()
		w.within(time.Second, "it is taken", func() bool { return len(o.Due(state.DueRow{}, time.Now(), 1)) > 0 })
		for _, name := range w.names {
			if name != deaf.name {
				w.net.Partition(deaf.name, name)
			}
		}
		c, err := o.Claim(t.Context(), id, []uint32{0})
		if err == nil {
			err = o.CheckFence(c)
		}
		if err == nil {
			err = leader.queue.CommitOutcome(t.Context(), delivered(c))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := <-reported; !errors.Is(err, intake.ErrCommitUnknown) {
			t.Fatalf("err = %v, want ErrUnsettled", err)
		}
		time.Sleep(10 * time.Minute) // virtual time
		w.net.Heal()
		want := []event.Kind{event.KindAccepted, event.KindClaimed, event.KindDelivered, event.KindInDoubt}
		w.within(10*time.Second, "it is in doubt", func() bool { return slices.Equal(w.kinds(leader, id), want) })
		time.Sleep(time.Minute) // virtual time
		if kinds := w.kinds(leader, id); !slices.Equal(kinds, want) {
			t.Errorf("history %v, want %v", kinds, want)
		}
	})
}
