package queue_test

import (
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A change invalidates the summary of its own period only, and the backlog that is built from summaries stays exact.
func TestChangeInvalidatesOnlyItsPeriod(t *testing.T) {
	(&world{names: []string{"n1"}, shards: 1}).run(t, func(t *testing.T, w *world) {
		shardLeader, m := w.awaitLeader(1)
		var ids []mail.MessageID
		for range 3 {
			ids = append(ids, w.submit(m, 1))
			time.Sleep(5 * time.Minute) // virtual time: the next period
		}
		var last state.Version
		check := func(step string, recipients, held int, changed ...mail.MessageID) {
			t.Helper()
			domains, _, _, err := m.queue.Backlog(t.Context())
			if err != nil || len(domains) != 1 || domains[0].Recipients != recipients || domains[0].Held != held {
				t.Errorf("%s: Backlog() = %+v, %v, want %d recipients and %d held", step, domains, err, recipients, held)
			}
			_ = m.queue.View(1, func(r state.Reader) {
				for i, id := range ids {
					if valid := last.Covers(r, state.PeriodOf(id)); valid == slices.Contains(changed, id) {
						t.Errorf("%s: Covers(period of message %d) = %v", step, i, valid)
					}
				}
				last = state.VersionOf(r)
			})
		}
		apply := func(action queue.Action, id mail.MessageID) {
			if err := m.queue.ApplyAction(t.Context(), action, id, "op", ""); err != nil {
				t.Fatal(err)
			}
		}
		check("first scan", 3, 0, ids...)
		w.submit(m, 1)
		check("new mail", 4, 0)
		apply(queue.ActionHold, ids[1])
		check("hold", 4, 1, ids[1])
		apply(queue.ActionRemove, ids[0])
		check("removal", 3, 1, ids[0])
		suspension := event.Group{Events: []event.Event{&event.Suspended{By: "restore"}}}
		if v := shardLeader.Propose(t.Context(), []event.Group{suspension})[0]; !v.Result.OK() {
			t.Fatalf("Propose(Suspended) = %+v, want OK", v)
		}
		check("suspension", 3, 3, ids...)
		if err := m.queue.Resume(t.Context(), "op"); err != nil {
			t.Fatal(err)
		}
		check("resumption", 3, 1, ids...)
	})
}
