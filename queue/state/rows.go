package state

import (
	"fmt"
	"time"

	"quorumta/internal/encryption"
	"quorumta/queue/codec"
	"quorumta/queue/event"
)

// This file defines the stored rows, encoded with package codec. A field's number and type must never change.

// shardRow is the row that holds shard-wide state.
type shardRow struct {
	counts Counts
	// lastTimestamp is the newest time of any applied group.
	lastTimestamp time.Time
	// days lists the days that have completed history, in ascending order.
	days []uint32
	// suspension is in effect unless its time is zero. era is the number of the latest suspension, counted from 1.
	suspension Suspension
	era        uint32
	// fingerprints is the state of the deduplication keys derived from content.
	fingerprints generations
	// idempotencyKeys is the same for idempotency keys. appEvents describes the index of application events.
	idempotencyKeys generations
	appEvents       appEventRange
	// budgetedKeys is the state of the idempotency keys that are within their application's budget.
	budgetedKeys generations
	// keyUses lists the encryption keys that stored content needs, in ascending order.
	keyUses []KeyUse
	// undelivered counts the messages that are retained until their senders are told.
	undelivered UndeliveredCounts
	totals      totalsHeader
	// fenceIndex is the log index of the latest EntriesFenced, or 0.
	fenceIndex uint64
}

// suspends reports whether the shard is suspended and a message is subject to that. Suspensions are numbered by era,
// and exemptEra is the one from which the message is exempt, or 0 for none.
func (s *shardRow) suspends(exemptEra uint32) bool {
	return !s.suspension.At.IsZero() && exemptEra != s.era
}

// describeShard encodes or decodes the shard's row.
func describeShard(f *codec.Fields, s *shardRow) {
	f.Uint64(1, &s.counts.Messages)
	f.Uint64(2, &s.counts.Held)
	f.Uint64(3, &s.counts.InFlight)
	f.Uint64(4, &s.counts.ContentBytes)
	f.Uint64(5, &s.counts.Uploads)
	f.Time(6, &s.lastTimestamp)
	f.Uint32s(7, &s.days)
	// Format version 2; absent until the first Suspended.
	codec.Message(f, 8, &s.suspension, describeSuspension)
	f.Uint32(9, &s.era)
	f.Uint64(10, &s.counts.Exempt)
	f.Uint64(11, &s.counts.ExemptHeld)
	codec.Message(f, 12, &s.fingerprints, describeGenerations) // format version 7; absent until the first key
	codec.Message(f, 13, &s.idempotencyKeys, describeGenerations)
	codec.Message(f, 14, &s.appEvents, describeAppEventRange)
	codec.Message(f, 15, &s.budgetedKeys, describeGenerations) // format version 11
	codec.List(f, 16, &s.keyUses, describeKeyUse)
	codec.Message(f, 17, &s.undelivered, describeUndeliveredCounts) // format version 12
	codec.Message(f, 18, &s.totals, describeTotalsHeader)
	f.Uint64(19, &s.fenceIndex) // format version 15
}

// describeSuspension encodes or decodes a Suspension.
func describeSuspension(f *codec.Fields, s *Suspension) {
	f.Time(1, &s.At)
	codec.String(f, 2, &s.By)
	f.Time(3, &s.Backup)
}

// messageStatus is the mutable state of a queued message. Every group about the message rewrites it.
type messageStatus struct {
	// size and parts describe the content.
	size  int64
	parts uint32
	// recordCount is the number of history records, including the Accepted.
	recordCount uint32
	attempts    uint32
	held        bool
	heldBy      string
	heldReason  string
	hosts       []string
	// recipients holds the recipients, or loads them on demand.
	recipients recipientList
	// exemptEra is the number of the suspension (shardRow.era) from which the message is exempt, or 0 for none.
	exemptEra uint32
	// application and assigned are the application numbers under which events are indexed, or 0: those of the API
	// key, and of another name that a rule assigned.
	application, assigned uint64
	// retainContent retains the content after the message completes.
	retainContent bool
	// key encrypts the content, unless it is 0.
	key encryption.KeyID
	// hadUndelivered is set once the message has had an Undelivered row. It spares other messages the lookup.
	hadUndelivered bool
	totals         totalsLink
	// keepFailed is set while the message is in the index of failed mail.
	keepFailed bool
	// reroutes counts the ReroutedRecipients events since the first one for single recipients.
	reroutes uint32
	// hadRecipientHold is set once a recipient has had a Hold. It spares other messages the search for one.
	hadRecipientHold bool
}

