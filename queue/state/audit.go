package state

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// One shard stores the audit log. Applying a record gives it the next number, so the numbers have no gaps and are
// the same on every replica.

// AuditLog summarizes a shard's audit log.
type AuditLog struct {
	// Last is the number of the newest record. The first record has number 1.
	Last uint64 `json:"Last"`
	// Epochs lists the clusters that have written to the log, oldest first.
	Epochs  []AuditEpoch `json:"Epochs"`
	Classes []AuditClass `json:"Classes"`
}

// AuditEpoch is a cluster's part of the audit log, which begins with the record numbered First.
type AuditEpoch struct {
	ID    uint32 `json:"ID"`
	First uint64 `json:"First"`
}

// AuditClass summarizes the records of one class.
type AuditClass struct {
	Class uint8 `json:"Class"`
	// Bytes is the sum of their costs, and AppendedAt the time at which the newest was committed.
	Bytes      uint64    `json:"Bytes"`
	AppendedAt time.Time `json:"Appended"`
}

// AuditEntry is a stored audit record.
type AuditEntry struct {
	event.AuditRecord
	Number uint64 `json:"Number"`
	// AppendedAt is when it was committed.
	AppendedAt time.Time `json:"Appended"`
}

// auditOverhead approximates the space that the keys and the index row of a record take.
const auditOverhead = 64

// Cost returns the bytes that the entry adds to its class.
func (e *AuditEntry) Cost() uint64 { return uint64(len(e.Data)) + auditOverhead }

// describeAuditLog encodes or decodes an AuditLog.
func describeAuditLog(f *codec.Fields, l *AuditLog) {
	f.Uint64(1, &l.Last)
	codec.List(f, 2, &l.Epochs, func(f *codec.Fields, e *AuditEpoch) {
		f.Uint32(1, &e.ID)
		f.Uint64(2, &e.First)
	})
	codec.List(f, 3, &l.Classes, func(f *codec.Fields, c *AuditClass) {
		f.Byte(1, &c.Class)
		f.Uint64(2, &c.Bytes)
		f.Time(3, &c.AppendedAt)
	})
}

// describeAuditEntry encodes or decodes an AuditEntry.
func describeAuditEntry(f *codec.Fields, e *AuditEntry) {
	codec.Message(f, 1, &e.AuditRecord, event.DescribeAuditRecord)
	f.Uint64(2, &e.Number)
	f.Time(3, &e.AppendedAt)
}

// ReadAuditLog returns the summary of the shard's audit log, or the zero value if it has none.
func ReadAuditLog(r Reader) AuditLog {
	if l, ok := readRow(r, []byte{keys.Audit}, describeAuditLog); ok {
		return *l
	}
	return AuditLog{}
}

// class returns the summary of a class, adding it if necessary.
func (l *AuditLog) class(class uint8) *AuditClass {
	i := slices.IndexFunc(l.Classes, func(c AuditClass) bool { return c.Class == class })
	if i < 0 {
		i = len(l.Classes)
		l.Classes = append(l.Classes, AuditClass{Class: class})
	}
	return &l.Classes[i]
}

// Position returns the number after which a reader continues who has read up to a number in an epoch. A restore
// discards the newest records and reuses their numbers, so the result can be lower. ok is false if the log does not
// have the epoch.
func (l *AuditLog) Position(epoch uint32, number uint64) (after uint64, ok bool) {
	i := slices.IndexFunc(l.Epochs, func(e AuditEpoch) bool { return e.ID == epoch })
	if i >= 0 && i+1 < len(l.Epochs) {
		return min(number, l.Epochs[i+1].First-1), true
	}
	return number, i >= 0
}

// EpochOf returns the epoch in which a record was appended.
func (l *AuditLog) EpochOf(number uint64) (epoch uint32) {
	for _, e := range l.Epochs {
		if e.First <= number {
			epoch = e.ID
		}
	}
	return epoch
}

