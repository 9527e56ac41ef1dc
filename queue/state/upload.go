package state

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// maxParts limits a message to 16 GiB of content.
const maxParts = 1 << 16

// storePart applies a BodyPart event. A part for a message that the same submitter has already completed is a
// Duplicate. A part under another key than the earlier ones is a Conflict, which makes the submitter start again.
func (ap *entryApplier) storePart(id mail.MessageID, p *event.BodyPart, at time.Time) Result {
	if p.N >= maxParts || p.PlainSize() == 0 || !isValidChunk(p.Content, int64(p.PlainSize()), p.KeyID) {
		return Malformed
	}
	u, ok := readRow(ap.r, ap.key.ID(keys.Upload, id), describeUpload)
	if !ok {
		if existing, found := ap.lookupID(id); found {
			return existing.resultFor(p.Submitter, Duplicate)
		}
		u = &uploadRow{submitter: p.Submitter, key: p.KeyID}
		ap.shard.counts.Uploads++
		ap.shard.countKey(u.key, keyUseChange{uploads: 1})
	}
	if u.submitter != p.Submitter || u.key != p.KeyID {
		return Conflict
	}
	if u.storedParts.has(p.N) {
		return Duplicate
	}
	ap.w.Insert(ap.key.Numbered(keys.Content, id, p.N), p.Content)
	u.add(p.N, p.PlainSize())
	u.renewedAt = at
	put := ap.w.Set
	if !ok {
		put = ap.w.Insert
	}
	put(ap.key.ID(keys.Upload, id), codec.EncodeWith(&ap.encoder, u, describeUpload))
	return Applied
}

// renewUpload applies a RenewedAt event, which postpones the upload's expiry.
func (ap *entryApplier) renewUpload(id mail.MessageID, e *event.Renewed, at time.Time) Result {
	u, ok := readRow(ap.r, ap.key.ID(keys.Upload, id), describeUpload)
	switch {
	case !ok:
		return UnknownMessage
	case u.submitter != e.Submitter:
		return Conflict
	}
	u.renewedAt = at
	ap.w.Set(ap.key.ID(keys.Upload, id), codec.EncodeWith(&ap.encoder, u, describeUpload))
	return Applied
}

// abandon cancels an ID before it becomes a message, and deletes its upload. The ID is recorded in the closed
// history, so that a later Accepted is rejected.
func (ap *entryApplier) abandon(id mail.MessageID, e *event.Abandoned, at time.Time) Result {
	if existing, found := ap.lookupID(id); found {
		if existing.abandoned && existing.submitter == e.Submitter {
			return Duplicate
		}
		return existing.resultFor(e.Submitter, Stale)
	}
	u, ok := readRow(ap.r, ap.key.ID(keys.Upload, id), describeUpload)
	if ok && u.submitter != e.Submitter {
		return Conflict
	}
	if ok {
		ap.dropUpload(id, u)
	}
	ap.closedRecords.rows = append(ap.closedRecords.rows[:0], ap.encodeRecord(at, e))
	ap.storeCompletedHistory(id, at)
	return Applied
}

// sweepUploads deletes unfinished uploads. It returns Stale, and deletes none, if one no longer exists.
func (ap *entryApplier) sweepUploads(e *event.Swept) Result {
	if len(e.IDs) == 0 {
		return Malformed
	}
	uploads := make([]*uploadRow, len(e.IDs))
	for i, id := range e.IDs {
		if slices.Contains(e.IDs[:i], id) {
			return Malformed
		}
		u, ok := readRow(ap.r, ap.key.ID(keys.Upload, id), describeUpload)
		if !ok {
			return Stale
		}
		uploads[i] = u
	}
	for i, id := range e.IDs {
		ap.dropUpload(id, uploads[i])
	}
	return Applied
}

// dropUpload deletes an upload and its parts.
func (ap *entryApplier) dropUpload(id mail.MessageID, u *uploadRow) {
	u.storedParts.each(func(n uint32) { ap.w.Delete(ap.key.Numbered(keys.Content, id, n)) })
	ap.w.Delete(ap.key.ID(keys.Upload, id))
	ap.shard.counts.Uploads--
	ap.shard.countKey(u.key, keyUseChange{uploads: -1})
}

