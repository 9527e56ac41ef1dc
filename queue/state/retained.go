package state

import (
	"encoding/binary"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// retainContent adds a completed message to the index of retained content or of failed mail, where Discarded finds it.
func (ap *entryApplier) retainContent(index byte, d *draft) {
	ap.w.Insert(ap.key.Timed(index, d.at, d.id), d.status.retainedRow())
	ap.shard.countKey(d.status.key, keyUseChange{retained: 1})
}

// retainedRow returns the message's value in the index of retained content or of failed mail.
func (s *messageStatus) retainedRow() []byte {
	row := binary.BigEndian.AppendUint32(nil, s.parts)
	if s.key != 0 {
		row = binary.BigEndian.AppendUint64(row, uint64(s.key))
	}
	return row
}

// deleteContent deletes all parts of a message's content.
func (ap *entryApplier) deleteContent(id mail.MessageID, parts uint32) {
	for n := range parts {
		ap.w.Delete(ap.key.Numbered(keys.Content, id, n))
	}
}

// discardRetained applies a Discarded event: it deletes the oldest retained content.
func (ap *entryApplier) discardRetained(e *event.Discarded) Result {
	first := []byte{keys.Retained}
	if e.Failed {
		if e.Before.UnixMilli() <= 0 { // the range would end before it begins
			return Stale
		}
		first = firstCompletedFailure()
	}
	index := first[0]
	var list []RetainedContent
	scanRetained(ap.r, first, new(keys.Buffer).Timed(index, e.Before, ""), func(k RetainedContent) bool {
		list = append(list, k)
		return len(list) < event.MaxDiscarded
	})
	if len(list) == 0 {
		return Stale
	}
	for _, k := range list {
		if ap.handOverContent(k.ID) {
			continue
		}
		ap.deleteContent(k.ID, k.Parts)
		ap.shard.countKey(k.Key, keyUseChange{retained: -1})
	}
	// Delete a range, or the next scan would have to skip one tombstone per row.
	last := list[len(list)-1]
	ap.w.DeleteRange(first, keys.After(ap.key.Timed(index, last.CompletedAt, last.ID)))
	return Applied
}

// RetainedContent describes the retained content of a completed message.
type RetainedContent struct {
	ID          mail.MessageID
	CompletedAt time.Time
	Parts       uint32
	// Key encrypts the content, unless it is 0.
	Key encryption.KeyID
}

// eachRetained calls f for the retained content of messages that completed before a time, oldest first. The zero
// time means no limit.
func eachRetained(r Reader, before time.Time, f func(RetainedContent) bool) {
	hi := []byte{keys.Retained + 1}
	if !before.IsZero() {
		hi = new(keys.Buffer).Retained(before, "")
	}
	scanRetained(r, []byte{keys.Retained}, hi, f)
}

// EachRetainedAfter continues an unlimited eachRetained after the given element. The zero value starts at the beginning.
func EachRetainedAfter(r Reader, after RetainedContent, f func(RetainedContent) bool) {
	scanRetained(r, keys.After(new(keys.Buffer).Retained(after.CompletedAt, after.ID)), []byte{keys.Retained + 1}, f)
}

// scanRetained calls f for the rows of retained content with keys in [lo, hi).
func scanRetained(r Reader, lo, hi []byte, f func(RetainedContent) bool) {
	r.Scan(lo, hi, func(k, row []byte) bool {
		completedAt, id := keys.ParseDue(k)
		retained := RetainedContent{ID: id, CompletedAt: completedAt, Parts: binary.BigEndian.Uint32(row)}
		if len(row) > 4 { // the number of parts is followed by the key ID, if any
			retained.Key = encryption.KeyID(binary.BigEndian.Uint64(row[4:]))
		}
		return f(retained)
	})
}

// HasRetained reports whether any message that completed before a time has retained content. The zero time means
// no limit.
func HasRetained(r Reader, before time.Time) (found bool) {
	eachRetained(r, before, func(RetainedContent) bool {
		found = true
		return false
	})
	return found
}
