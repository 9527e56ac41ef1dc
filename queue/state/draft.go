package state

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// draft holds a group's uncommitted changes to a message. Nothing is written until the whole group has been
// validated.
type draft struct {
	applier *entryApplier
	id      mail.MessageID
	at      time.Time
	// status is the status with the changes so far.
	status messageStatus
	// accepted is set if this group creates the message, and upload if its content arrived in parts.
	accepted *event.Accepted
	upload   *uploadRow
	// due, exemptEra and counts are the stored values, before the changes.
	due       time.Time
	exemptEra uint32
	counts    Counts
	// claims and records are those that the group adds.
	claims  []*event.Claimed
	records [][]byte
	// staleDedupKey is a deduplication row to delete with the message.
	staleDedupKey []byte
	// withdrawn is a journal report to remove with the message.
	withdrawn mail.MessageID
	// failed lists the recipients that the group fails, and for which the message is to be retained.
	failed []uint32
	// removed is set if the group removes the message, whose content is then never retained.
	removed bool
	// changes lists the group's changes to the counts of mail.
	changes []Change
}

// loadDraft returns a draft of a queued message, or false if the message is not queued.
func (ap *entryApplier) loadDraft(id mail.MessageID, at time.Time) (*draft, bool) {
	key := ap.key.ID(keys.Status, id)
	row, ok := ap.r.Get(key)
	if !ok {
		return nil, false
	}
	d := ap.newDraft(id, at)
	panicIfCorrupt(key, codec.DecodeWith(&ap.decoder, row, &d.status, describeStatus))
	sum := d.status.recipients.Summarize()
	d.due = d.status.due(sum)
	d.exemptEra = d.status.exemptEra
	d.counts = d.status.counts(sum, ap.shard.era)
	return d, true
}

// newDraft returns an empty draft for a message, which is valid until the end of the group.
func (ap *entryApplier) newDraft(id mail.MessageID, at time.Time) *draft {
	d := &ap.firstDraft
	if d.applier != nil { // the group changes several messages
		d = new(draft)
	}
	d.applier = ap
	d.id = id
	d.at = at
	d.status.recipients.Bind(id, rowSource{Rows: ap.r, Decoder: &ap.decoder})
	return d
}

// reset empties the draft for the next group.
func (d *draft) reset() {
	clear(d.claims)
	clear(d.records)
	clear(d.changes)
	*d = draft{claims: d.claims[:0], records: d.records[:0], changes: d.changes[:0]}
}

// accept validates an Accepted event and returns the draft of the new message.
func (ap *entryApplier) accept(a *event.Accepted, at time.Time) (*draft, Result) {
	inline := a.Parts == 0 // the content is in the event, not in an upload
	switch {
	case a.ID == "", len(a.Envelope.Recipients) == 0, a.Size < 0, a.Parts > maxParts, !hasValidPolicyActions(a),
		inline && !isValidChunk(a.Content, a.Size, a.Encryption.Key),
		!inline && len(a.Content) != 0:
		return nil, Malformed
	}
	if existing, found := ap.lookupID(a.ID); found {
		return nil, existing.resultForAccepted(a)
	}
	if ap.checkResubmission(a, at) {
		return nil, Resubmitted
	}
	u, ok := readRow(ap.r, ap.key.ID(keys.Upload, a.ID), describeUpload)
	switch {
	case ok && (inline || u.submitter != a.Submitter):
		return nil, Conflict
	case !inline && (!ok || !u.isComplete(a.Parts, a.Size) || u.key != a.Encryption.Key):
		return nil, MissingParts
	}
	d := ap.newDraft(a.ID, at)
	d.accepted = a
	d.upload = u
	d.status.size = a.Size
	d.status.parts = max(a.Parts, 1)
	d.status.retainContent = a.RetainContent
	d.status.key = a.Encryption.Key
	d.status.setApplications(a)
	// A suspension applies only to the messages that were queued before it began.
	if ap.shard.suspends(0) {
		d.status.exemptEra = ap.shard.era
	}
	d.addChange(Change{Messages: 1})
	d.status.recipients.Reserve(len(a.Envelope.Recipients))
	for i := range a.Envelope.Recipients {
		d.addRecipient(Recipient{Copy: a.Envelope.Recipients[i].Copy, Due: timeOrDefault(a.Due, at)})
	}
	d.applyPolicyHolds(a.PolicyActions)
	ap.acceptedWithoutContent = *a
	ap.acceptedWithoutContent.Content = nil
	d.records = append(d.records, ap.encodeRecord(at, &ap.acceptedWithoutContent))
	return d, Applied
}

