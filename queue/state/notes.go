package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/event/codec"
	"quorumta/queue/state/keys"
)

// Before format version 11, a shard holds at most MaxNotes shared entries, totaling MaxNoteBytes. These limits
// must never change, or replicas would diverge. From then on, NoteBudget applies instead.
const (
	MaxNotes     = 20_000
	MaxNoteBytes = 8 << 20
)

// Note is a shared key-value entry with an optional expiry time. Its key and value are opaque to the code that
// stores it.
type Note struct {
	Key   string `json:"Key"`
	Value string `json:"Value"`
	// At is when it was written. Until is when it expires; zero means never.
	At    time.Time `json:"At"`
	Until time.Time `json:"Until"`
	// By and Why are the operator and the reason, if an operator wrote it.
	By  string `json:"By"`
	Why string `json:"Why"`
}

// Expired reports whether the entry has expired.
func (n *Note) Expired(now time.Time) bool { return !n.Until.IsZero() && !now.Before(n.Until) }

// describeNote encodes or decodes a Note, without its key.
func describeNote(f *codec.Fields, n *Note) {
	codec.String(f, 1, &n.Value)
	f.Time(2, &n.At)
	f.Time(3, &n.Until)
	codec.String(f, 4, &n.By)
	codec.String(f, 5, &n.Why)
}

// noteSum is the row that holds the number and total size of the shared entries.
type noteSum struct {
	count, bytes uint64
	// budgeted is set if the usage of each account is stored, and budgets apply.
	budgeted bool
}

// describeNoteSum encodes or decodes a noteSum.
func describeNoteSum(f *codec.Fields, s *noteSum) {
	f.Uint64(1, &s.count)
	f.Uint64(2, &s.bytes)
	f.Bool(3, &s.budgeted) // format version 11
}

// add adds an entry to the totals.
func (s *noteSum) add(n *Note) {
	s.count++
	s.bytes += n.size()
}

// subtract removes an entry from the totals.
func (s *noteSum) subtract(n *Note) {
	s.count--
	s.bytes -= n.size()
}

// size returns the bytes that the entry counts toward MaxNoteBytes.
func (n *Note) size() uint64 { return uint64(len(n.Key) + len(n.Value) + len(n.By) + len(n.Why)) }

// applyNote applies a Noted or Unnoted event. An operator's change is also recorded as a closed history under
// id.
func (ap *applier) applyNote(id mail.MessageID, e event.Event, at time.Time) Result {
	if _, known := ap.lookupID(id); known {
		return Conflict
	}
	result, byOperator := applyNoteEvent(ap.r, ap.w, e, at)
	if byOperator && result == Applied {
		ap.closed.rows = append(ap.closed.rows[:0], ap.encodeRecord(at, e))
		ap.storeClosedHistory(id, at)
	}
	return result
}

// applyNoteEvent writes or deletes a shared entry. byOperator is true if an operator made the change.
func applyNoteEvent(r Reader, w Writer, e event.Event, at time.Time) (result Result, byOperator bool) {
	switch e := e.(type) {
	case *event.Noted:
		if e.Replaces != "" {
			if old, _ := NoteOf(r, e.Key); old.Value != e.Replaces || !old.At.Equal(e.Written) {
				return Stale, false
			}
		}
		return putNote(r, w, Note{Key: e.Key, Value: e.Value, At: e.WrittenAt(at), Until: e.Until, By: e.By, Why: e.Why}, e.Budget), e.By != ""
	case *event.Unnoted:
		return removeNote(r, w, e, at), e.By != ""
	}
	return Malformed, false
}

// putNote stores a shared entry. It returns Full if that would exceed a limit.
func putNote(r Reader, w Writer, n Note, mode event.Budget) Result {
	long := len(n.Key) > event.MaxNoteKey || len(n.Value) > event.MaxNoteValue || len(n.By)+len(n.Why) > event.MaxNoteValue
	if n.Key == "" || long {
		return Malformed
	}
	s := totalOfNotes(r)
	before := uint64(0)
	if old, ok := NoteOf(r, n.Key); ok {
		s.subtract(&old)
		before = old.Cost()
	}
	s.add(&n)
	fits := s.count <= MaxNotes && s.bytes <= MaxNoteBytes
	if s.budgeted || mode != event.BudgetShared {
		fits = chargeNote(r, w, &s, n.Key, before, n.Cost(), mode)
	}
	if !fits {
		return Full
	}
	w.Set(noteKey(n.Key), codec.Append(nil, &n, describeNote))
	w.Set(noteKey(""), codec.Append(nil, &s, describeNoteSum))
	return Applied
}

// removeNote deletes a shared entry. A deletion due to expiry is Stale if the entry has been renewed.
func removeNote(r Reader, w Writer, e *event.Unnoted, at time.Time) Result {
	n, ok := NoteOf(r, e.Key)
	switch {
	case e.Key == "":
		return Malformed
	case !ok, !e.Until.IsZero() && (!n.Until.Equal(e.Until) || !n.Expired(at)):
		return Stale
	}
	s := totalOfNotes(r)
	s.subtract(&n)
	if s.budgeted {
		chargeNote(r, w, &s, n.Key, n.Cost(), 0, event.BudgetExempt)
	}
	w.Delete(noteKey(n.Key))
	if s.count == 0 {
		w.Delete(noteKey(""))
		return Applied
	}
	w.Set(noteKey(""), codec.Append(nil, &s, describeNoteSum))
	return Applied
}

// NoteOf returns the shared entry with the given key.
func NoteOf(r Reader, name string) (Note, bool) {
	k := noteKey(name)
	row, ok := r.Get(k)
	if !ok || name == "" {
		return Note{}, false
	}
	return parseNote(k, row), true
}

// EachNote calls f for each shared entry with the key prefix, in key order.
func EachNote(r Reader, prefix string, f func(Note) bool) {
	lo := noteKey(prefix)
	if prefix == "" {
		lo = keys.After(lo)
	}
	r.Scan(lo, []byte{keys.Note + 1}, func(k, row []byte) bool {
		if len(k) < len(lo) || string(k[1:1+len(prefix)]) != prefix {
			return false
		}
		return f(parseNote(k, row))
	})
}

// HasNotes reports whether the shard has any shared entries.
func HasNotes(r Reader) bool {
	_, ok := r.Get(noteKey(""))
	return ok
}

// hasSharedNotes reports whether there are notes other than timelines, which are of no use
// without the shard.
func hasSharedNotes(r Reader) bool {
	var timelines uint64
	EachNote(r, TimelinePrefix, func(Note) bool { timelines++; return true })
	return totalOfNotes(r).count > timelines
}

// totalOfNotes returns the number and total size of the shard's shared entries.
func totalOfNotes(r Reader) noteSum {
	var s noteSum
	if row, ok := r.Get(noteKey("")); ok {
		mustRead(noteKey(""), codec.Decode(row, &s, describeNoteSum))
	}
	return s
}

// noteKey returns the storage key of a shared entry. The empty name is the row of totals.
func noteKey(name string) []byte { return append([]byte{keys.Note}, name...) }

// parseNote decodes the row of a shared entry.
func parseNote(k, row []byte) Note {
	n := Note{Key: string(k[1:])}
	mustRead(k, codec.Decode(row, &n, describeNote))
	return n
}
