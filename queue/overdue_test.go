package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/state"
)

func TestOverdueMailIsFoundBehindPlannedWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const backlog = 20 * overduePageRows
		size := int64(backlog) // row n is due at second n, from 1
		var unplanned, checked int64
		index := dueIndex{
			read: func(after state.DueRow, limit int) (rows []state.DueRow) {
				for n := max(after.Due.Unix(), 0) + 1; n <= size && len(rows) < limit; n++ {
					rows = append(rows, state.DueRow{Due: time.Unix(n, 0)})
				}
				return rows
			},
			isPlanned: func(row state.DueRow) bool {
				checked++
				return row.Due.Unix() != unplanned
			},
		}
		var finder overdueFinder
		expect := func(stage string, maxChecked int64) {
			t.Helper()
			checked = 0
			row, found := finder.find(1, index)
			if found != (unplanned > 0) || (found && row.Due.Unix() != unplanned) || checked > maxChecked {
				t.Errorf("%s: find() = %v, %v after %d checks, want row %d after at most %d", stage, row, found, checked, unplanned, maxChecked)
			}
		}
		const cheap = overduePageRows + 10
		expect("the first call", backlog)
		expect("a repeated call", cheap)
		size += 5
		unplanned = size - 1
		expect("new mail", cheap)
		expect("the same mail again", cheap)
		unplanned = 7
		expect("old mail", 7)
		unplanned = backlog / 2
		time.Sleep(plannedTTL) // of virtual time
		expect("mail in the middle", backlog)
		expect("the middle again", cheap)
	})
}
