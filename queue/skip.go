package queue

import (
	"fmt"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const messageIDLength = 20

// SkipPoisonEntry replaces applying a poison entry: it rejects the groups as state.Malformed, holds the queued messages
// that they name, and returns those holds. It is deterministic and accepts any bytes and any state; a message
// with corrupt rows is left unchanged. If the entry cannot be decoded, anything resembling an ID of the shard
// counts as one.
func SkipPoisonEntry(r state.Reader, w state.Writer, shard uint16, index, term uint64, entry []byte) ([]event.Group, []state.Result) {
	var results []state.Result
	var ids []mail.MessageID
	if e, err := event.Decode(entry); err == nil {
		for _, g := range e.Groups {
			results = append(results, state.Malformed)
			ids = append(ids, referencedIDs(g)...)
		}
	} else {
		ids = scanForIDs(entry, shard)
	}
	slices.Sort(ids)
	s := entrySkipper{r: r, w: w, index: index, term: term}
	if !s.runRecovering(func() { s.at = state.LastTimestamp(r) }) || s.at.IsZero() {
		return nil, results // the shard is empty or unreadable
	}
	var held []event.Group
	for _, id := range slices.Compact(ids) {
		if g, ok := s.hold(id); ok {
			held = append(held, g)
		}
	}
	return held, results
}

// referencedIDs returns the IDs of the messages that a group refers to.
func referencedIDs(g event.Group) []mail.MessageID {
	ids := []mail.MessageID{g.ID}
	for _, ev := range g.Events {
		if a, ok := ev.(*event.Accepted); ok {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// scanForIDs returns the shard's canonical message IDs that occur in b.
func scanForIDs(b []byte, shard uint16) []mail.MessageID {
	var ids []mail.MessageID
	for i := range max(len(b)-messageIDLength+1, 0) {
		text := string(b[i : i+messageIDLength])
		if id, err := mail.ParseMessageID(text); err == nil && string(id) == text && id.Shard() == shard {
			ids = append(ids, id)
		}
	}
	return ids
}

// entrySkipper holds the state for skipping one entry.
type entrySkipper struct {
	r           state.Reader
	w           state.Writer
	index, term uint64
	at          time.Time
}

// runRecovering calls f and reports whether it returned without panicking.
func (s *entrySkipper) runRecovering(f func()) (succeeded bool) {
	defer func() { _ = recover() }()
	f()
	return true
}

// hold atomically holds a message, if it is queued and not already held.
func (s *entrySkipper) hold(id mail.MessageID) (event.Group, bool) {
	reason := fmt.Sprintf("entry %d of the log, which names it, was skipped", s.index)
	g := event.Group{ID: id, At: s.at, Events: []event.Event{&event.Held{By: "quorumta", Reason: reason}}}
	var staged stagedWriter
	applied := false
	succeeded := s.runRecovering(func() {
		e := event.Entry{Term: s.term, Groups: []event.Group{g}}
		applied = state.Apply(s.r, &staged, s.index, s.term, e)[0] == state.Applied
	})
	if !succeeded || !applied {
		return g, false
	}
	for _, write := range staged {
		write(s.w)
	}
	return g, true
}

// stagedWriter is a state.Writer that buffers its writes.
type stagedWriter []func(state.Writer)

// Set implements state.Writer.
func (s *stagedWriter) Set(key, value []byte) {
	*s = append(*s, func(w state.Writer) { w.Set(key, value) })
}

// Insert implements state.Writer.
func (s *stagedWriter) Insert(key, value []byte) {
	*s = append(*s, func(w state.Writer) { w.Insert(key, value) })
}

// Delete implements state.Writer.
func (s *stagedWriter) Delete(key []byte) { *s = append(*s, func(w state.Writer) { w.Delete(key) }) }

// DeleteRange implements state.Writer.
func (s *stagedWriter) DeleteRange(lo, hi []byte) {
	*s = append(*s, func(w state.Writer) { w.DeleteRange(lo, hi) })
}
