package state

import (
	"encoding/binary"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// keepContent lists the content of a message that ends, so that Discarded finds it.
func (f *folding) keepContent(d *draft) {
	f.w.Insert(f.key.Kept(d.at, d.id), binary.BigEndian.AppendUint32(nil, d.st.parts))
}

func (f *folding) deleteContent(id mail.MessageID, parts uint32) {
	for n := range parts {
		f.w.Delete(f.key.Numbered(keys.Content, id, n))
	}
}

// discardKept deletes the oldest content that is kept.
func (f *folding) discardKept(e *event.Discarded) Result {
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
	// As a range: the next look for the oldest would have to pass each row that was deleted by itself.
	last := list[len(list)-1]
	f.w.DeleteRange([]byte{keys.Kept}, keys.After(f.key.Kept(last.Ended, last.ID)))
	return Applied
}

// Kept is the content of a message that has ended.
type Kept struct {
	ID    mail.MessageID
	Ended time.Time
	Parts uint32
}

// EachKept calls f for the content that is kept of messages which ended before a time, the oldest
// first. The zero time bounds nothing.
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

// HasKept reports whether content is kept of a message that ended before a time, as EachKept takes it.
func HasKept(r Reader, before time.Time) (has bool) {
	EachKept(r, before, func(Kept) bool {
		has = true
		return false
	})
	return has
}