// pruneHistory deletes one day's completed history. IDs remain known for at least an hour after completion,
// regardless of the retention (PROTOCOL 17).
func (ap *entryApplier) pruneHistory(e *event.Pruned, at time.Time) Result {
	if at.Before(keys.DayEnd(e.Day).Add(time.Hour)) {
		return Malformed
	}
	i, ok := slices.BinarySearch(ap.shard.days, e.Day)
	if !ok {
		return Stale
	}
	ap.carryOverUndelivered(e.Day)
	ap.w.DeleteRange(keys.CompletedKey(e.Day, ""), keys.CompletedKey(e.Day+1, ""))
	ap.shard.days = slices.Delete(ap.shard.days, i, i+1)
	ap.pruneAppEvents(e.Day)
	ap.pruneTotals()
	return Applied
}

// submissionIdentity distinguishes a repeated proposal from an ID collision.
type submissionIdentity struct {
	submitter event.Submitter
	digest    event.Digest
	abandoned bool
	encrypted bool
}

// resultFor returns the result of a submitter's event about an ID that is in use: Conflict for another
// submitter, Abandoned for an abandoned ID, and otherwise ifSameSubmitter.
func (i submissionIdentity) resultFor(s event.Submitter, ifSameSubmitter Result) Result {
	switch {
	case i.submitter != s:
		return Conflict
	case i.abandoned:
		return Abandoned
	}
	return ifSameSubmitter
}

// lookupID returns the identity behind an ID that is queued, completed or abandoned, and false for an unused
// ID.
func (ap *entryApplier) lookupID(id mail.MessageID) (submissionIdentity, bool) {
	row, ok := ap.r.Get(ap.key.ID(keys.Message, id))
	if !ok {
		_, completedRecords, completed := ap.findCompletedHistory(id)
		if !completed {
			return submissionIdentity{}, false
		}
		row = completedRecords.rows[0]
	}
	record := decodeRow([]byte(id), row, describeRecord)
	switch e := record.Event.(type) {
	case *event.Accepted:
		return submissionIdentity{submitter: e.Submitter, digest: e.Digest, encrypted: e.IsEncrypted()}, true
	case *event.Abandoned:
		return submissionIdentity{submitter: e.Submitter, abandoned: true}, true
	case *event.EntrySet, *event.EntryDeleted:
		return submissionIdentity{}, true
	}
	panic("internal error: the history of message " + string(id) + " does not begin with its acceptance")
}

// findCompletedHistory returns a completed message's records and the day that they are stored under. That day is
// never earlier than the one in the ID, so earlier days are skipped.
func (ap *entryApplier) findCompletedHistory(id mail.MessageID) (day uint32, completedRecords *historyRow, ok bool) {
	i, _ := slices.BinarySearch(ap.shard.days, keys.DayOf(id.Time()))
	for _, day := range ap.shard.days[i:] {
		if completedRecords, ok := readRow(ap.r, ap.key.Completed(day, id), describeHistoryRow); ok {
			return day, completedRecords, true
		}
	}
	return 0, nil, false
}

// partSet is an immutable bitmap of an upload's stored parts, lowest bit first.
type partSet []byte

// has reports whether part n is in the set.
func (s partSet) has(n uint32) bool { return int(n/8) < len(s) && s[n/8]&(1<<(n%8)) != 0 }

// with returns a copy of the set that includes part n.
func (s partSet) with(n uint32) partSet {
	s = slices.Clone(s)
	if grow := int(n/8) + 1 - len(s); grow > 0 {
		s = append(s, make([]byte, grow)...)
	}
	s[n/8] |= 1 << (n % 8)
	return s
}

// each calls f for each part in the set, in ascending order.
func (s partSet) each(f func(n uint32)) {
	for n := range uint32(len(s) * 8) {
		if s.has(n) {
			f(n)
		}
	}
}
