// Package journal gives Raft a shard's log, with guards that Raft does not
// have.
package journal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Position is a place in a log, ordered by term, then index.
type Position struct{ Term, Index uint64 }

// Compare is below 0 if p comes before q, 0 if it is q.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// Later is the later one.
func (p Position) Later(q Position) Position {
	if p.Compare(q) < 0 {
		return q
	}
	return p
}

// MarkOf is where the high-water mark is.
func MarkOf(m Mark) Position {
	term, index := m.Value()
	return Position{Term: term, Index: index}
}

// Log is a shard's log.
type Log interface {
	raft.MonotonicLogStore
	raft.LogStore
	// StoreSoon stores entries that can be read when it returns, and are synced when
	// done is called.
	StoreSoon(logs []*raft.Log, done func()) error
	// Tail is the last entry's place; zeros when there is none.
	Tail() (index, term uint64)
}

// Mark is the shard's high-water mark (PROTOCOL 7).
type Mark interface {
	// Raise notes, soon, that the log was synced up to the place.
	Raise(term, index uint64)
	// Lower notes, durably, a place before.
	Lower(term, index uint64) error
	// Value is where it is.
	Value() (term, index uint64)
}

// Labels tells the newest snapshot's.
type Labels interface {
	Label() (index, term uint64)
}

// Journal is the log as Raft sees it: it keeps the high-water mark, and the
// entry at the label, by which prepare knows its own log.
type Journal struct {
	Log
	Mark  Mark
	Snaps Labels
	// Begin is called before entries are stored.
	Begin func() error
	// Installed is called when a snapshot was installed over a log that went
	// beyond its label, or had another entry there: Raft goes on believing in what
	// is gone (#697), and a leader would send the snapshot again and again, without
	// a pause, to a follower that has it and refuses what comes after it.
	Installed func()
	// Rests reports whether the replica takes nothing of a leader, for want of disk. Nil:
	// never.
	Rests func() bool
	// Needed is the first entry that must stay for other replicas; nil: what Raft leaves is
	// enough.
	Needed func() uint64
	// Leads reports whether the replica is the leader, which is asked by who appends.
	Leads func() bool
	// Folded is the last entry that the state has. A follower reads none up to it again, and
	// has Uncache give up their memory.
	Folded  func() (index, term uint64)
	Uncache func(index uint64)

	// replaces is set while entries are cut from the end and those that replace them are
	// not stored yet. It belongs to Raft's main loop.
	replaces bool
}

var _ raft.MonotonicLogStore = (*Journal)(nil)

// ErrRests: the replica takes nothing of a leader until its disk has room. It is behind
// then, as if it were down, and catches up.
var ErrRests = errors.New("the disk is nearly full: this replica accepts no entries while the others have a quorum")

// StoreLog implements raft.LogStore.
func (j *Journal) StoreLog(log *raft.Log) error { return j.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. What a leader appends is synced while it is
// sent to followers, so that a quorum costs one sync and not two. Raft counts the
// leader at once; nothing follows from that before the sync has ended, for until
// then nothing is folded, and no follower is told that it is committed. (Section
// 10.2.1 of the Raft dissertation counts the leader then.)
//
// What replaces other entries is stored however full the disk is: Raft takes those that
// were cut for still there until then, and refuses all that comes after an error.
func (j *Journal) StoreLogs(logs []*raft.Log) error {
	if err := j.Begin(); err != nil {
		return fmt.Errorf("note that the replica begins: %w", err)
	}
	leads := j.Leads()
	if !leads && !j.replaces && j.rests() {
		return ErrRests
	}
	tail := logs[len(logs)-1]
	synced := func() { j.Mark.Raise(tail.Term, tail.Index) }
	if leads && !slices.ContainsFunc(logs, apart) {
		return j.Log.StoreSoon(logs, synced)
	}
	if err := j.Log.StoreLogs(logs); err != nil {
		return err
	}
	j.replaces = false
	synced()
	if !leads {
		folded, _ := j.Folded()
		j.Uncache(folded)
	}
	return nil
}

func (j *Journal) rests() bool { return j.Rests != nil && j.Rests() }

// apart: an entry that Raft itself acts upon is synced before it does.
func apart(log *raft.Log) bool { return log.Type != raft.LogCommand }

// DeleteRange implements raft.LogStore.
func (j *Journal) DeleteRange(lo, hi uint64) error {
	label, labelTerm := j.Snaps.Label()
	last, lastTerm := j.Tail()
	if hi < last {
		if j.Needed != nil {
			hi = min(hi, max(j.Needed(), 1)-1)
		}
		if hi = min(hi, label-1); label == 0 || hi < lo {
			return nil
		}
		return j.Log.DeleteRange(lo, hi)
	}
	if lo > label { // a leader's entries are to replace these
		if j.rests() {
			return ErrRests
		}
		j.replaces = true
	}
	remains := Position{labelTerm, label}
	var before raft.Log
	if err := j.GetLog(lo-1, &before); err == nil {
		remains = remains.Later(Position{before.Term, before.Index})
	}
	if remains.Compare(MarkOf(j.Mark)) < 0 {
		if err := j.Mark.Lower(remains.Term, remains.Index); err != nil {
			return fmt.Errorf("lower the high-water mark: %w", err)
		}
	}
	err := j.Log.DeleteRange(lo, hi)
	if lo <= label && (label < last || label == last && labelTerm != lastTerm) {
		j.Installed()
	}
	return err
}
