package group

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
)

const (
	// termStartsKey is the stable store's key for the starts of the committed terms, in JSON.
	termStartsKey = "TermStarts"
	// maxTermStarts limits the recorded terms. The oldest are forgotten.
	maxTermStarts = 256
)

// termHistory tracks one replica's history. It is safe for concurrent use.
type termHistory struct {
	log       *raftlog.Log
	state     *store.State
	snapshots *snapshot.Store

	mu      sync.Mutex  // guards the rest
	starts  []TermStart // of committed terms, sorted; replaced and never modified
	scanned EntryID     // the log has been searched for starts up to this committed entry
	unsaved bool
}

// openTermHistory loads a replica's history.
func openTermHistory(log *raftlog.Log, state *store.State, snapshots *snapshot.Store) (*termHistory, error) {
	h := &termHistory{log: log, state: state, snapshots: snapshots}
	// A read error fails the store, so any other error means that the key is missing.
	if stored, err := log.Get([]byte(termStartsKey)); err == nil {
		if err := json.Unmarshal(stored, &h.starts); err != nil {
			return nil, fmt.Errorf("cannot read the list of Raft terms: %w", err)
		}
	}
	return h, nil
}

// Save durably records the terms that have been committed. It must be called before a snapshot is taken,
// because that allows their first entries to be deleted.
func (h *termHistory) Save() error {
	h.scan()
	h.mu.Lock()
	starts := h.starts
	unsaved := h.unsaved
	h.unsaved = false
	h.mu.Unlock()
	if !unsaved {
		return nil
	}
	encoded, err := json.Marshal(starts)
	if err != nil {
		return err
	}
	return h.log.Set([]byte(termStartsKey), encoded)
}

// Committed returns the last entry that the replica knows to be committed, without its stamp. After a crash,
// the log knows of later entries than the state.
func (h *termHistory) Committed() EntryID {
	index, term := h.state.Applied()
	if recordedIndex, recordedTerm := h.log.Committed(); recordedIndex > index {
		index = recordedIndex
		term = recordedTerm
	}
	return EntryID{Index: index, Term: term}
}

// LastStoredIndex returns the last index in the replica's log or snapshot.
func (h *termHistory) LastStoredIndex() uint64 {
	last, _ := h.log.Tail() // read first, because a snapshot is stored before it replaces the log
	snapshotIndex, _ := h.snapshots.LastIncluded()
	return max(last, snapshotIndex)
}

// Summary describes the history as it is now.
func (h *termHistory) Summary() HistorySummary {
	s := HistorySummary{Committed: h.Committed()}
	scanned := h.scan()
	if scanned.Index == s.Committed.Index {
		s.Committed = scanned
	}
	s.Starts = h.startsUpTo(s.Committed.Index)
	if last, lastTerm := h.log.Tail(); lastTerm > scanned.Term {
		s.Pending = h.findStarts(scanned.Index+1, last)
	}
	return s
}

// Check returns an error if the replica's history excludes an entry of the current leader's log, which must
// contain every committed entry. It does not read the disk for an entry that extends the log.
func (h *termHistory) Check(e EntryID) error {
	committed := h.Committed()
	if err := checkEntryConflict(e, committed); err != nil {
		return err
	}
	if e.Index >= committed.Index && e.AppendedAtNanos == 0 {
		return nil
	}
	final := e.Index <= h.scan().Index // a later entry of the log may be replaced by one of another term
	if own, _, ok := h.read(e.Index); ok && (final || own.Term == e.Term) {
		return checkEntryConflict(e, own)
	}
	return checkEntryConflict(e, HistorySummary{Starts: h.startsUpTo(committed.Index)}.committedEntries()...)
}

