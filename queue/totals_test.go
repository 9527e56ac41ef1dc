package queue_test

import (
	"testing"
	"time"

	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/totals"
)

// monthlyTotals returns this month's totals as a node sees them.
func (w *world) monthlyTotals(m *member) totals.Summary {
	w.t.Helper()
	summary, err := m.queue.MonthlyTotals(w.t.Context(), totals.Query{Month: totals.MonthOf(time.Now())})
	if err != nil {
		w.t.Fatal(err)
	}
	return summary
}

func TestRetiringShardArchivesItsTotals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, m := w.awaitLeader(3)
		if err := m.queue.ApplyAction(t.Context(), queue.ActionRemove, w.submit(m, 3), "op", "test"); err != nil {
			t.Fatal(err)
		}
		if err := m.node.SetShards(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		w.within(time.Minute, "the first shard has the totals, and the third has nothing left to copy", func() bool {
			var first totals.ShardSummary
			var left *event.TotalsCopied
			_ = m.queue.View(1, func(r state.Reader) { first = state.SumTotals(r, 1, totals.Query{Month: totals.MonthOf(time.Now())}) })
			_ = m.queue.View(3, func(r state.Reader) { left, _ = state.CopyTotals(r, 3, nil) })
			sums, _ := totals.Combine([]totals.ShardSummary{first})
			return sums.Days[0].Removed == 1 && left == nil
		})
		if got := w.monthlyTotals(m).Days[0]; got.Removed != 1 {
			t.Errorf("totals = %+v, want the message once", got)
		}
	})
}

func TestTotalsNameTheShardsThatDoNotAnswer(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3", "n4", "n5"}, 3, func(t *testing.T, w *world) {
		m, shard := w.nodeWithoutReplica()
		w.submit(m, shard)
		w.within(time.Minute, "all leaders answer", func() bool {
			got := w.monthlyTotals(m)
			return got.Days[0].Messages > 0 && len(got.Stale)+len(got.Unreachable) == 0
		})
		for _, name := range w.running() {
			if name != m.name {
				w.kill(name)
			}
		}
		w.within(time.Minute, "every shard is reported", func() bool {
			got := w.monthlyTotals(m)
			return len(got.Unreachable) > 0 && len(got.Stale)+len(got.Unreachable) == 3
		})
	})
}