// resultForAccepted returns the result of an Accepted whose ID is already in use: Duplicate if the submitter
// and digest match, Abandoned if the submitter abandoned it, and otherwise Conflict. An encrypted message has no
// readable digest, and encryption may have been turned on between two proposals, so then the submitter decides.
func (i submissionIdentity) resultForAccepted(a *event.Accepted) Result {
	switch {
	case i.abandoned && i.submitter == a.Submitter:
		return Abandoned
	case i.submitter == a.Submitter && (i.digest == a.Digest || i.encrypted || a.IsEncrypted()):
		return Duplicate
	}
	return Conflict
}

// timeOrDefault returns t, or at if t is zero.
func timeOrDefault(t, at time.Time) time.Time {
	if t.IsZero() {
		return at
	}
	return t
}

// isNew reports whether this group creates the message.
func (d *draft) isNew() bool { return d.accepted != nil }

// encodeRecord returns the encoded history record of an event.
func (ap *entryApplier) encodeRecord(at time.Time, e event.Event) []byte {
	ap.record = Record{At: at, Term: ap.term, Event: e}
	return codec.EncodeWith(&ap.encoder, &ap.record, describeRecord)
}

// commit writes a draft's changes, each row once regardless of the number of events. It closes the message if
// all recipients have completed.
func (ap *entryApplier) commit(d *draft) {
	if d.isNew() {
		ap.storeNewMessage(d)
	}
	if d.staleDedupKey != nil {
		ap.w.Delete(d.staleDedupKey)
	}
	sum := d.status.recipients.Summarize()
	ap.shard.counts.subtract(d.counts)
	ap.releaseClaims(d, sum)
	ap.insertClaims(d)
	ap.indexRecords(d)
	ap.updateTotals(d)
	if sum.Queued == 0 {
		ap.completeMessage(d)
		return
	}
	ap.shard.counts.add(d.status.counts(sum, ap.shard.era))
	for _, row := range d.records {
		ap.w.Insert(ap.key.Record(d.id, d.status.recordCount), row)
		d.status.recordCount++
	}
	ap.reschedule(d, d.status.due(sum))
	d.status.recipients.Write(ap.w, &ap.key, &ap.encoder)
	put := ap.w.Set
	if d.isNew() {
		put = ap.w.Insert
	}
	put(ap.key.ID(keys.Status, d.id), codec.EncodeWith(&ap.encoder, &d.status, describeStatus))
}

// storeNewMessage stores a new message's deduplication key and its content, or takes over its upload.
func (ap *entryApplier) storeNewMessage(d *draft) {
	if d.accepted.DedupKey != (event.DedupKey{}) {
		ap.storeDedupKey(d)
	}
	ap.shard.countKey(d.status.key, keyUseChange{queued: 1})
	if d.upload == nil {
		ap.w.Insert(ap.key.Numbered(keys.Content, d.id, 0), d.accepted.Content)
		return
	}
	ap.w.Delete(ap.key.ID(keys.Upload, d.id))
	ap.shard.counts.Uploads--
	ap.shard.countKey(d.upload.key, keyUseChange{uploads: -1})
}

// releaseClaims removes recipients that are no longer in flight from the claims index.
func (ap *entryApplier) releaseClaims(d *draft, sum recipientSummary) {
	ap.inFlight = ap.inFlight[:0]
	d.status.recipients.EachEndedAttempt(func(number uint32) {
		if !slices.Contains(ap.inFlight, number) {
			ap.inFlight = append(ap.inFlight, number)
		}
	})
	for _, number := range ap.inFlight {
		ap.claim = Claim{}
		if sum.InFlight > 0 { // otherwise no recipient remains, and the row need not be read
			key := ap.key.Numbered(keys.Claim, d.id, number)
			row, ok := ap.r.Get(key)
			if !ok {
				panic("internal error: a delivery attempt of message " + string(d.id) + " is missing from the queue's database")
			}
			panicIfCorrupt(key, codec.DecodeWith(&ap.decoder, row, &ap.claim, describeClaim))
		}
		ap.putClaim(d, number, ap.w.Set)
	}
}

// insertClaims adds the draft's new claims to the claims index.
func (ap *entryApplier) insertClaims(d *draft) {
	for _, e := range d.claims {
		ap.claim = Claim{Recipients: slices.Clone(e.Recipients), By: e.By, Term: ap.term, At: d.at}
		ap.putClaim(d, e.Number, ap.w.Insert)
	}
}

