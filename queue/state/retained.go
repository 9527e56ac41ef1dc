package state

import (
	"encoding/binary"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// retainContent adds a completed message to the index of retained content, where Discarded finds it.
func (f *applier) retainContent(d *draft) {
	f.w.Insert(f.key.Kept(d.at, d.id), binary.BigEndian.AppendUint32(nil, d.st.parts))
}

// deleteContent deletes all parts of a message's content.
func (f *applier) deleteContent(id mail.MessageID, parts uint32) {
	for n := range parts {
		f.w.Delete(f.key.Numbered(keys.Content, id, n))
	}
}

// discardRetained applies a Discarded event: it deletes the oldest retained content.
func (f *applier) discardRetained(e *event.Discarded) Result {
	var list []Kept
	EachKept(f.r, e.Before, func(k Kept) bool {
		list = append(list, k)
		return len(list) < event.MaxDiscarded
	})
	if len(list) == 0 {
		return Stale
	}
	for _, k := range list {
		f.deleteContent(k.ID, k.Parts)
	}
	// Delete a range, or the next scan would have to skip one tombstone per row.
	last := list[len(list)-1]
	f.w.DeleteRange([]byte{keys.Kept}, keys.After(f.key.Kept(last.Ended, last.ID)))
	return Applied
}

// Kept describes the retained content of a completed message.
type Kept struct {
	ID    mail.MessageID
	Ended time.Time
	Parts uint32
}

// EachKept calls f for the retained content of messages that completed before a time, oldest first. The zero
// time means no limit.
func EachKept(r Reader, before time.Time, f func(Kept) bool) {
	hi := []byte{keys.Kept + 1}
	if !before.IsZero() {
		hi = new(keys.Buffer).Kept(before, "")
	}
	r.Scan([]byte{keys.Kept}, hi, func(k, row []byte) bool {
		ended, id := keys.ParseDue(k)
		return f(Kept{ID: id, Ended: ended, Parts: binary.BigEndian.Uint32(row)})
	})
}

// HasKept reports whether any message that completed before a time has retained content. The zero time means
// no limit.
func HasKept(r Reader, before time.Time) (has bool) {
	EachKept(r, before, func(Kept) bool {
		has = true
		return false
	})
	return has
}
