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

// Before formatversion.Audit, a record is a shared key-value entry with the key audit/CATEGORY/MILLISECONDS-ID. The ID
// is in base 36.

const (
	kvPrefix = "audit/"
	// adminCategory is the category of the class Admin. The other classes use their own names.
	adminCategory = "other"
	// kvRetention is the lifetime of such an entry.
	kvRetention = 400 * 24 * time.Hour
	// maxActionKVBytes limits the entries of the classes Admin and Mail, and maxKVBytes those of any other. Older
	// versions evict entries above these limits. This version lets further records wait in the outbox.
	maxActionKVBytes = 1_500_000
	maxKVBytes       = 300_000
)

// categoryPrefix returns the key prefix of a class.
func categoryPrefix(c Class) string {
	if c == Admin {
		return kvPrefix + adminCategory + "/"
	}
	return kvPrefix + string(c) + "/"
}

// freeKVBytes returns how many more bytes of a class can be stored as shared entries.
func (t *Trail) freeKVBytes(c Class) int {
	freeBytes := maxKVBytes
	if c == Admin || c == Mail {
		freeBytes = maxActionKVBytes
	}
	t.o.Queue.EachEntry(categoryPrefix(c), func(key, value string, _ time.Time) { freeBytes -= len(key) + len(value) })
	return freeBytes
}

// replicateToKV is replicate for a cluster without the numbered log. It stores the outbox's records as key-value
// entries until a write fails, and skips the classes that have no space left.
func (t *Trail) replicateToKV(ctx context.Context) {
	freeBytes := map[Class]int{}
	full := map[Class]bool{}
	for {
		next := t.outbox.readyEntries(1, full)
		if len(next) == 0 {
			return
		}
		r := &next[0].record
		if _, known := freeBytes[r.Class]; !known {
			freeBytes[r.Class] = t.freeKVBytes(r.Class)
		}
		key := fmt.Sprintf("%s%013d-%s", categoryPrefix(r.Class), r.At.UnixMilli(), strconv.FormatUint(r.ID, 36))
		value := r.encode()
		freeBytes[r.Class] -= len(key) + len(value)
		if freeBytes[r.Class] < 0 || len(value) > event.MaxEntryValueBytes {
			full[r.Class] = true
			continue
		}
		if t.o.Queue.SetEntry(ctx, key, string(value), r.At.Add(kvRetention)) != nil {
			return
		}
		t.outbox.remove(next[0])
	}
}

// kvRecord is a record that is stored as a shared entry.
type kvRecord struct {
	Record
	key string
}

// kvRecords returns the records that are stored as shared entries, oldest first.
func (t *Trail) kvRecords() (list []kvRecord) {
	t.o.Queue.EachEntry(kvPrefix, func(key, value string, _ time.Time) {
		n := kvRecord{key: key}
		if json.Unmarshal([]byte(value), &n.Record) != nil {
			return
		}
		category, name, _ := strings.Cut(strings.TrimPrefix(key, kvPrefix), "/")
		_, id, _ := strings.Cut(name, "-")
		n.Class = Class(category)
		if !slices.Contains(Classes, n.Class) {
			n.Class = Admin
		}
		n.ID, _ = strconv.ParseUint(id, 36, 64) // every version writes a valid one
		list = append(list, n)
	})
	slices.SortFunc(list, func(a, b kvRecord) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID)) })
	return list
}

// migrateKVRecords moves the records that are stored as shared entries to the log, until that fails or ctx ends.
func (t *Trail) migrateKVRecords(ctx context.Context) {
	for batch := range slices.Chunk(t.kvRecords(), maxBatch) {
		var records []event.AuditRecord
		for i := range batch {
			records = append(records, batch[i].toEvent())
		}
		if t.o.Queue.AppendAudit(ctx, records, event.AuditRange{}) != nil {
			return
		}
		for i := range batch {
			if t.o.Queue.DeleteEntry(ctx, batch[i].key, "", "") != nil {
				return
			}
		}
	}
}
