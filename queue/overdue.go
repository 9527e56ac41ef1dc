package queue

import (
	"sync"
	"time"

	"quorumta/queue/state"
)

const (
	// overduePageRows is the number of rows of the due index that are read at once, after the first.
	overduePageRows = 1000
	// A long run of planned waits is checked again after plannedTTL, or after plannedTTLFactor times the duration of
	// the check if that is longer.
	plannedTTL       = time.Minute
	plannedTTLFactor = 50
)

// dueIndex gives access to the due messages of a shard, oldest first.
type dueIndex struct {
	read      func(after state.DueRow, limit int) []state.DueRow
	isPlanned func(state.DueRow) bool
}

// overdueFinder finds the oldest due message whose wait is not planned. Checking a large suspended backlog for every
// metrics scrape would be too expensive, so it checks the first page, and then continues where the previous call
// stopped. A wait in between that ceases to be planned is found by the next full check. It is safe for concurrent use.
type overdueFinder struct {
	mu     sync.Mutex // guards shards
	shards map[uint16]plannedWaitRange
}

// plannedWaitRange records that all rows of a due index up to last were planned waits.
type plannedWaitRange struct {
	lastRow state.DueRow
	expires time.Time
}

// find returns the row of the oldest message whose wait is not planned. If it has to skip more than a page of planned
// waits, it caches how far it got, and later calls continue from there until that expires.
func (f *overdueFinder) find(shard uint16, index dueIndex) (row state.DueRow, found bool) {
	start := time.Now()
	var last state.DueRow
	for _, limit := range []int{1, overduePageRows} {
		rows := index.read(last, limit)
		row, found = index.firstUnplanned(rows, &last)
		if found || len(rows) < limit {
			return row, found
		}
	}
	f.mu.Lock()
	run := f.shards[shard]
	f.mu.Unlock()
	expired := !start.Before(run.expires)
	if expired {
		run.lastRow = last
	}
	for !found {
		rows := index.read(run.lastRow, overduePageRows)
		if len(rows) == 0 {
			break
		}
		row, found = index.firstUnplanned(rows, &run.lastRow)
	}
	if expired {
		run.expires = time.Now().Add(max(plannedTTL, plannedTTLFactor*time.Since(start)))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.shards == nil {
		f.shards = map[uint16]plannedWaitRange{}
	}
	f.shards[shard] = run
	return row, found
}

// firstUnplanned returns the first of the rows whose wait is not planned, and advances last over those before it.
func (index dueIndex) firstUnplanned(rows []state.DueRow, last *state.DueRow) (state.DueRow, bool) {
	for _, row := range rows {
		if !index.isPlanned(row) {
			return row, true
		}
		*last = row
	}
	return state.DueRow{}, false
}