// putClaim writes ap.claim with put, omitting recipients that have left the attempt. It deletes the row if none
// remain.
func (ap *entryApplier) putClaim(d *draft, number uint32, put func(key, value []byte)) {
	ap.claim.Recipients = slices.DeleteFunc(ap.claim.Recipients, func(n uint32) bool {
		return d.status.recipients.HasLeftAttempt(n, number)
	})
	key := ap.key.Numbered(keys.Claim, d.id, number)
	if len(ap.claim.Recipients) == 0 {
		ap.w.Delete(key)
		return
	}
	put(key, codec.EncodeWith(&ap.encoder, &ap.claim, describeClaim))
}

// reschedule moves the message's row in the due index. A zero due time removes it. Each suspension of the shard has its
// own due index, so the row also moves when the message is exempted from one.
func (ap *entryApplier) reschedule(d *draft, due time.Time) {
	if due.Equal(d.due) && d.status.exemptEra == d.exemptEra {
		return
	}
	if !d.due.IsZero() {
		ap.w.Delete(ap.key.Due(d.exemptEra, d.due, d.id))
	}
	if !due.IsZero() {
		ap.w.Insert(ap.key.Due(d.status.exemptEra, due, d.id), nil)
	}
}

// completeMessage moves a completed message's history to the completed history, and deletes its other rows except
// for retained content.
func (ap *entryApplier) completeMessage(d *draft) {
	rows := slices.Grow(ap.closedRecords.rows[:0], int(d.status.recordCount)+len(d.records))
	for n := range d.status.recordCount {
		rows = append(rows, ap.recordRow(d.id, n))
		ap.w.Delete(ap.key.Record(d.id, n))
	}
	ap.closedRecords.rows = append(rows, d.records...)
	ap.completed = append(ap.completed, d.id)
	ap.storeCompletedHistory(d.id, d.at)
	ap.shard.countKey(d.status.key, keyUseChange{queued: -1})
	if d.removed && d.status.hadUndelivered {
		ap.dismiss(d.id)
	}
	if d.status.keepFailed {
		ap.unindexFailure(d.id)
	}
	switch {
	case d.status.keepFailed && !d.removed:
		ap.retainFailed(d)
	case d.status.retainContent:
		ap.retainContent(keys.Retained, d)
	case d.status.hadUndelivered && ap.handOverContent(d.id):
		ap.shard.countKey(d.status.key, keyUseChange{retained: 1})
	default:
		ap.deleteContent(d.id, d.status.parts)
	}
	d.status.recipients.DeleteRows(ap.w, &ap.key)
	ap.reschedule(d, time.Time{})
	ap.w.Delete(ap.key.ID(keys.Status, d.id))
}

// storeCompletedHistory writes ap.closedRecords as the message's completed history, under completionDay.
func (ap *entryApplier) storeCompletedHistory(id mail.MessageID, at time.Time) {
	day := completionDay(id, at)
	ap.w.Set(ap.key.Completed(day, id), codec.EncodeWith(&ap.encoder, &ap.closedRecords, describeHistoryRow))
	clear(ap.closedRecords.rows) // do not retain rows that may be large
	if i, ok := slices.BinarySearch(ap.shard.days, day); !ok {
		ap.shard.days = slices.Insert(ap.shard.days, i, day)
	}
}

// completionDay returns the day under which a completed history is stored: the day of completion or, if clocks
// disagreed, the later day in the ID.
func completionDay(id mail.MessageID, at time.Time) uint32 {
	return max(keys.DayOf(at), keys.DayOf(id.Time()))
}

// due returns the message's time in the due index, or zero if it has no row there.
func (s *messageStatus) due(sum recipientSummary) time.Time {
	if s.held {
		return time.Time{}
	}
	return sum.Due
}

// counts returns the message's contribution to the shard's counters. currentEra is the number of the shard's latest
// suspension (one per restore from a backup), or 0 if it has never been suspended. The message counts as exempt if it
// was accepted or resumed during that suspension.
func (s *messageStatus) counts(recipients recipientSummary, currentEra uint32) Counts {
	c := Counts{Messages: 1, Held: boolToCount(s.held || recipients.Held > 0), InFlight: boolToCount(recipients.InFlight > 0), ContentBytes: uint64(s.size)}
	if currentEra > 0 && s.exemptEra == currentEra {
		c.Exempt = 1
		c.ExemptHeld = c.Held
	}
	return c
}

// boolToCount returns 1 for true and 0 for false.
func boolToCount(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
