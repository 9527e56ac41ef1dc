package queue_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/query"
)

// A client that polls the nodes in turn gets each record once, including from nodes without a replica, within
// one millisecond, in the middle of a long history, and while a node dies.
func TestNewsReturnsEachRecordOnce(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	inWorldOf(t, []string{"n1", "n2", "n3", "n4"}, 2, func(t *testing.T, w *world) {
		since, cursors, got := time.Now(), map[uint16]query.HistoryCursor{}, map[string]int{}
		queried := 0
		poll := func() (more bool) {
			names := w.running()
			queried++
			page, err := w.nodes[names[queried%len(names)]].queue.RecordsAfter(t.Context(), cursors, since, time.Time{})
			for _, n := range page.Updates {
				for i := n.First; i < n.End; i++ {
					got[fmt.Sprint(n.History.Records[0].ID, i)]++
				}
			}
			return err != nil || page.More || len(page.Unresponsive) > 0
		}
		var ids []mail.MessageID
		submit := func(n int) {
			for range n {
				w.within(time.Minute, "a message is taken", func() bool {
					id, err := w.trySubmit(w.nodes["n1"], 10)
					if err == nil {
						ids = append(ids, id)
					}
					return err == nil
				})
			}
		}
		submit(1100) // more than a page
		for round := range 24 {
			submit(round % 3)
			if round%2 == 0 {
				_ = w.nodes["n1"].queue.ApplyAction(t.Context(), []queue.Action{queue.ActionHold, queue.ActionRemove}[round%4/2], ids[round], "op", "test") // a leader may be missing
			}
			if round == 8 {
				w.kill("n2")
			}
			time.Sleep(time.Duration(round%4) * 300 * time.Millisecond)
			poll()
		}
		time.Sleep(10 * time.Second)
		for range 8 {
			for poll() {
			}
		}
		var listed []mail.MessageID
		records := 0
		stale, err := w.nodes["n4"].queue.EachHistory(t.Context(), query.Span{}, func(h *query.History) error {
			listed, records = append(listed, h.Records[0].ID), records+len(h.Records)
			for i := range h.Records {
				if n := got[fmt.Sprint(h.Records[0].ID, i)]; n != 1 {
					t.Errorf("RecordsAfter() returned record %d of %s %d times, want once", i, h.Records[0].ID, n)
				}
			}
			return nil
		})
		for _, name := range w.running() {
			newest, err := w.nodes[name].queue.NewestIDs(t.Context(), time.Now(), 100)
			if want := listed[max(0, len(listed)-100):]; err != nil || !slices.Equal(newest, want) {
				t.Errorf("NewestIDs() on %s = %v, %v; want %v", name, newest, err, want)
			}
		}
		slices.Sort(ids)
		missing := slices.DeleteFunc(ids, func(id mail.MessageID) bool { _, present := slices.BinarySearch(listed, id); return present })
		if err != nil || len(stale)+len(missing) > 0 || !slices.IsSorted(listed) || records != len(got) || records < len(listed)+6 {
			t.Errorf("RecordsAfter() returned %d records, Histories() %d in %d histories; missing %v, stale %v, error %v; want equal, complete and sorted results",
				len(got), records, len(listed), missing, stale, err)
		}
	})
}
