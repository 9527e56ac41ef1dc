package state

import (
	"slices"

	"quorumta/queue/state/keys"
	"quorumta/queue/totals"
)

// A row of daily totals is rewritten with every change, so it holds only its most recent Minutes. The earlier ones
// are stored under the row's key followed by a zero byte. The copy of another shard's row holds all of them.

const (
	// maxRecentMinutesBytes is the length at which a row's Minutes are moved to the earlier ones. Replicas apply it, so
	// changing it needs a new format version.
	maxRecentMinutesBytes = 64
	// earlierMinutesKeyLength is the length of the key of a row's earlier Minutes: prefix, day, application and zero.
	earlierMinutesKeyLength = 1 + 4 + 8 + 1
	// maxSeriesBytes keeps a page of series well below the size limit of an RPC.
	maxSeriesBytes = 4 << 20
	// totalsRowOverheadBytes is the most that a row needs besides its name and its Minutes, as JSON or in an event.
	totalsRowOverheadBytes = 160
)

// earlierMinutesKey returns the key of the earlier Minutes of one of the shard's own rows.
func earlierMinutesKey(id totalsID) []byte {
	return append(new(keys.Buffer).Totals(id.day, id.application), 0)
}

// addVolume adds n messages of a size to the open row. n is negative if a message is withdrawn.
func (ap *entryApplier) addVolume(minute uint16, n, size int64) {
	row := &ap.totals.row
	if len(row.Minutes) >= maxRecentMinutesBytes {
		key := earlierMinutesKey(ap.totals.id)
		earlier, _ := ap.r.Get(key)
		ap.w.Set(key, slices.Concat(earlier, []byte(row.Minutes)))
		row.Minutes = ""
	}
	row.Bytes += n * size
	row.Minutes = row.Minutes.Add(minute, int16(n))
}

// scanTotals calls f for each row of daily totals in a range of keys, until it returns false.
func scanTotals(r Reader, from, to []byte, f func(key []byte, row *totalsRow) bool) {
	r.Scan(from, to, func(key, value []byte) bool {
		return len(key) == earlierMinutesKeyLength || f(key, new(decodeRow(key, value, describeTotalsRow)))
	})
}

// allMinutes returns the earlier and the recent Minutes of a row.
func allMinutes(r Reader, row *totalsRow) totals.Minutes {
	if row.origin != 0 || row.Minutes == "" {
		return row.Minutes
	}
	earlier, _ := r.Get(earlierMinutesKey(totalsID{row.Day, applicationHash(row.Application)}))
	return totals.Minutes(earlier) + row.Minutes
}

// ReadSeries returns a page of the shard's series that a query selects. It starts at a cursor, which is nil at first,
// and returns the cursor of the next page, which is nil after the last.
func ReadSeries(r Reader, q totals.Query, cursor []byte) (page []totals.Series, next []byte) {
	from, to := totalsQueryKeys(q)
	if cursor != nil {
		from = cursor
	}
	size := 0
	scanTotals(r, from, to, func(key []byte, row *totalsRow) bool {
		if size >= maxSeriesBytes {
			next = slices.Clone(key)
			return false
		}
		if row.Minutes != "" && q.Selects(row.Application) {
			s := totals.Series{Origin: row.origin, Day: row.Day, Application: row.Application, Bytes: row.Bytes, Minutes: []byte(allMinutes(r, row))}
			page = append(page, s)
			size += totalsRowOverheadBytes + len(s.Application) + len(s.Minutes)
		}
		return true
	})
	return page, next
}
