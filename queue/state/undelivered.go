package state

import (
	"slices"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// Undelivered is a queued or completed message with failed recipients about whom its sender has not been told.
// Its content and history are retained. It is a dead letter if one of its bounces has failed.
type Undelivered struct {
	ID mail.MessageID `json:"ID"`
	// Owner is the message's application. Client is the address of its client, unless that has authenticated
	// or is recorded as our own.
	Owner  string `json:"Owner"`
	Client string `json:"Client"`
	Size   int64  `json:"Size"`
	// Waiting counts the bounces whose result is not recorded yet, and Failed those that did not arrive.
	Waiting uint32 `json:"Waiting"`
	Failed  uint32 `json:"Failed"`
	// Since is when a bounce last failed or, before that, when the first recipient did.
	Since time.Time `json:"Since"`
	// SoleHolder is set once neither the queue nor an index of retained messages needs the content.
	SoleHolder bool `json:"SoleHolder"`

	parts uint32
	key   encryption.KeyID
	// indexedAt is the time in the completed message's key in the index of failed mail, if releaseFailed may delete it.
	indexedAt time.Time
}

// IsDeadLetter reports whether a bounce of the message has failed.
func (u *Undelivered) IsDeadLetter() bool { return u.Failed > 0 }

// describeUndelivered encodes or decodes the row of an undelivered message.
func describeUndelivered(f *codec.Fields, u *Undelivered) {
	codec.String(f, 1, &u.Owner)
	codec.String(f, 2, &u.Client)
	f.Int64(3, &u.Size)
	f.Uint32(4, &u.Waiting)
	f.Uint32(5, &u.Failed)
	f.Time(6, &u.Since)
	f.Bool(7, &u.SoleHolder)
	f.Uint32(8, &u.parts)
	event.DescribeKeyID(f, 9, &u.key)
	f.Time(10, &u.indexedAt) // format version 13
}

// PendingBounce is a bounce of an undelivered message that has not reached the sender.
type PendingBounce struct {
	ID mail.MessageID
	// Recipients are the failed recipients that it reports, except those that have been resent.
	Recipients []uint32
	Failed     bool
}

// describePendingBounce encodes or decodes the row of an owed bounce.
func describePendingBounce(f *codec.Fields, b *PendingBounce) {
	f.Uint32s(1, &b.Recipients)
	f.Bool(2, &b.Failed)
}

// UndeliveredCounts counts a shard's undelivered messages, and the dead letters among them.
type UndeliveredCounts struct{ Messages, DeadLetters uint64 }

// describeUndeliveredCounts encodes or decodes the counters in the shard's row.
func describeUndeliveredCounts(f *codec.Fields, c *UndeliveredCounts) {
	f.Uint64(1, &c.Messages)
	f.Uint64(2, &c.DeadLetters)
}

// CountUndelivered returns the shard's counters of undelivered messages. It reads a single row.
func CountUndelivered(r Reader) UndeliveredCounts {
	return decodeRow(keys.ShardKey(), readRows(r, keys.ShardKey())[0], describeShard).undelivered
}

// LoadUndelivered returns an undelivered message, or nil if the message is not one.
func LoadUndelivered(r Reader, id mail.MessageID) *Undelivered {
	u := readUndelivered(r, id)
	if u != nil {
		u.Since = TimelineOf(r).ToWall(u.Since)
	}
	return u
}

// readUndelivered is LoadUndelivered without the conversion of timestamps.
func readUndelivered(r Reader, id mail.MessageID) *Undelivered {
	u, ok := readRow(r, keys.IDKey(keys.Undelivered, id), describeUndelivered)
	if ok {
		u.ID = id
	}
	return u
}

// EachUndelivered calls f for each undelivered message with an ID greater than after, in ascending order.
func EachUndelivered(r Reader, after mail.MessageID, f func(Undelivered) bool) {
	timeline := TimelineOf(r)
	r.Scan(keys.After(keys.IDKey(keys.Undelivered, after)), []byte{keys.Undelivered + 1}, func(k, row []byte) bool {
		u := decodeRow(k, row, describeUndelivered)
		u.ID = mail.MessageID(k[1:])
		u.Since = timeline.ToWall(u.Since)
		return f(u)
	})
}

// PendingBounces returns the bounces for which a message is retained.
func PendingBounces(r Reader, id mail.MessageID) []PendingBounce {
	var list []PendingBounce
	r.Scan(keys.PendingBounceKey(id, ""), keys.PendingBounceKey(id, "~"), func(k, row []byte) bool {
		b := decodeRow(k, row, describePendingBounce)
		b.ID = mail.MessageID(k[1+keys.IDLength:])
		list = append(list, b)
		return true
	})
	return list
}

// eachStoredContent calls f once for each completed message that still has content, for whichever reason.
func eachStoredContent(r Reader, f func(RetainedContent) bool) {
	more := true
	visit := func(k RetainedContent) bool {
		more = more && f(k)
		return more
	}
	eachRetained(r, time.Time{}, visit)
	eachCompletedFailure(r, visit)
	if !more {
		return
	}
	EachUndelivered(r, "", func(u Undelivered) bool {
		return !u.SoleHolder || f(RetainedContent{ID: u.ID, CompletedAt: u.Since, Parts: u.parts, Key: u.key})
	})
}

// recordFailure remembers the recipients that a failure event is about to complete, if it retains the message.
func (d *draft) recordFailure(e event.Event) {
	if link, _ := event.BounceLinkOf(e); !link.Retain {
		return
	}
	add := func(list []uint32, attempt uint32) {
		for _, n := range list {
			if r, ok := d.status.recipients.At(n); ok && inAttemptPredicate(attempt)(r) {
				d.failed = append(d.failed, n)
			}
		}
	}
	switch e := e.(type) {
	case *event.Failed:
		add(e.Recipients, e.Attempt.Number)
	case *event.Expired:
		add(e.Recipients, e.Attempt.Number)
	case *event.Bounced:
		selected := indexSet(e.Recipients)
		d.status.recipients.Each(func(n uint32, r *Recipient) {
			if r.Phase.IsQueued() && (len(selected) == 0 || selected[n]) {
				d.failed = append(d.failed, n)
			}
		})
	}
}

// retainForBounces records that the draft's message is retained until the new bounces have reached its sender.
// Mail with the null sender has nobody to tell, and is not retained.
func (ap *entryApplier) retainForBounces(d *draft, bounces []*draft) {
	if len(d.failed) == 0 || len(bounces) == 0 {
		return
	}
	u := readUndelivered(ap.r, d.id)
	if u == nil {
		a := ap.acceptedOf(d)
		if a.Envelope.From.IsNull() {
			return
		}
		u = &Undelivered{ID: d.id, Owner: a.Owner().String(), Size: d.status.size, Since: d.at, parts: d.status.parts, key: d.status.key}
		if a.Client.Login == "" && !a.OwnClient {
			u.Client = a.Client.IP
		}
		ap.shard.undelivered.Messages++
	}
	for _, bounce := range bounces {
		ap.putPendingBounce(u, PendingBounce{ID: bounce.id, Recipients: d.failed})
		u.Waiting++
	}
	ap.putUndelivered(u)
	d.status.hadUndelivered = true
}

// putPendingBounce writes the row of one of u's bounces.
func (ap *entryApplier) putPendingBounce(u *Undelivered, b PendingBounce) {
	ap.w.Set(keys.PendingBounceKey(u.ID, b.ID), codec.EncodeWith(&ap.encoder, &b, describePendingBounce))
}

// deletePendingBounce deletes the row of one of u's bounces. The caller must then call putUndelivered.
func (ap *entryApplier) deletePendingBounce(u *Undelivered, b PendingBounce) {
	ap.w.Delete(keys.PendingBounceKey(u.ID, b.ID))
	if !b.Failed {
		u.Waiting--
		return
	}
	u.Failed--
	if !u.IsDeadLetter() {
		ap.shard.undelivered.DeadLetters--
	}
}

// putUndelivered writes the row of u or, if no bounce is owed any longer, ends its retention.
func (ap *entryApplier) putUndelivered(u *Undelivered) {
	if u.Waiting+u.Failed > 0 {
		ap.w.Set(ap.key.ID(keys.Undelivered, u.ID), codec.EncodeWith(&ap.encoder, u, describeUndelivered))
		return
	}
	ap.w.Delete(ap.key.ID(keys.Undelivered, u.ID))
	ap.shard.undelivered.Messages--
	if u.SoleHolder {
		ap.deleteContent(u.ID, u.parts)
		ap.shard.countKey(u.key, keyUseChange{retained: -1})
	}
}

// handOverContent makes the row of an undelivered message the sole holder of its content. It returns false if
// the message has no such row.
func (ap *entryApplier) handOverContent(id mail.MessageID) bool {
	if ap.shard.undelivered.Messages == 0 {
		return false
	}
	u := readUndelivered(ap.r, id)
	if u == nil {
		return false
	}
	u.SoleHolder = true
	ap.putUndelivered(u)
	return true
}

// completeBounce applies a BounceCompleted event.
func (ap *entryApplier) completeBounce(id mail.MessageID, e *event.BounceCompleted, at time.Time) Result {
	u := readUndelivered(ap.r, id)
	if u == nil {
		return Stale
	}
	b, ok := readRow(ap.r, keys.PendingBounceKey(id, e.Bounce), describePendingBounce)
	if !ok || b.Failed {
		return Stale
	}
	b.ID = e.Bounce
	if e.Delivered {
		ap.deletePendingBounce(u, *b)
		ap.putUndelivered(u)
		return Applied
	}
	if !u.IsDeadLetter() {
		ap.shard.undelivered.DeadLetters++
	}
	b.Failed = true
	u.Waiting--
	u.Failed++
	u.Since = at
	ap.putPendingBounce(u, *b)
	ap.putUndelivered(u)
	return Applied
}

// applyDismissed applies a Dismissed event.
func (ap *entryApplier) applyDismissed(id mail.MessageID, e *event.Dismissed, at time.Time) Result {
	var result Result
	if len(e.Recipients) > 0 {
		selected := indexSet(e.Recipients)
		result = ap.releaseRecipients(id, func(n uint32) bool { return selected[n] })
	} else {
		if e.By != "" {
			ap.releaseFailed(id, at)
		}
		result = ap.dismiss(id)
	}
	if result != Applied || !e.Recorded {
		return result
	}
	if h, ok := ap.loadHistory(id, at); ok {
		ap.appendHistory(h, []event.Event{e})
	}
	return Applied
}

// indexSet returns a list of recipients as a set.
func indexSet(list []uint32) map[uint32]bool {
	set := make(map[uint32]bool, len(list))
	for _, n := range list {
		set[n] = true
	}
	return set
}

// dismiss ends the retention of an undelivered message.
func (ap *entryApplier) dismiss(id mail.MessageID) Result {
	return ap.releaseRecipients(id, func(uint32) bool { return true })
}

// releaseRecipients stops retaining a message for the recipients that match. It returns Stale if the message is
// not undelivered.
func (ap *entryApplier) releaseRecipients(id mail.MessageID, match func(n uint32) bool) Result {
	u := readUndelivered(ap.r, id)
	if u == nil {
		return Stale
	}
	for _, b := range PendingBounces(ap.r, id) {
		b.Recipients = slices.DeleteFunc(b.Recipients, match)
		if len(b.Recipients) == 0 {
			ap.deletePendingBounce(u, b)
		} else {
			ap.putPendingBounce(u, b)
		}
	}
	ap.putUndelivered(u)
	return Applied
}

// carryOverUndelivered copies the histories of undelivered messages from a day that is about to be pruned to the
// next one, because their content is useless without their envelopes.
func (ap *entryApplier) carryOverUndelivered(day uint32) {
	if ap.shard.undelivered.Messages == 0 {
		return
	}
	var ids []mail.MessageID
	ap.r.Scan([]byte{keys.Undelivered}, []byte{keys.Undelivered + 1}, func(k, _ []byte) bool {
		ids = append(ids, mail.MessageID(k[1:]))
		return true
	})
	for _, id := range ids {
		if completedRecords, ok := readRow(ap.r, ap.key.Completed(day, id), describeHistoryRow); ok {
			ap.closedRecords.rows = completedRecords.rows
			ap.storeCompletedHistory(id, keys.DayEnd(day))
		}
	}
}