// describeStatus encodes or decodes a status row. Field 11 must not be reused, because old states contain it.
func describeStatus(f *codec.Fields, s *messageStatus) {
	f.Int64(1, &s.size)
	f.Uint32(2, &s.parts)
	f.Uint32(3, &s.recordCount)
	f.Uint32(4, &s.attempts)
	f.Bool(5, &s.held)
	codec.String(f, 6, &s.heldBy)
	codec.String(f, 7, &s.heldReason)
	codec.Strings(f, 8, &s.hosts)
	s.recipients.DescribeHead(f)
	f.Uint32(12, &s.exemptEra) // format version 2
	s.recipients.DescribeTail(f)
	f.Uint64(14, &s.application) // format version 7
	f.Bool(15, &s.retainContent) // format version 9
	f.Uint64(16, &s.assigned)    // format version 11
	event.DescribeKeyID(f, 17, &s.key)
	f.Bool(18, &s.hadUndelivered) // format version 12
	codec.Message(f, 19, &s.totals, describeTotalsLink)
	f.Bool(20, &s.keepFailed) // format version 13
	f.Uint32(21, &s.reroutes) // format version 14
	f.Bool(22, &s.hadRecipientHold)
}

// describeRecord encodes or decodes a history record, without its ID.
func describeRecord(f *codec.Fields, r *Record) {
	f.Time(1, &r.At)
	f.Uint64(2, &r.Term)
	codec.Message(f, 3, &r.Event, event.Describe)
}

// historyRow is the row of a completed message: its encoded history records, in order.
type historyRow struct{ rows [][]byte }

// describeHistoryRow encodes or decodes a completed history.
func describeHistoryRow(f *codec.Fields, r *historyRow) { codec.Strings(f, 1, &r.rows) }

// describeClaim encodes or decodes a row of the claims index.
func describeClaim(f *codec.Fields, c *Claim) {
	f.Uint64(1, &c.Term)
	f.Time(2, &c.At)
	codec.Message(f, 3, &c.By, event.DescribeProcess)
	f.Uint32s(4, &c.Recipients)
}

// uploadRow is the row of an unfinished upload.
type uploadRow struct {
	submitter event.Submitter
	renewedAt time.Time
	size      uint64
	// storedParts is the set of stored parts.
	storedParts partSet
	// key encrypts all of the parts, unless it is 0.
	key encryption.KeyID
}

// describeUpload encodes or decodes an upload's row.
func describeUpload(f *codec.Fields, u *uploadRow) {
	codec.Message(f, 1, &u.submitter, event.DescribeSubmitter)
	f.Time(2, &u.renewedAt)
	f.Uint64(3, &u.size)
	f.Bytes(4, (*[]byte)(&u.storedParts))
	event.DescribeKeyID(f, 5, &u.key) // format version 11
}

// add records that part n, of the given size, is stored.
func (u *uploadRow) add(n uint32, size int) {
	u.storedParts = u.storedParts.with(n)
	u.size += uint64(size)
}

// isComplete reports whether exactly the parts 0 to count-1 are stored, with the given total size.
func (u *uploadRow) isComplete(count uint32, size int64) bool {
	var recorded, next uint32
	u.storedParts.each(func(n uint32) {
		recorded++
		next = n + 1
	})
	return recorded == count && next == count && u.size == uint64(size)
}

// readRow reads and decodes a row, or returns false if it does not exist. It panics if the row is corrupt or
// of another version, because continuing would be unsafe.
func readRow[T any](r Reader, key []byte, describe func(*codec.Fields, *T)) (*T, bool) {
	row, ok := r.Get(key)
	if !ok {
		return nil, false
	}
	v := decodeRow(key, row, describe)
	return &v, true
}

// decodeRow decodes a row. It panics if the row is corrupt.
func decodeRow[T any](key, row []byte, describe func(*codec.Fields, *T)) T {
	var v T
	panicIfCorrupt(key, codec.Decode(row, &v, describe))
	return v
}

// panicIfCorrupt panics if decoding the row with the given key failed.
func panicIfCorrupt(key []byte, err error) {
	if err != nil {
		panic(fmt.Sprintf("internal error: row %q of the queue's database cannot be read: %v", key, err))
	}
}
