package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// Before format version 11, a shard holds at most MaxEntries shared entries, totaling maxEntryBytes. These limits
// must never change, or replicas would diverge. From then on, EntryBudget applies instead.
const (
	MaxEntries    = 20_000
	maxEntryBytes = 8 << 20
)

// Entry is a shared key-value entry with an optional expiry time. Its key and value are opaque to the code that
// stores it.
type Entry struct {
	Key   string `json:"Key"`
	Value string `json:"Value"`
	// At is when it was written. Until is when it expires; zero means never.
	At    time.Time `json:"At"`
	Until time.Time `json:"Until"`
	// By and Reason are the operator and the reason, if an operator wrote it.
	By     string `json:"By"`
	Reason string `json:"Why"`
}

// IsExpired reports whether the entry has expired.
func (n *Entry) IsExpired(now time.Time) bool { return !n.Until.IsZero() && !now.Before(n.Until) }

// describeEntry encodes or decodes an Entry, without its key.
func describeEntry(f *codec.Fields, n *Entry) {
	codec.String(f, 1, &n.Value)
	f.Time(2, &n.At)
	f.Time(3, &n.Until)
	codec.String(f, 4, &n.By)
	codec.String(f, 5, &n.Reason)
}

// entryTotals is the row that holds the number and total size of the shared entries.
type entryTotals struct {
	count, bytes uint64
	// budgeted is set if the usage of each account is stored, and budgets apply.
	budgeted bool
}

// describeEntryTotals encodes or decodes an entryTotals.
func describeEntryTotals(f *codec.Fields, s *entryTotals) {
	f.Uint64(1, &s.count)
	f.Uint64(2, &s.bytes)
	f.Bool(3, &s.budgeted) // format version 11
}

// add adds an entry to the totals.
func (s *entryTotals) add(n *Entry) {
	s.count++
	s.bytes += n.size()
}

// subtract removes an entry from the totals.
func (s *entryTotals) subtract(n *Entry) {
	s.count--
	s.bytes -= n.size()
}

// size returns the bytes that the entry counts toward maxEntryBytes.
func (n *Entry) size() uint64 { return uint64(len(n.Key) + len(n.Value) + len(n.By) + len(n.Reason)) }

// applyEntryChange applies an EntrySet, EntryDeleted or EntriesFenced event. An operator's change is also recorded as a
// completed history under id.
func (ap *entryApplier) applyEntryChange(id mail.MessageID, e event.Event, at time.Time) Result {
	if _, found := ap.lookupID(id); found {
		return Conflict
	}
	switch e := e.(type) {
	case *event.EntriesFenced:
		ap.shard.fenceIndex = ap.index
		return Applied
	case *event.EntrySet:
		if e.FenceIndex != 0 && ap.shard.fenceIndex >= e.FenceIndex {
			return Stale
		}
	}
	result, byOperator := applyEntryEvent(ap.r, ap.w, e, at)
	if byOperator && result == Applied {
		ap.closedRecords.rows = append(ap.closedRecords.rows[:0], ap.encodeRecord(at, e))
		ap.storeCompletedHistory(id, at)
	}
	return result
}

// applyEntryEvent writes or deletes a shared entry. byOperator is true if an operator made the change.
func applyEntryEvent(r Reader, w Writer, e event.Event, at time.Time) (result Result, byOperator bool) {
	switch e := e.(type) {
	case *event.EntrySet:
		if e.Replaces != "" {
			if old, _ := LoadEntry(r, e.Key); old.Value != e.Replaces || !old.At.Equal(e.OriginalTime) {
				return Stale, false
			}
		}
		return putEntry(r, w, Entry{Key: e.Key, Value: e.Value, At: e.WrittenAt(at), Until: e.Until, By: e.By, Reason: e.Reason}, e.Budget), e.By != ""
	case *event.EntryDeleted:
		return deleteEntry(r, w, e, at), e.By != ""
	}
	return Malformed, false
}

