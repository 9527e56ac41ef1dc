package state

import (
	"bytes"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// The index of failed mail lists the messages that BounceLink.KeepFailed retains: first those that are still queued for
// other recipients, and then the completed ones, oldest first. A message in it is not in the index of retained content.

// firstCompletedFailure returns the key at which the completed messages start.
func firstCompletedFailure() []byte {
	return new(keys.Buffer).Timed(keys.Failed, time.UnixMilli(1), "")
}

// EachFailedAfter calls f for the messages in the index of failed mail after the given element. The zero value starts
// at the beginning. Ended is the Unix epoch for a queued message.
func EachFailedAfter(r Reader, after RetainedContent, f func(RetainedContent) bool) {
	scanRetained(r, keys.After(new(keys.Buffer).Timed(keys.Failed, after.CompletedAt, after.ID)), []byte{keys.Failed + 1}, f)
}

// eachCompletedFailure calls f for the completed messages in the index of failed mail, oldest first.
func eachCompletedFailure(r Reader, f func(RetainedContent) bool) {
	scanRetained(r, firstCompletedFailure(), []byte{keys.Failed + 1}, f)
}

// OldestFailed returns the timestamp at which the oldest message in the index of failed mail completed, or the zero
// time if none has.
func OldestFailed(r Reader) (completedAt time.Time) {
	eachCompletedFailure(r, func(k RetainedContent) bool {
		completedAt = k.CompletedAt
		return false
	})
	return completedAt
}

// A record of more than minMemoized bytes has so many recipients that it must not be decoded for each of their failures.
const minMemoized = 4 << 10

// acceptedMemo is a large Accepted record, and its event without the recipients.
type acceptedMemo struct {
	row   []byte
	event *event.Accepted
}

// acceptedOf returns the Accepted event of a draft's message. It may lack the recipients.
func (ap *entryApplier) acceptedOf(d *draft) *event.Accepted {
	if d.isNew() {
		return d.accepted
	}
	row := ap.recordRow(d.id, 0)
	if bytes.Equal(row, ap.lastAccepted.row) {
		return ap.lastAccepted.event
	}
	if len(row) <= minMemoized {
		return decodeRow([]byte(d.id), row, describeRecord).Event.(*event.Accepted)
	}
	row = bytes.Clone(row)
	a := decodeRow([]byte(d.id), row, describeRecord).Event.(*event.Accepted)
	a.Envelope.Recipients = nil
	ap.lastAccepted = acceptedMemo{row, a}
	return a
}

// indexFailure adds a queued message to the index of failed mail, if one of our own clients sent it.
func (ap *entryApplier) indexFailure(d *draft) {
	if !d.status.keepFailed && ap.acceptedOf(d).OwnClient {
		d.status.keepFailed = true
		ap.w.Set(ap.key.Timed(keys.Failed, time.Time{}, d.id), d.status.retainedRow())
	}
}

// unindexFailure deletes the row that indexFailure has added.
func (ap *entryApplier) unindexFailure(id mail.MessageID) {
	ap.w.Delete(ap.key.Timed(keys.Failed, time.Time{}, id))
}

// retainFailed adds a completed message to the index of failed mail.
func (ap *entryApplier) retainFailed(d *draft) {
	ap.retainContent(keys.Failed, d)
	if !d.status.hadUndelivered || d.status.retainContent {
		return
	}
	if u := readUndelivered(ap.r, d.id); u != nil {
		u.indexedAt = d.at
		ap.putUndelivered(u)
	}
}

// releaseFailed removes an undelivered message from the index of failed mail, so that an operator who dismisses it
// deletes its content. A message with Accepted.RetainContent stays.
func (ap *entryApplier) releaseFailed(id mail.MessageID, at time.Time) {
	u := readUndelivered(ap.r, id)
	if u == nil || u.SoleHolder {
		return
	}
	if !u.indexedAt.IsZero() {
		ap.w.Delete(ap.key.Timed(keys.Failed, u.indexedAt, id))
		ap.handOverContent(id)
		return
	}
	if d, queued := ap.loadDraft(id, at); queued && d.status.keepFailed && !d.status.retainContent {
		d.status.keepFailed = false
		ap.unindexFailure(id)
		ap.commit(d)
	}
}

// IsListedAsRetained reports whether the message is also in the index of retained content or of failed mail.
func (u *Undelivered) IsListedAsRetained(r Reader) bool {
	if _, queued := PhaseOf(r, u.ID, 0); !queued {
		return !u.SoleHolder
	}
	_, listed := r.Get(new(keys.Buffer).Timed(keys.Failed, time.Time{}, u.ID))
	return listed
}
