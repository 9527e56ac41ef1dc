package state

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// Applications poll for the events about their mail. These events are therefore indexed by day and log order,
// until that day's history is deleted.

// ApplicationCursor is a cursor into a shard's application events. Later events have greater places, and an
// event's place never changes.
type ApplicationCursor struct {
	// Day is the event's day, Index its log entry, and N its position within the entry.
	Day   uint32 `json:"day"`
	Index uint64 `json:"index"`
	N     uint32 `json:"n"`
}

// appEventRange describes the extent of the application event index, in the shard's row.
type appEventRange struct {
	// firstDay is the first indexed day, or 0 if nothing has been indexed.
	firstDay uint32
	// newest is the place of the last event. Cursors before pruned have missed deleted events.
	newest, pruned ApplicationCursor
}

// describeAppEventRange encodes or decodes an appEventRange.
func describeAppEventRange(f *codec.Fields, l *appEventRange) {
	f.Uint32(1, &l.firstDay)
	codec.Message(f, 2, &l.newest, describeCursor)
	codec.Message(f, 3, &l.pruned, describeCursor)
}

// describeCursor encodes or decodes an ApplicationCursor.
func describeCursor(f *codec.Fields, p *ApplicationCursor) {
	f.Uint32(1, &p.Day)
	f.Uint64(2, &p.Index)
	f.Uint32(3, &p.N)
}

// applicationHash returns the hash that identifies an application in keys and rows, or 0 for "".
func applicationHash(name string) uint64 {
	if name == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(name))
	return min(max(binary.BigEndian.Uint64(sum[:]), 1), math.MaxUint64-1) // ApplicationEvents scans up to the number plus 1
}

// appEventPosition is the position of the next application event: the entry's log index, and the number of
// such events in the entry so far.
type appEventPosition struct {
	index         uint64
	appEventCount uint32
}

// setApplications records under which applications the events of a message are indexed: all that a.IsVisibleTo
// accepts.
func (s *messageStatus) setApplications(a *event.Accepted) {
	s.application = applicationHash(a.Application.Name)
	if name := a.AssignedName(); name != a.Application.Name {
		s.assigned = applicationHash(name)
	}
}

// indexRecords adds the draft's new records to the event index of each of its applications. It must be called
// before they are written.
func (ap *entryApplier) indexRecords(d *draft) {
	for _, application := range [...]uint64{d.status.application, d.status.assigned} {
		if application != 0 {
			ap.indexRecordsUnder(d, application)
		}
	}
}

// indexRecordsUnder adds the draft's new records to the event index of one application.
func (ap *entryApplier) indexRecordsUnder(d *draft, application uint64) {
	day := keys.DayOf(d.at)
	if ap.shard.appEvents.firstDay == 0 {
		ap.shard.appEvents.firstDay = day
	}
	for i := range d.records {
		row := binary.BigEndian.AppendUint32([]byte(d.id), d.status.recordCount+uint32(i))
		ap.w.Insert(ap.key.ApplicationEvent(day, application, ap.index, ap.appEventCount), row)
		ap.shard.appEvents.newest = ApplicationCursor{Day: day, Index: ap.index, N: ap.appEventCount}
		ap.appEventCount++
	}
}

// pruneAppEvents deletes the application event index up to and including a day.
func (ap *entryApplier) pruneAppEvents(day uint32) {
	l := &ap.shard.appEvents
	if l.firstDay == 0 || l.firstDay > day {
		return
	}
	ap.w.DeleteRange(keys.ApplicationEventKey(0, 0, 0, 0), keys.ApplicationEventKey(day+1, 0, 0, 0))
	l.firstDay = day + 1
	l.pruned = ApplicationCursor{Day: day + 1}
	if l.newest.Day <= day { // a reader that has seen the newest event has missed nothing
		l.pruned = l.newest
	}
}

// FirstApplicationEventDay returns the first day in the application event index, or 0 if nothing has been indexed.
func FirstApplicationEventDay(r Reader) uint32 { return readShard(r).appEvents.firstDay }

// IsCursorExpired reports whether application events after a cursor have been deleted with their history, or the
// cursor predates the index.
func IsCursorExpired(r Reader, after ApplicationCursor) bool {
	l := readShard(r).appEvents
	if l.pruned == (ApplicationCursor{}) {
		return after != ApplicationCursor{} && after.Day < l.firstDay
	}
	return after.Before(l.pruned)
}

// MayHaveEventsAfter reports whether there may be application events after a cursor. It reads one row, which a RowCache
// serves from memory.
func MayHaveEventsAfter(r Reader, after ApplicationCursor) bool {
	key := keys.ShardKey()
	row := readRows(r, key)[0]
	return row != nil && after.Before(decodeRow(key, row, describeShard).appEvents.newest)
}

// ApplicationEvents calls f, in log order, for each of an application's events after a cursor, with its place,
// its message and its index in that message's History. It skips days before from. It returns the cursor from
// which to continue.
func ApplicationEvents(
	r Reader, application string, after ApplicationCursor, firstDay uint32, f func(at ApplicationCursor, id mail.MessageID, record uint32) bool,
) ApplicationCursor {
	eventRange := readShard(r).appEvents
	if !after.Before(eventRange.newest) {
		return after
	}
	appHash := applicationHash(application)
	for day := max(after.Day, firstDay, eventRange.firstDay); day <= eventRange.newest.Day; day++ {
		lo := keys.ApplicationEventKey(day, appHash, 0, 0)
		if day == after.Day {
			lo = keys.After(keys.ApplicationEventKey(day, appHash, after.Index, after.N))
		}
		more := true
		r.Scan(lo, keys.ApplicationEventKey(day, appHash+1, 0, 0), func(k, row []byte) bool {
			k = k[len(k)-12:] // the key ends with the cursor's Index (8 bytes) and N (4 bytes)
			after = ApplicationCursor{Day: day, Index: binary.BigEndian.Uint64(k), N: binary.BigEndian.Uint32(k[8:])}
			more = f(after, mail.MessageID(row[:keys.IDLength]), binary.BigEndian.Uint32(row[keys.IDLength:]))
			return more
		})
		if !more {
			return after
		}
	}
	return eventRange.newest
}

// Before reports whether p precedes q.
func (p ApplicationCursor) Before(q ApplicationCursor) bool {
	if p.Day != q.Day {
		return p.Day < q.Day
	}
	return p.Index < q.Index || (p.Index == q.Index && p.N < q.N)
}

// Start returns the beginning of the place's day.
func (p ApplicationCursor) Start() time.Time { return keys.DayEnd(p.Day).Add(-24 * time.Hour) }