// putEntry stores a shared entry. It returns Full if that would exceed a limit.
func putEntry(r Reader, w Writer, entry Entry, mode event.Budget) Result {
	tooLong := len(entry.Key) > event.MaxEntryKeyBytes || len(entry.Value) > event.MaxEntryValueBytes ||
		len(entry.By)+len(entry.Reason) > event.MaxEntryValueBytes
	if entry.Key == "" || tooLong {
		return Malformed
	}
	totals := readEntryTotals(r)
	oldCost := uint64(0)
	if old, ok := LoadEntry(r, entry.Key); ok {
		totals.subtract(&old)
		oldCost = old.Cost()
	}
	totals.add(&entry)
	fits := totals.count <= MaxEntries && totals.bytes <= maxEntryBytes
	if totals.budgeted || mode != event.BudgetShared {
		fits = chargeEntry(r, w, &totals, entry.Key, oldCost, entry.Cost(), mode)
	}
	if !fits {
		return Full
	}
	w.Set(entryKey(entry.Key), codec.Append(nil, &entry, describeEntry))
	// The empty key holds the totals of all entries.
	w.Set(entryKey(""), codec.Append(nil, &totals, describeEntryTotals))
	return Applied
}

// deleteEntry deletes a shared entry. A deletion due to expiry is Stale if the entry has been renewed.
func deleteEntry(r Reader, w Writer, e *event.EntryDeleted, at time.Time) Result {
	entry, ok := LoadEntry(r, e.Key)
	switch {
	case e.Key == "":
		return Malformed
	// e.Until is set only for a deletion due to expiry.
	case !ok, !e.Until.IsZero() && (!entry.Until.Equal(e.Until) || !entry.IsExpired(at)):
		return Stale
	}
	s := readEntryTotals(r)
	s.subtract(&entry)
	if s.budgeted {
		chargeEntry(r, w, &s, entry.Key, entry.Cost(), 0, event.BudgetExempt)
	}
	w.Delete(entryKey(entry.Key))
	if s.count == 0 { // the empty key holds the totals of all entries
		w.Delete(entryKey(""))
		return Applied
	}
	w.Set(entryKey(""), codec.Append(nil, &s, describeEntryTotals))
	return Applied
}

// LoadEntry returns the shared entry with the given key.
func LoadEntry(r Reader, name string) (Entry, bool) {
	k := entryKey(name)
	row, ok := r.Get(k)
	if !ok || name == "" {
		return Entry{}, false
	}
	return parseEntry(k, row), true
}

// EachEntry calls f for each shared entry with the key prefix, in key order.
func EachEntry(r Reader, prefix string, f func(Entry) bool) {
	lo := entryKey(prefix)
	if prefix == "" {
		lo = keys.After(lo)
	}
	r.Scan(lo, []byte{keys.Entry + 1}, func(k, row []byte) bool {
		if len(k) < len(lo) || string(k[1:1+len(prefix)]) != prefix {
			return false
		}
		return f(parseEntry(k, row))
	})
}

// HasEntries reports whether the shard has any shared entries.
func HasEntries(r Reader) bool {
	_, ok := r.Get(entryKey(""))
	return ok
}

// hasNonTimelineEntries reports whether there are shared entries other than timelines, which are of no use
// without the shard.
func hasNonTimelineEntries(r Reader) bool {
	var timelines uint64
	EachEntry(r, TimelinePrefix, func(Entry) bool { timelines++; return true })
	return readEntryTotals(r).count > timelines
}

// readEntryTotals returns the number and total size of the shard's shared entries.
func readEntryTotals(r Reader) entryTotals {
	var s entryTotals
	if row, ok := r.Get(entryKey("")); ok {
		panicIfCorrupt(entryKey(""), codec.Decode(row, &s, describeEntryTotals))
	}
	return s
}

// entryKey returns the storage key of a shared entry. The empty name is the row of totals.
func entryKey(name string) []byte { return append([]byte{keys.Entry}, name...) }

// parseEntry decodes the row of a shared entry.
func parseEntry(k, row []byte) Entry {
	n := Entry{Key: string(k[1:])}
	panicIfCorrupt(k, codec.Decode(row, &n, describeEntry))
	return n
}
