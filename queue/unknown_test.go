package queue_test

import (
	"errors"
	"testing"
	"time"

	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
)

// An operation that was proposed as the quorum was lost may still take effect, unlike a later one.
func TestOperationWithUnknownOutcomeSaysSo(t *testing.T) {
	added := queue.RecipientEdit{Add: []mail.Address{{Local: "x", Domain: "b.example"}}}
	for name, operate := range map[string]func(*testing.T, *queue.Queue, mail.MessageID) error{
		"remove": func(t *testing.T, q *queue.Queue, id mail.MessageID) error {
			return q.ApplyAction(t.Context(), queue.ActionRemove, id, "op", "")
		},
		"remove all": func(t *testing.T, q *queue.Queue, _ mail.MessageID) error {
			_, err := q.ApplyActionToAll(t.Context(), queue.ActionRemove, query.Selection{}, "op", "")
			return err
		},
		"bounce": func(t *testing.T, q *queue.Queue, id mail.MessageID) error {
			return q.Bounce(t.Context(), id, &event.Bounced{By: "op"}, nil)
		},
		"edit": func(t *testing.T, q *queue.Queue, id mail.MessageID) error {
			return q.Edit(t.Context(), id, added, "op", "")
		},
		"resume": func(t *testing.T, q *queue.Queue, _ mail.MessageID) error { return q.Resume(t.Context(), "op") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorldOf(t, []string{"n1", "n2", "n3"}, 1, func(t *testing.T, w *world) {
				time.Sleep(5 * time.Second) // virtual time: let leadership settle
				_, m := w.awaitLeader(1)
				id := w.submit(m, 1)
				for _, name := range w.names {
					if name != m.name {
						w.net.Partition(m.name, name)
					}
				}
				if err := operate(t, m.queue, id); !errors.Is(err, group.ErrUnknownOutcome) {
					t.Errorf("as the quorum is lost: %v, want ErrUnknownOutcome", err)
				}
				if err := operate(t, m.queue, id); err == nil || errors.Is(err, group.ErrUnknownOutcome) {
					t.Errorf("without a quorum: %v, want a definite failure", err)
				}
				if as, err := m.queue.ImportID(t.Context(), id); err == nil {
					t.Errorf("ImportID() without a quorum = %q, want an error", as)
				}
			})
		})
	}
}

// Only a leader can say that a message does not exist.
func TestLookupWithoutQuorumDeniesNothing(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3"}, 1, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second) // virtual time: let leadership settle
		_, lone := w.awaitLeader(1)
		known := w.submit(lone, 1)
		if _, _, err := lone.queue.Show(t.Context(), known[:len(known)-6]+"000000"); !errors.Is(err, leader.ErrNotFound) {
			t.Errorf("Show() of a missing message with a quorum = %v, want ErrNotFound", err)
		}
		for _, name := range w.names {
			if name != lone.name {
				w.net.Partition(lone.name, name)
			}
		}
		time.Sleep(10 * time.Second) // virtual time: let the others elect a leader
		_, other := w.awaitLeader(1, lone.name)
		missed := w.submit(other, 1)
		if m, _, stale, err := lone.queue.Lookup(t.Context(), known); m == nil || !stale || err != nil {
			t.Errorf("Lookup() of a replicated message = %v, %t, %v, want it marked as stale", m, stale, err)
		}
		_, _, showErr := lone.queue.Show(t.Context(), missed)
		_, _, contentErr := lone.queue.ContentPrefix(t.Context(), missed, 100)
		_, resendErr := lone.queue.Resend(t.Context(), queue.ResendRequest{ID: known, DryRun: true})
		_, cursorErr := lone.queue.LatestApplicationCursors(t.Context(), "shop")
		editErr := lone.queue.Edit(t.Context(), missed, queue.RecipientEdit{Add: []mail.Address{{Local: "x", Domain: "b.example"}}}, "op", "")
		for name, err := range map[string]error{"Show": showErr, "ContentPrefix": contentErr, "Resend": resendErr, "Edit": editErr} {
			if !errors.Is(err, intake.ErrUnavailable) {
				t.Errorf("%s() = %v, want ErrUnavailable", name, err)
			}
		}
		if !errors.Is(cursorErr, query.ErrIncomplete) {
			t.Errorf("LatestApplicationCursors() = %v, want ErrIncomplete", cursorErr)
		}
		start := time.Now()
		lone.queue.AwaitSettledEntries(t.Context())
		if waited := time.Since(start); waited > 0 {
			t.Errorf("AwaitSettledEntries() took %v without a quorum, want no delay", waited)
		}
		if stale, err := lone.queue.StaleEntryShards(); len(stale) != 1 || err != nil {
			t.Errorf("StaleEntryShards() = %v, %v on the lone node, want the shard", stale, err)
		}
		if stale, err := other.queue.StaleEntryShards(); len(stale) != 0 || err != nil {
			t.Errorf("StaleEntryShards() = %v, %v with a quorum, want none", stale, err)
		}
	})
}

// A node that has just got its leaders must not report a lost quorum while it loads the shared entries.
func TestEntriesSettleAfterTheStart(t *testing.T) {
	inWorldOf(t, []string{"n1"}, 1, func(t *testing.T, w *world) {
		_, n := w.awaitLeader(1)
		n.queue.AwaitSettledEntries(t.Context())
		if stale, err := n.queue.StaleEntryShards(); len(stale) != 0 || err != nil {
			t.Errorf("StaleEntryShards() = %v, %v, want none", stale, err)
		}
	})
}
