package group

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// EntryID identifies a log entry.
type EntryID struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// AppendedAtNanos is when the leader appended the entry, in Unix nanoseconds, or 0 if that is unknown. It is only
	// compared for equality.
	AppendedAtNanos int64 `json:"stamp,omitempty"`
}

// entryIDOf returns the identity of a log entry.
func entryIDOf(l *raft.Log) EntryID {
	e := EntryID{Index: l.Index, Term: l.Term}
	if !l.AppendedAt.IsZero() {
		e.AppendedAtNanos = l.AppendedAt.UnixNano()
	}
	return e
}

// conflictsWith reports whether no log can contain both entries.
func (e EntryID) conflictsWith(other EntryID) bool {
	switch {
	case e.Index == 0 || other.Index == 0:
		return false
	case e.Index < other.Index:
		return e.Term > other.Term
	case e.Index > other.Index:
		return e.Term < other.Term
	}
	return e.Term != other.Term || (e.AppendedAtNanos != other.AppendedAtNanos && e.AppendedAtNanos != 0 && other.AppendedAtNanos != 0)
}

// TermStart is the first entry of a term.
type TermStart struct {
	EntryID
	// PreviousTerm is the term of the entry before it, or 0 if that is unknown.
	PreviousTerm uint64 `json:"previous,omitempty"`
}

// HistorySummary describes a replica's history. Its JSON is sent to other nodes.
//
// Replicas compare summaries to tell whether they continue the same history (PROTOCOL 63). Raft assumes that an
// index and a term identify an entry and everything before it. Once disks have been rolled back, that no longer
// holds: committed entries are replaced, and a term can be used twice. A history is therefore described by the first
// entry of each term, whose timestamp tells two uses of the term apart. That description outlives the log, and needs
// no state machine, so it also works for a witness.
type HistorySummary struct {
	// Committed is the last entry that the replica knows to be committed.
	Committed EntryID `json:"committed"`
	// Starts are committed, and Pending are in the log but may still be replaced. Both are sorted by term, and
	// terms may be missing.
	Starts  []TermStart `json:"starts,omitempty"`
	Pending []TermStart `json:"pending,omitempty"`
}

// committedEntries returns all entries that the summary shows to be committed.
func (s HistorySummary) committedEntries() []EntryID {
	all := []EntryID{s.Committed}
	for _, start := range s.Starts {
		all = append(all, start.EntryID)
		if start.PreviousTerm != 0 {
			all = append(all, EntryID{Index: start.Index - 1, Term: start.PreviousTerm})
		}
	}
	return all
}

// compareHistories returns an error that describes a contradiction between two histories, or nil if it finds none.
// Replicas that obey Raft never contradict each other, however far one of them lags.
func compareHistories(own, other HistorySummary) error {
	otherStarts := slices.Concat(other.Starts, other.Pending)
	for _, a := range slices.Concat(own.Starts, own.Pending) {
		for _, b := range otherStarts {
			if a.Term == b.Term && (a.Index != b.Index || a.conflictsWith(b.EntryID)) {
				return fmt.Errorf("term %d was started twice, at entry %d here and at entry %d there", a.Term, a.Index, b.Index)
			}
		}
	}
	ownEntries := own.committedEntries()
	for _, b := range other.committedEntries() {
		if err := checkEntryConflict(b, ownEntries...); err != nil {
			return err
		}
	}
	return nil
}

// checkEntryConflict returns an error if one of this replica's entries excludes another replica's.
func checkEntryConflict(other EntryID, own ...EntryID) error {
	for _, e := range own {
		if e.conflictsWith(other) {
			return fmt.Errorf("entry %d of term %d here contradicts entry %d of term %d there", e.Index, e.Term, other.Index, other.Term)
		}
	}
	return nil
}
