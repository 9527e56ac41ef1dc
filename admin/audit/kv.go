package audit

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/queue/event"
)

// Before event.AuditVersion, a record is a shared key-value entry with the key audit/CATEGORY/MILLISECONDS-ID. The ID
// is in base 36.

const (
	notePrefix = "audit/"
	// adminCategory is the category of the class Admin. The other classes use their own names.
	adminCategory = "other"
	// noteRetention is the lifetime of such an entry.
	noteRetention = 400 * 24 * time.Hour
	// maxActionNoteBytes limits the entries of the classes Admin and Mail, and maxNoteBytes those of any other. Older
	// versions evict entries above these limits. This version lets further records wait in the outbox.
	maxActionNoteBytes = 1_500_000
	maxNoteBytes       = 300_000
)

// categoryPrefix returns the key prefix of a class.
func categoryPrefix(c Class) string {
	if c == Admin {
		return notePrefix + adminCategory + "/"
	}
	return notePrefix + string(c) + "/"
}

// noteRoom returns how many more bytes of a class can be stored as shared entries.
func (t *Trail) noteRoom(c Class) int {
	room := maxNoteBytes
	if c == Admin || c == Mail {
		room = maxActionNoteBytes
	}
	t.o.Queue.EachNote(categoryPrefix(c), func(key, value string, _ time.Time) { room -= len(key) + len(value) })
	return room
}

// replicateAsNotes is replicate for a cluster without the numbered log.
func (t *Trail) replicateAsNotes(ctx context.Context) {
	room, full := map[Class]int{}, map[Class]bool{}
	for {
		next := t.outbox.ready(1, full)
		if len(next) == 0 {
			return
		}
		r := &next[0].record
		if _, known := room[r.Class]; !known {
			room[r.Class] = t.noteRoom(r.Class)
		}
		key, value := fmt.Sprintf("%s%013d-%s", categoryPrefix(r.Class), r.At.UnixMilli(), strconv.FormatUint(r.ID, 36)), r.encode()
		if room[r.Class] -= len(key) + len(value); room[r.Class] < 0 || len(value) > event.MaxEntryValueBytes {
			full[r.Class] = true
			continue
		}
		if t.o.Queue.Note(ctx, key, string(value), r.At.Add(noteRetention)) != nil {
			return
		}
		t.outbox.remove(next[0])
	}
}

// noted is a record that is stored as a shared entry.
type noted struct {
	Record
	key string
}

// notedRecords returns the records that are stored as shared entries, oldest first.
func (t *Trail) notedRecords() (list []noted) {
	t.o.Queue.EachNote(notePrefix, func(key, value string, _ time.Time) {
		n := noted{key: key}
		if json.Unmarshal([]byte(value), &n.Record) != nil {
			return
		}
		category, name, _ := strings.Cut(strings.TrimPrefix(key, notePrefix), "/")
		_, id, _ := strings.Cut(name, "-")
		if n.Class = Class(category); !slices.Contains(Classes, n.Class) {
			n.Class = Admin
		}
		n.ID, _ = strconv.ParseUint(id, 36, 64) // every version writes a valid one
		list = append(list, n)
	})
	slices.SortFunc(list, func(a, b noted) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID)) })
	return list
}

// moveNotes moves the records that are stored as shared entries to the log, until that fails or ctx ends.
func (t *Trail) moveNotes(ctx context.Context) {
	for batch := range slices.Chunk(t.notedRecords(), maxBatch) {
		var records []event.AuditRecord
		for i := range batch {
			records = append(records, batch[i].event())
		}
		if t.o.Queue.AppendAudit(ctx, records, event.AuditRange{}) != nil {
			return
		}
		for i := range batch {
			if t.o.Queue.Unnote(ctx, batch[i].key, "", "") != nil {
				return
			}
		}
	}
}
