package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/queue/state"
)

// Filter selects records.
type Filter struct {
	// Since is inclusive and Until exclusive. A zero time means no bound.
	Since, Until time.Time
	// Classes must not be empty.
	Classes []Class
}

// matches reports whether the filter selects a record.
func (f *Filter) matches(r *Record) bool {
	return slices.Contains(f.Classes, r.Class) && (!r.At.Before(f.Since) || !r.Until.Before(f.Since)) && (f.Until.IsZero() || r.At.Before(f.Until))
}

// newestFirst orders records as the log's time index does.
func newestFirst(a, b Record) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.ID, b.ID)) }

// noLeaderText is why a replica may be out of date.
const noLeaderText = "the shard with the audit log has no leader that this node can reach, so the newest records may be missing"

// Each calls f for the selected records, newest first, until it returns false. They include those that this node has
// not replicated yet. If some may be missing, it returns the reason.
func (t *Trail) Each(ctx context.Context, filter Filter, f func(*Record) bool) (missing string) {
	local := t.unnumberedRecords(&filter) // read first, so that a record that is being replicated is found in either place
	// Pages are read backward from this position, which starts after every possible record.
	q := state.AuditQuery{At: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), ID: math.MaxUint64}
	if !filter.Until.IsZero() && filter.Until.Before(q.At) {
		q.At = filter.Until.Add(time.Millisecond)
	}
	for _, c := range filter.Classes {
		q.Classes = append(q.Classes, c.storedNumber())
	}
	for more := true; more; {
		page, err := t.o.Queue.ReadAudit(ctx, q)
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			missing = err.Error()
		} else if !page.FromLeader {
			missing = noLeaderText
		}
		for i := range page.Entries {
			r := decodeEntry(&page.Entries[i])
			// Merge in the newer local records. One that sorts equal to r is the same record, and is dropped.
			for ; len(local) > 0 && newestFirst(local[0], r) <= 0; local = local[1:] {
				if newestFirst(local[0], r) < 0 && !f(&local[0]) {
					return missing
				}
			}
			q.At = r.At
			q.ID = r.ID
			if filter.matches(&r) && !f(&r) {
				return missing
			}
		}
		// A record can cover up to maxGroupWindow after its start, so read that far beyond filter.Since.
		more = err == nil && len(page.Entries) == state.AuditPageSize && !q.At.Add(maxGroupWindow).Before(filter.Since)
	}
	for i := range local {
		if !f(&local[i]) {
			break
		}
	}
	return missing
}

// unnumberedRecords returns the selected records that are in the outbox or in shared entries, newest first.
func (t *Trail) unnumberedRecords(filter *Filter) []Record {
	list := t.outbox.records()
	for _, n := range t.kvRecords() {
		list = append(list, n.Record)
	}
	list = slices.DeleteFunc(list, func(r Record) bool { return !filter.matches(&r) })
	slices.SortFunc(list, newestFirst)
	return slices.CompactFunc(list, func(a, b Record) bool { return newestFirst(a, b) == 0 })
}

// Cursor is a reader's position in the log: the last record that it has read. It is valid on every node, and after a
// restore or a recovery. The zero value is before the first record.
type Cursor struct {
	epoch  uint32
	number uint64
}

// ParseCursor parses the result of Cursor.String.
func ParseCursor(text string) (Cursor, error) {
	if text == "" {
		return Cursor{}, nil
	}
	before, after, _ := strings.Cut(text, "-")
	epoch, epochErr := strconv.ParseUint(before, 16, 32)
	number, numberErr := strconv.ParseUint(after, 10, 64)
	if epochErr != nil || numberErr != nil || epoch == 0 {
		return Cursor{}, fmt.Errorf("invalid audit log cursor %q; use the cursor of the last record that you have read, such as 3fa85f64-1207", truncate(text, 60))
	}
	return Cursor{uint32(epoch), number}, nil
}

// String returns the cursor as EPOCH-NUMBER, or "" for the zero value.
func (c Cursor) String() string {
	if c == (Cursor{}) {
		return ""
	}
	return fmt.Sprintf("%08x-%d", c.epoch, c.number)
}

// FeedRecord is a record in the order of the log.
type FeedRecord struct {
	Record
	Cursor Cursor
	// Gap is the number of records directly before this one that were deleted before the reader reached them.
	Gap uint64
}

// ErrForeignCursor is an error from RecordsAfter that repeating the call does not resolve.
var ErrForeignCursor = errors.New("the cursor belongs to another cluster, or to records that a restore or recovery has not preserved; start again without a cursor")

// RecordsAfter returns the next records after a cursor, in order. If newer ones may exist that it cannot read, it returns
// the reason.
func (t *Trail) RecordsAfter(ctx context.Context, c Cursor) (list []FeedRecord, missing string, err error) {
	page, err := t.o.Queue.ReadAudit(ctx, state.AuditQuery{Epoch: c.epoch, Number: c.number})
	if err != nil {
		return nil, "", err
	}
	previous, known := page.Log.Position(c.epoch, c.number)
	switch {
	case !page.FromLeader:
		missing = noLeaderText
	case c.epoch != 0 && !known && c.epoch != t.o.Queue.AuditEpoch():
		return nil, "", ErrForeignCursor
	case previous > page.Log.Last:
		missing = fmt.Sprintf("the cursor is ahead of the audit log, which ends with record %d", page.Log.Last)
	}
	for i := range page.Entries {
		r := FeedRecord{Record: decodeEntry(&page.Entries[i])}
		r.Cursor = (Cursor{page.Log.EpochOf(r.Number), r.Number})
		if previous > 0 {
			r.Gap = r.Number - previous - 1
		}
		list = append(list, r)
		previous = r.Number
	}
	return list, missing, nil
}
