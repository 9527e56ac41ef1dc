package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// A client that misses our reply submits its message again. The shard recognizes the duplicate by its key and
// keeps only the first message (PROTOCOL 36). These limits must never change, or replicas would diverge.
const (
	// DeduplicationTTL is how long a deduplication key is retained.
	DeduplicationTTL = 2 * time.Hour
	// maxDedupKeys limits each of the two generations of keys. Under a higher load the older generation is dropped
	// early.
	maxDedupKeys = 1 << 20
	// Idempotency keys are retained as long as the application specifies, up to maxIdempotencyKeyRetention. Their limit,
	// maxIdempotencyKeys, is higher because they take less space than the history of their messages.
	maxIdempotencyKeyRetention = 400 * 24 * time.Hour
	maxIdempotencyKeys         = 1 << 26
	// firstIdempotencyTable is the lower of the two generation numbers for idempotency keys.
	firstIdempotencyTable = 2
)

// dedupTable describes where one class of deduplication keys is stored, and for how long.
type dedupTable struct {
	*generations
	firstGeneration byte // the generations are numbered first and first+1
	retention       time.Duration
	maxKeys         uint32
}

// dedupTable returns the table that holds the message's deduplication key.
func (s *shardRow) dedupTable(a *event.Accepted) dedupTable {
	if a.Application.Name == "" {
		return dedupTable{&s.fingerprints, 0, DeduplicationTTL, maxDedupKeys}
	}
	return dedupTable{
		&s.idempotencyKeys, firstIdempotencyTable, min(max(a.Application.KeyRetention, DeduplicationTTL), maxIdempotencyKeyRetention), maxIdempotencyKeys,
	}
}

// generations is the state of a dedupTable, stored in the shard's row. Keys expire in bulk: the older
// generation is dropped when the younger one is full or has reached the retention time.
type generations struct {
	current   byte      // 0 or 1, relative to dedupTable.first
	startedAt time.Time // when the younger generation started
	keyCount  uint32    // keyCount in the younger generation
}

// describeGenerations encodes or decodes the state of a dedupTable.
func describeGenerations(f *codec.Fields, g *generations) {
	f.Byte(1, &g.current)
	f.Time(2, &g.startedAt)
	f.Uint32(3, &g.keyCount)
}

// dedupRow is the row stored under a deduplication key.
type dedupRow struct {
	id mail.MessageID
	at time.Time
	// acknowledged is set once a resubmission has been answered with this message's ID.
	acknowledged bool
}

// describeDedupRow encodes or decodes a dedupRow.
func describeDedupRow(f *codec.Fields, s *dedupRow) {
	codec.String(f, 1, &s.id)
	f.Time(2, &s.at)
	f.Bool(3, &s.acknowledged)
}

// find returns the newest row for a key, and its generation.
func (t dedupTable) find(r Reader, b *keys.Buffer, key event.DedupKey) (s dedupRow, generation byte, ok bool) {
	if key == (event.DedupKey{}) || t.startedAt.IsZero() {
		return s, 0, false
	}
	for _, generation := range [2]byte{t.firstGeneration + t.current, t.firstGeneration + 1 - t.current} {
		k := b.Deduplication(generation, key)
		if row, ok := r.Get(k); ok {
			return decodeRow(k, row, describeDedupRow), generation, true
		}
	}
	return s, 0, false
}

// findDedupKey returns the newest row for the message's deduplication key, and its generation.
func (ap *entryApplier) findDedupKey(a *event.Accepted) (s dedupRow, generation byte, ok bool) {
	if a.Application.Name == "" {
		return ap.shard.dedupTable(a).find(ap.r, &ap.key, a.DedupKey)
	}
	return ap.shard.findIdempotencyKey(ap.r, &ap.key, a.DedupKey)
}

// checkResubmission reports whether the shard already has a message with the same key. If so, it marks that
// message as acknowledged, because the client will receive its ID.
func (ap *entryApplier) checkResubmission(a *event.Accepted, at time.Time) bool {
	s, generation, ok := ap.findDedupKey(a)
	if !ok || at.Sub(s.at) >= ap.shard.dedupTable(a).retention {
		return false
	}
	if !s.acknowledged {
		s.acknowledged = true
		ap.w.Set(ap.key.Deduplication(generation, a.DedupKey), codec.EncodeWith(&ap.encoder, &s, describeDedupRow))
	}
	return true
}

// rotateGenerations starts a new generation of a table if necessary, and reports whether it has dropped the older one.
func (ap *entryApplier) rotateGenerations(g dedupTable, at time.Time) bool {
	if g.startedAt.IsZero() {
		g.startedAt = at
	}
	if g.keyCount < g.maxKeys && at.Sub(g.startedAt) < g.retention {
		return false
	}
	*g.generations = generations{current: 1 - g.current, startedAt: at}
	ap.w.DeleteRange([]byte{keys.Deduplication, g.firstGeneration + g.current}, []byte{keys.Deduplication, g.firstGeneration + g.current + 1})
	return true
}

// storeDedupKey stores the key of a new message.
func (ap *entryApplier) storeDedupKey(d *draft) {
	g := ap.shard.dedupTable(d.accepted)
	ap.rotateGenerations(g, d.at) // even if the key goes elsewhere, so that this table's keys expire
	if a := &d.accepted.Application; a.Budgeted && a.Name != "" {
		if own := ap.shard.budgetedTable(g.retention); ap.chargeKey(own, a.Name, d.at) {
			g = own
		}
	}
	g.keyCount++
	ap.w.Set(ap.key.Deduplication(g.firstGeneration+g.current, d.accepted.DedupKey),
		codec.EncodeWith(&ap.encoder, &dedupRow{id: d.id, at: d.at}, describeDedupRow))
}

// withdraw removes a message whose client received a temporary failure, and deletes its key so that a
// resubmission counts as new. It returns Stale if a resubmission has been acknowledged, or if the key has
// expired and that can no longer be ruled out: a duplicate does less harm than lost mail.
func (d *draft) withdraw() Result {
	a := d.accepted
	if a == nil {
		key := keys.IDKey(keys.Message, d.id)
		row, _ := d.applier.r.Get(key)
		a = decodeRow(key, row, describeRecord).Event.(*event.Accepted)
	}
	s, generation, ok := d.applier.findDedupKey(a)
	switch own := ok && s.id == d.id; {
	case own && !s.acknowledged:
		d.staleDedupKey = keys.DeduplicationKey(generation, a.DedupKey)
	case a.DedupKey != event.DedupKey{}:
		return Stale
	}
	if d.status.attempts == 0 { // otherwise it may have been delivered, and the archive needs the report
		d.withdrawn = a.JournalReport
	}
	result := d.completeAll(Removed)
	d.retractWithdrawn()
	return result
}

// FindByDeduplicationKey returns the message that was submitted with a deduplication key, or "".
func FindByDeduplicationKey(r Reader, key event.DedupKey) mail.MessageID {
	s := readShard(r)
	first, _, ok := dedupTable{generations: &s.fingerprints}.find(r, new(keys.Buffer), key)
	if !ok {
		first, _, _ = s.findIdempotencyKey(r, new(keys.Buffer), key)
	}
	return first.id
}
