package state

import (
	"math"
	"time"

	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// From format version 11, idempotency keys are stored in a table whose generations end only by age, so that no
// application can evict the keys of another. Each application has a budget in each generation. Its further keys go
// to the shared table, where they can expire early. Changing these values needs a new format version.
const (
	// KeyCost is the number of bytes that an idempotency key is charged.
	KeyCost = 64
	// KeyBudget is the number of bytes that an application may use of one generation.
	KeyBudget = 1 << 30
	// firstBudgetedTable is the lower of the table's two generation numbers.
	firstBudgetedTable = 4
)

// budgetedTable returns the table of the idempotency keys that are within their application's budget.
func (s *shardRow) budgetedTable(retention time.Duration) dedupTable {
	return dedupTable{&s.budgetedKeys, firstBudgetedTable, retention, math.MaxUint32}
}

// findIdempotencyKey returns the newest row for an idempotency key, and its generation. A key that was reused
// after it had expired can be in both tables.
func (s *shardRow) findIdempotencyKey(r Reader, b *keys.Buffer, key event.DedupKey) (row dedupRow, generation byte, ok bool) {
	row, generation, ok = dedupTable{generations: &s.idempotencyKeys, firstGeneration: firstIdempotencyTable}.find(r, b, key)
	if budgetedRow, budgetedGeneration, found := s.budgetedTable(0).find(r, b, key); found && (!ok || budgetedRow.at.After(row.at)) {
		return budgetedRow, budgetedGeneration, true
	}
	return row, generation, ok
}

// chargedRow counts the idempotency keys of an application in one generation.
type chargedRow struct {
	application string
	keys        uint64
}

// describeChargedRow encodes or decodes a chargedRow.
func describeChargedRow(f *codec.Fields, c *chargedRow) {
	codec.String(f, 1, &c.application)
	f.Uint64(2, &c.keys)
}

// chargeKey charges an application for a key in the younger generation of t. It reports false if the
// application's budget is used up.
func (ap *entryApplier) chargeKey(t dedupTable, application string, at time.Time) bool {
	if ap.rotateGenerations(t, at) {
		ap.w.DeleteRange(keys.ChargedKey(t.current, 0), keys.ChargedKey(t.current+1, 0))
	}
	key := keys.ChargedKey(t.current, applicationHash(application))
	row := chargedRow{application: application}
	if stored, ok := readRow(ap.r, key, describeChargedRow); ok {
		row.keys = stored.keys
	}
	row.keys++
	if row.keys*KeyCost > KeyBudget {
		return false
	}
	ap.w.Set(key, codec.EncodeWith(&ap.encoder, &row, describeChargedRow))
	return true
}

// ChargedKeys returns the number of idempotency keys that count toward each application's budget.
func ChargedKeys(r Reader) map[string]uint64 {
	counts := map[string]uint64{}
	current := readShard(r).budgetedKeys.current
	r.Scan(keys.ChargedKey(current, 0), keys.ChargedKey(current+1, 0), func(k, v []byte) bool {
		row := decodeRow(k, v, describeChargedRow)
		counts[row.application] = row.keys
		return true
	})
	return counts
}
