// Package history identifies the sequence of entries that a replica has committed, so that replicas can tell
// whether they continue the same one (PROTOCOL 63).
//
// Raft assumes that an index and a term identify an entry and everything before it. Once disks have been
// rolled back, that no longer holds: committed entries are replaced, and a term can be used twice. A history is
// therefore described by the first entry of each term, whose timestamp tells two uses of the term apart. That
// description outlives the log, and needs no state machine, so it also works for a witness.
package history

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Entry identifies a log entry.
type Entry struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Stamp is when the leader appended the entry, in Unix nanoseconds, or 0 if that is unknown. It is only
	// compared for equality.
	Stamp int64 `json:"stamp,omitempty"`
}

// EntryOf returns the identity of a log entry.
func EntryOf(l *raft.Log) Entry {
	e := Entry{Index: l.Index, Term: l.Term}
	if !l.AppendedAt.IsZero() {
		e.Stamp = l.AppendedAt.UnixNano()
	}
	return e
}

// excludes reports whether no log can contain both entries.
func (e Entry) excludes(other Entry) bool {
	switch {
	case e.Index == 0 || other.Index == 0:
		return false
	case e.Index < other.Index:
		return e.Term > other.Term
	case e.Index > other.Index:
		return e.Term < other.Term
	}
	return e.Term != other.Term || (e.Stamp != other.Stamp && e.Stamp != 0 && other.Stamp != 0)
}

// Start is the first entry of a term.
type Start struct {
	Entry
	// Previous is the term of the entry before it, or 0 if that is unknown.
	Previous uint64 `json:"previous,omitempty"`
}

// Summary describes a replica's history. Its JSON is sent to other nodes.
type Summary struct {
	// Committed is the last entry that the replica knows to be committed.
	Committed Entry `json:"committed"`
	// Starts are committed, and Pending are in the log but may still be replaced. Both are sorted by term, and
	// terms may be missing.
	Starts  []Start `json:"starts,omitempty"`
	Pending []Start `json:"pending,omitempty"`
}

// committedEntries returns all entries that the summary shows to be committed.
func (s Summary) committedEntries() []Entry {
	all := []Entry{s.Committed}
	for _, start := range s.Starts {
		all = append(all, start.Entry)
		if start.Previous != 0 {
			all = append(all, Entry{Index: start.Index - 1, Term: start.Previous})
		}
	}
	return all
}

// Compare returns an error that describes a contradiction between two histories, or nil if it finds none.
// Replicas that obey Raft never contradict each other, however far one of them lags.
func Compare(own, other Summary) error {
	otherStarts := slices.Concat(other.Starts, other.Pending)
	for _, a := range slices.Concat(own.Starts, own.Pending) {
		for _, b := range otherStarts {
			if a.Term == b.Term && (a.Index != b.Index || a.excludes(b.Entry)) {
				return fmt.Errorf("term %d was started twice, at entry %d here and at entry %d there", a.Term, a.Index, b.Index)
			}
		}
	}
	ownEntries := own.committedEntries()
	for _, b := range other.committedEntries() {
		if err := checkAgainst(b, ownEntries...); err != nil {
			return err
		}
	}
	return nil
}

// checkAgainst returns an error if one of this replica's entries excludes another replica's.
func checkAgainst(other Entry, own ...Entry) error {
	for _, e := range own {
		if e.excludes(other) {
			return fmt.Errorf("entry %d of term %d here contradicts entry %d of term %d there", e.Index, e.Term, other.Index, other.Term)
		}
	}
	return nil
}