// applyAudited applies an Audited event. It is Stale if the records to delete are not the oldest of their class.
func (ap *entryApplier) applyAudited(e *event.Audited, at time.Time) Result {
	if e.Epoch == 0 {
		return Malformed
	}
	l := ReadAuditLog(ap.r)
	dropped := oldestAuditEntries(ap.r, e.Drop.Class, 0, int(e.Drop.Count))
	if len(dropped) != int(e.Drop.Count) || (len(dropped) > 0 && dropped[0].Number != e.Drop.First) {
		return Stale
	}
	for i := range dropped {
		old := &dropped[i]
		ap.w.Delete(keys.AuditKey(old.Class, old.Number))
		ap.w.Delete(keys.AuditTimeKey(old.Class, old.At, old.ID))
		l.class(old.Class).Bytes -= old.Cost()
	}
	previousLast := l.Last
	for _, record := range e.Records {
		timeKey := keys.AuditTimeKey(record.Class, record.At, record.ID)
		if _, repeated := ap.r.Get(timeKey); repeated {
			continue
		}
		l.Last++
		entry := AuditEntry{AuditRecord: record, Number: l.Last, AppendedAt: at}
		c := l.class(record.Class)
		ap.w.Set(keys.AuditKey(record.Class, l.Last), codec.Append(nil, &entry, describeAuditEntry))
		ap.w.Set(timeKey, binary.BigEndian.AppendUint64(nil, l.Last))
		c.Bytes += entry.Cost()
		c.AppendedAt = at
	}
	if l.Last == previousLast && len(dropped) == 0 {
		return Duplicate
	}
	if l.Last > previousLast && l.EpochOf(previousLast) != e.Epoch {
		l.Epochs = append(l.Epochs, AuditEpoch{ID: e.Epoch, First: previousLast + 1})
	}
	ap.w.Set([]byte{keys.Audit}, codec.Append(nil, &l, describeAuditLog))
	return Applied
}

// EachAuditEntry calls f for the records of a class whose numbers are above after, in order, until it returns false.
func EachAuditEntry(r Reader, class uint8, after uint64, f func(*AuditEntry) bool) {
	r.Scan(keys.After(keys.AuditKey(class, after)), keys.After(keys.AuditKey(class, 1<<64-1)), func(k, row []byte) bool {
		return f(new(decodeRow(k, slices.Clone(row), describeAuditEntry)))
	})
}

// oldestAuditEntries returns up to limit records of a class whose numbers are above after, in order.
func oldestAuditEntries(r Reader, class uint8, after uint64, limit int) (list []AuditEntry) {
	if limit > 0 {
		EachAuditEntry(r, class, after, func(e *AuditEntry) bool {
			list = append(list, *e)
			return len(list) < limit
		})
	}
	return list
}

// auditEntriesAfter returns up to limit records of all classes whose numbers are above after, in order.
func auditEntriesAfter(r Reader, after uint64, limit int) (list []AuditEntry) {
	l := ReadAuditLog(r)
	if after >= l.Last {
		return nil
	}
	for _, c := range l.Classes {
		list = append(list, oldestAuditEntries(r, c.Class, after, limit)...)
	}
	slices.SortFunc(list, func(a, b AuditEntry) int { return cmp.Compare(a.Number, b.Number) })
	return list[:min(len(list), limit)]
}

// auditEntriesBefore returns up to limit records of the classes, newest first and then by ID. It starts after the
// place that a record with the given time and ID has in that order.
func auditEntriesBefore(r Reader, classes []uint8, at time.Time, id uint64, limit int) (list []AuditEntry) {
	type indexRow struct{ order, key string }
	var found []indexRow
	for _, class := range classes {
		count := 0
		r.Scan(keys.After(keys.AuditTimeKey(class, at, id)), keys.After(keys.AuditTimeKey(class, time.Time{}, 1<<64-1)), func(k, row []byte) bool {
			found = append(found, indexRow{string(k[2:]), string(keys.AuditKey(class, binary.BigEndian.Uint64(row)))})
			count++
			return count < limit
		})
	}
	slices.SortFunc(found, func(a, b indexRow) int { return cmp.Compare(a.order, b.order) })
	for _, row := range found[:min(len(found), limit)] {
		if e, ok := readRow(r, []byte(row.key), describeAuditEntry); ok {
			list = append(list, *e)
		}
	}
	return list
}

// AuditPageSize is the maximum number of records in an AuditPage.
const AuditPageSize = 200

// AuditQuery selects a page of the audit log.
type AuditQuery struct {
	// If there are Classes, the page has their records, newest first, that follow the one with the time At and ID.
	Classes []uint8   `json:"Classes"`
	At      time.Time `json:"At"`
	ID      uint64    `json:"ID"`
	// Otherwise it has all records after the one with Number in Epoch, in order. Epoch 0 is before the first record.
	Epoch  uint32 `json:"Epoch"`
	Number uint64 `json:"Number"`
}

// AuditPage is the result of an AuditQuery.
type AuditPage struct {
	Log     AuditLog     `json:"Log"`
	Entries []AuditEntry `json:"Entries"`
	// FromLeader is set if the shard's leader has responded. Any other replica may lack the newest records.
	FromLeader bool `json:"Current"`
}

// ReadAuditPage returns the page that a query selects.
func ReadAuditPage(r Reader, q AuditQuery) AuditPage {
	page := AuditPage{Log: ReadAuditLog(r)}
	if len(q.Classes) > 0 {
		page.Entries = auditEntriesBefore(r, q.Classes, q.At, q.ID, AuditPageSize)
	} else if after, ok := page.Log.Position(q.Epoch, q.Number); ok || q.Epoch == 0 {
		page.Entries = auditEntriesAfter(r, after, AuditPageSize)
	}
	return page
}
