package state

import (
	"fmt"
	"math"
	"testing"
	"time"

	"quorumta/queue/event"
)

func TestAuditLog(t *testing.T) {
	s, start := mapStore{}, time.UnixMilli(1_700_000_000_000).UTC()
	record := func(class uint8, second int) event.AuditRecord {
		return event.AuditRecord{Class: class, At: start.Add(time.Duration(second) * time.Second), ID: 7, Data: fmt.Sprint("s", second)}
	}
	describe := func(list []AuditEntry) (text string) {
		for _, e := range list {
			text += fmt.Sprint(e.Number, ":", e.Data, " ")
		}
		return text
	}
	for i, step := range []struct {
		e       event.Audited
		result  Result
		numbers string
	}{
		{event.Audited{Records: []event.AuditRecord{record(0, 1)}}, Malformed, ""},
		{event.Audited{Epoch: 5, Records: []event.AuditRecord{record(0, 1), record(1, 4), record(0, 1)}}, Applied, "1:s1 2:s4 "},
		{event.Audited{Epoch: 5, Records: []event.AuditRecord{record(1, 4)}}, Duplicate, "1:s1 2:s4 "},
		{event.Audited{Epoch: 5, Records: []event.AuditRecord{record(1, 4), record(0, 2)}}, Applied, "1:s1 2:s4 3:s2 "},
		{event.Audited{Epoch: 5, Records: []event.AuditRecord{record(2, 5)}, Drop: event.AuditRange{First: 3, Count: 1}}, Stale, "1:s1 2:s4 3:s2 "},
		{event.Audited{Epoch: 5, Drop: event.AuditRange{First: 1, Count: 3}}, Stale, "1:s1 2:s4 3:s2 "},
		{event.Audited{Epoch: 9, Records: []event.AuditRecord{record(2, 3)}, Drop: event.AuditRange{First: 1, Count: 1}}, Applied, "2:s4 3:s2 4:s3 "},
	} {
		results := Apply(s, s, uint64(i+1), 1, event.Entry{Term: 1, Groups: []event.Group{{At: start, Events: []event.Event{&step.e}}}})
		if got := describe(auditEntriesAfter(s, 0, 10)); results[0] != step.result || got != step.numbers {
			t.Fatalf("step %d: %s with the records %q, want %s and %q", i, results[0], got, step.result, step.numbers)
		}
	}
	if got := describe(auditEntriesAfter(s, 2, 1)); got != "3:s2 " {
		t.Errorf("the record after number 2 is %q", got)
	}
	if got := describe(auditEntriesBefore(s, []uint8{0, 1, 2}, start.Add(time.Hour), math.MaxUint64, 2)); got != "2:s4 4:s3 " {
		t.Errorf("the two newest records are %q", got)
	}
	if got := describe(auditEntriesBefore(s, []uint8{0, 1}, start.Add(4*time.Second), 7, 10)); got != "3:s2 " {
		t.Errorf("the records of two classes before s4 are %q", got)
	}
	l := ReadAuditLog(s)
	// A reader had reached number 8 when the log was restored with three records.
	if after, ok := l.Position(5, 8); after != 3 || !ok || l.EpochOf(3) != 5 || l.EpochOf(4) != 9 {
		t.Errorf("Position() = %d, %t in %+v, want 3", after, ok, l)
	}
	if _, ok := l.Position(6, 1); ok || IsEmpty(s) || l.Classes[0].Bytes != 2+auditOverhead {
		t.Errorf("log = %+v, want no epoch 6, a shard that is not empty, and one record's cost in class 0", l)
	}
}
