package audit

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/queue/event"
)

// kvPrefix starts the keys of the records from before format version 11, which are shared key-value entries until they
// have been migrated. The whole key is audit/CATEGORY/MILLISECONDS-ID, with the ID in base 36.
const kvPrefix = "audit/"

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
