package state

import (
	"encoding/binary"
	"slices"

	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
	"quorumta/queue/totals"
)

// maxCopiedBytes keeps a TotalsCopied event smaller than event.MaxPartBytes.
const maxCopiedBytes = event.MaxPartBytes / 2

// CopyTotals returns the event that copies the shard's own totals from a cursor, which is nil at first, and the cursor
// of the next event, which is nil after the last. It returns no event if the totals have been archived, or if queued
// mail can still change them.
func CopyTotals(r Reader, shard uint16, cursor []byte) (e *event.TotalsCopied, next []byte) {
	s := readShard(r)
	if s.counts.Messages > 0 || s.totals.ArchivedVersion == s.totals.Version {
		return nil, nil
	}
	e = &event.TotalsCopied{Origin: s.totals.Origin(shard), Version: s.totals.Version}
	if cursor == nil {
		cursor = totalsDayKey(0)
		// A gap without an end is from a restore, which has recorded it in every shard.
		e.Gaps = slices.DeleteFunc(readGaps(r), func(g totals.Gap) bool { return g.Until.IsZero() })
	}
	size := 0
	scanTotals(r, cursor, []byte{keys.Totals + 1}, func(key []byte, row *totalsRow) bool {
		if size >= maxCopiedBytes {
			next = slices.Clone(key)
			return false
		}
		if row.origin == 0 {
			row.Minutes = allMinutes(r, row)
			e.Rows = append(e.Rows, row.Row)
			size += totalsRowOverheadBytes + len(row.Application) + len(row.Minutes)
		}
		return true
	})
	return e, next
}

// storeCopiedTotals applies a TotalsCopied event.
func (ap *entryApplier) storeCopiedTotals(e *event.TotalsCopied) Result {
	if e.Origin == 0 {
		return Malformed
	}
	for _, row := range e.Rows {
		key := binary.BigEndian.AppendUint64(ap.key.Totals(row.Day, applicationHash(row.Application)), e.Origin)
		if stored, ok := readRow(ap.r, key, describeTotalsRow); !ok || stored.version <= e.Version {
			ap.w.Set(key, codec.EncodeWith(&ap.encoder, &totalsRow{Row: row, origin: e.Origin, version: e.Version}, describeTotalsRow))
		}
	}
	for _, gap := range e.Gaps {
		addGap(ap.r, ap.w, gap)
	}
	return Applied
}

// markTotalsArchived applies a TotalsArchived event.
func (ap *entryApplier) markTotalsArchived(e *event.TotalsArchived) Result {
	if e.Version != ap.shard.totals.Version {
		return Stale
	}
	ap.shard.totals.ArchivedVersion = e.Version
	return Applied
}
