package state

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/event/codec"
	"quorumta/queue/state/keys"
	"quorumta/queue/state/roster"
)

// draft holds a group's uncommitted changes to a message. Nothing is written until the whole group has been
// validated.
type draft struct {
	f  *applier
	id mail.MessageID
	at time.Time
	// st is the status with the changes so far.
	st status
	// accepted is set if this group creates the message, and upload if its content arrived in parts.
	accepted *event.Accepted
	upload   *upload
	// due, free and counts are the stored values, before the changes.
	due    time.Time
	free   uint32
	counts Counts
	// claims and records are those that the group adds.
	claims  []*event.Claimed
	records [][]byte
	// staleDedupKey is a deduplication row to delete with the message.
	staleDedupKey []byte
	// withdrawn is a journal report to remove with the message.
	withdrawn mail.MessageID
}

// loadDraft returns a draft of a queued message, or false if the message is not queued.
func (f *applier) loadDraft(id mail.MessageID, at time.Time) (*draft, bool) {
	key := f.key.ID(keys.Status, id)
	row, ok := f.r.Get(key)
	if !ok {
		return nil, false
	}
	d := f.newDraft(id, at)
	mustRead(key, codec.Get(&f.in, row, &d.st, describeStatus))
	sum := d.st.roster.Summarize()
	d.due, d.free, d.counts = d.st.due(sum), d.st.free, d.st.counts(sum, f.shard.era)
	return d, true
}

// newDraft returns an empty draft for a message.
func (f *applier) newDraft(id mail.MessageID, at time.Time) *draft {
	d := &draft{f: f, id: id, at: at}
	d.st.roster.Of(id, roster.Source{Rows: f.r, In: &f.in})
	return d
}

// accept validates an Accepted event and returns the draft of the new message.
func (f *applier) accept(a *event.Accepted, at time.Time) (*draft, Result) {
	inline := a.Parts == 0
	switch {
	case a.ID == "", len(a.Envelope.Recipients) == 0, a.Size < 0, a.Parts > maxParts, !validTreatments(a),
		inline && (a.Size != int64(len(a.Content)) || a.Size > event.MaxPart),
		!inline && len(a.Content) != 0:
		return nil, Malformed
	}
	if who, known := f.lookupID(a.ID); known {
		return nil, who.resultForAccepted(a)
	}
	if f.checkResubmission(a, at) {
		return nil, Repeated
	}
	u, ok := readRow(f.r, f.key.ID(keys.Upload, a.ID), describeUpload)
	switch {
	case ok && (inline || u.submitter != a.Submitter):
		return nil, Conflict
	case !inline && (!ok || !u.complete(a.Parts, a.Size)):
		return nil, Missing
	}
	d := f.newDraft(a.ID, at)
	d.accepted, d.upload = a, u
	d.st.size, d.st.parts = a.Size, max(a.Parts, 1)
	d.st.application, d.st.keep = applicationNumber(a.Application.Name), a.Keep
	if f.shard.suspends(0) {
		d.st.free = f.shard.era
	}
	d.st.roster.Expect(len(a.Envelope.Recipients))
	for range a.Envelope.Recipients {
		d.st.roster.Add(Recipient{Due: timeOrDefault(a.Due, at)})
	}
	d.applyPolicyHolds(a.Treatments)
	f.bare = *a
	f.bare.Content = nil
	d.records = append(d.records, f.encodeRecord(at, &f.bare))
	return d, Applied
}