// Adopt adds the starts of committed terms from a replica with the same history. A replica that receives a
// snapshot never sees their entries.
func (h *termHistory) Adopt(starts []TermStart) {
	h.mu.Lock()
	defer h.mu.Unlock()
	merged := slices.Clone(h.starts)
	for _, s := range starts {
		i, found := slices.BinarySearchFunc(merged, s.Term, func(s TermStart, term uint64) int { return cmp.Compare(s.Term, term) })
		if !found {
			merged = slices.Insert(merged, i, s)
		} else if merged[i].EntryID == s.EntryID && merged[i].PreviousTerm == 0 {
			merged[i].PreviousTerm = s.PreviousTerm
		}
	}
	merged = merged[max(len(merged)-maxTermStarts, 0):]
	if !slices.Equal(merged, h.starts) {
		h.starts = merged
		h.unsaved = true
	}
}

// FillPreviousTerm fills in the term before a start if that is unknown, and committed is the entry there.
func (h *termHistory) FillPreviousTerm(committed EntryID) {
	for _, s := range h.startsUpTo(committed.Index + 1) {
		if s.Index == committed.Index+1 && s.PreviousTerm == 0 {
			h.Adopt([]TermStart{{s.EntryID, committed.Term}})
		}
	}
}

// TermBefore returns the term of the entry before the one at index, which must be in the log and committed. ok
// is false if that term is unknown.
func (h *termHistory) TermBefore(index uint64) (term uint64, ok bool) {
	e, starts, ok := h.read(index)
	if !ok || !starts {
		return e.Term, ok
	}
	h.scan()
	for _, s := range h.startsUpTo(index) {
		if s.EntryID == e {
			return s.PreviousTerm, s.PreviousTerm != 0
		}
	}
	return 0, false
}

// startsUpTo returns the known starts up to an index. Adopted ones may lie beyond the replica's own entries.
func (h *termHistory) startsUpTo(index uint64) []TermStart {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.starts[:sort.Search(len(h.starts), func(i int) bool { return h.starts[i].Index > index })]
}

// scan records the terms that have been committed in the log since the last call, and returns the entry up to
// which it has searched.
//
// Only a log that contains a committed entry is known to be committed up to there. While a snapshot is being
// installed, the log may still hold entries that never were.
func (h *termHistory) scan() EntryID {
	h.mu.Lock()
	from := h.scanned
	h.mu.Unlock()
	snapshotIndex, snapshotTerm := h.snapshots.LastIncluded()
	for _, committed := range []EntryID{h.Committed(), {Index: snapshotIndex, Term: snapshotTerm}} {
		if committed.Index <= from.Index {
			break
		}
		to, _, ok := h.read(committed.Index)
		if !ok || to.Term != committed.Term {
			continue
		}
		if to.Term > from.Term {
			h.Adopt(h.findStarts(from.Index+1, to.Index))
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if to.Index > h.scanned.Index {
			h.scanned = to
		}
		return to
	}
	return from
}

// findStarts returns the starts of terms among the log's entries from lo to hi. Terms never decrease along a
// log, so it reads only a few entries for each.
func (h *termHistory) findStarts(lo, hi uint64) (found []TermStart) {
	first, _ := h.log.FirstIndex()
	for lo = max(lo, first); first != 0 && lo <= hi; {
		e, starts, ok := h.read(lo)
		if !ok { // deleted meanwhile
			lo++
			continue
		}
		if starts {
			found = append(found, TermStart{e, h.termAt(lo - 1)})
		}
		lo += uint64(sort.Search(int(hi-lo), func(i int) bool { return h.termAt(lo+1+uint64(i)) > e.Term })) + 1
	}
	return found
}

// termAt returns the term of an entry in the log or at the end of the snapshot, or 0 if there is none.
func (h *termHistory) termAt(index uint64) uint64 {
	if snapshotIndex, term := h.snapshots.LastIncluded(); snapshotIndex == index {
		return term
	}
	e, _, _ := h.read(index)
	return e.Term
}

// read returns an entry of the log, and whether it starts a term: every leader first appends a no-op, and
// never another.
func (h *termHistory) read(index uint64) (e EntryID, startsTerm, ok bool) {
	var l raft.Log
	if h.log.GetLog(index, &l) != nil {
		return EntryID{}, false, false
	}
	return entryIDOf(&l), l.Type == raft.LogNoop, true
}
