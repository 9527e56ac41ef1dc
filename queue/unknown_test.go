package queue_test

import (
	"errors"
	"testing"
	"time"

	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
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