// resultForAccepted returns the result of an Accepted whose ID is already in use: Duplicate if the submitter
// and digest match, Abandoned if the submitter abandoned it, and otherwise Conflict.
func (i identity) resultForAccepted(a *event.Accepted) Result {
	switch {
	case i.abandoned && i.submitter == a.Submitter:
		return Abandoned
	case i.submitter == a.Submitter && i.digest == a.Digest:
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
func (f *applier) encodeRecord(at time.Time, e event.Event) []byte {
	f.entry = Record{At: at, Term: f.term, Event: e}
	return codec.Put(&f.out, &f.entry, describeRecord)
}

// commit writes a draft's changes, each row once regardless of the number of events. It closes the message if
// all recipients have completed.
func (f *applier) commit(d *draft) {
	if d.isNew() {
		f.storeNewMessage(d)
	}
	if d.staleDedupKey != nil {
		f.w.Delete(d.staleDedupKey)
	}
	sum := d.st.roster.Summarize()
	f.shard.counts.subtract(d.counts)
	f.releaseClaims(d, sum)
	f.insertClaims(d)
	if d.st.application != 0 {
		f.indexRecords(d)
	}
	if sum.Open == 0 {
		f.closeMessage(d)
		return
	}
	f.shard.counts.add(d.st.counts(sum, f.shard.era))
	for _, row := range d.records {
		f.w.Insert(f.key.Record(d.id, d.st.records), row)
		d.st.records++
	}
	f.reschedule(d, d.st.due(sum))
	d.st.roster.Write(f.w, &f.key, &f.out)
	put := f.w.Set
	if d.isNew() {
		put = f.w.Insert
	}
	put(f.key.ID(keys.Status, d.id), codec.Put(&f.out, &d.st, describeStatus))
}

// storeNewMessage stores a new message's deduplication key and its content, or takes over its upload.
func (f *applier) storeNewMessage(d *draft) {
	if d.accepted.Key != (event.Key{}) {
		f.storeDedupKey(d)
	}
	if d.upload == nil {
		f.w.Insert(f.key.Numbered(keys.Content, d.id, 0), d.accepted.Content)
		return
	}
	f.w.Delete(f.key.ID(keys.Upload, d.id))
	f.shard.counts.Uploads--
}

// releaseClaims removes recipients that are no longer in flight from the claims index.
func (f *applier) releaseClaims(d *draft, sum roster.Summary) {
	f.flights = f.flights[:0]
	d.st.roster.Landed(func(number uint32) {
		if !slices.Contains(f.flights, number) {
			f.flights = append(f.flights, number)
		}
	})
	for _, number := range f.flights {
		f.claim = Claim{}
		if sum.Flying > 0 { // otherwise no recipient remains, and the row need not be read
			key := f.key.Numbered(keys.Claim, d.id, number)
			row, ok := f.r.Get(key)
			if !ok {
				panic("internal error: a delivery attempt of message " + string(d.id) + " is missing from the queue's database")
			}
			mustRead(key, codec.Get(&f.in, row, &f.claim, describeClaim))
		}
		f.putClaim(d, number, f.w.Set)
	}
}

// insertClaims adds the draft's new claims to the claims index.
func (f *applier) insertClaims(d *draft) {
	for _, e := range d.claims {
		f.claim = Claim{Recipients: slices.Clone(e.Recipients), By: e.By, Term: f.term, At: d.at}
		f.putClaim(d, e.Number, f.w.Insert)
	}
}

// putClaim writes f.claim with put, omitting recipients that have left the attempt. It deletes the row if none
// remain.
func (f *applier) putClaim(d *draft, number uint32, put func(key, value []byte)) {
	f.claim.Recipients = slices.DeleteFunc(f.claim.Recipients, func(n uint32) bool {
		return d.st.roster.Left(n, number)
	})
	key := f.key.Numbered(keys.Claim, d.id, number)
	if len(f.claim.Recipients) == 0 {
		f.w.Delete(key)
		return
	}
	put(key, codec.Put(&f.out, &f.claim, describeClaim))
}

// reschedule moves the message's row in the due index. A zero due time removes it.
func (f *applier) reschedule(d *draft, due time.Time) {
	if due.Equal(d.due) && d.st.free == d.free {
		return
	}
	if !d.due.IsZero() {
		f.w.Delete(f.key.Due(d.free, d.due, d.id))
	}
	if !due.IsZero() {
		f.w.Insert(f.key.Due(d.st.free, due, d.id), nil)
	}
}

// closeMessage moves a completed message's history to the closed history, and deletes its other rows except
// for retained content.
func (f *applier) closeMessage(d *draft) {
	rows := slices.Grow(f.closed.rows[:0], int(d.st.records)+len(d.records))
	for n := range d.st.records {
		rows = append(rows, f.recordRow(d.id, n))
		f.w.Delete(f.key.Record(d.id, n))
	}
	f.closed.rows = append(rows, d.records...)
	f.completed = append(f.completed, d.id)
	f.storeClosedHistory(d.id, d.at)
	if d.st.keep {
		f.retainContent(d)
	} else {
		f.deleteContent(d.id, d.st.parts)
	}
	d.st.roster.Erase(f.w, &f.key)
	f.reschedule(d, time.Time{})
	f.w.Delete(f.key.ID(keys.Status, d.id))
}

// storeClosedHistory writes f.closed as the message's closed history, under closedDay.
func (f *applier) storeClosedHistory(id mail.MessageID, at time.Time) {
	day := closedDay(id, at)
	f.w.Set(f.key.Closed(day, id), codec.Put(&f.out, &f.closed, describeRecords))
	clear(f.closed.rows) // do not retain rows that may be large
	if i, ok := slices.BinarySearch(f.shard.days, day); !ok {
		f.shard.days = slices.Insert(f.shard.days, i, day)
	}
}

// closedDay returns the day under which a closed history is stored: the day of completion or, if clocks
// disagreed, the later day in the ID.
func closedDay(id mail.MessageID, at time.Time) uint32 {
	return max(keys.DayOf(at), keys.DayOf(id.Time()))
}

// due returns the message's time in the due index, or zero if it has no row there.
func (s *status) due(sum roster.Summary) time.Time {
	if s.held {
		return time.Time{}
	}
	return sum.Due
}

// counts returns the message's contribution to the shard's counters in the era.
func (s *status) counts(sum roster.Summary, era uint32) Counts {
	c := Counts{Messages: 1, Held: boolToCount(s.held || sum.Held > 0), InFlight: boolToCount(sum.Flying > 0), Content: uint64(s.size)}
	if era > 0 && s.free == era {
		c.Free, c.FreeHeld = 1, c.Held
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
