package kv

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// stateLog applies a leader's proposals to a real state for each shard.
type stateLog struct {
	fakeLog
	*fakeNode
	// before is called before each proposal is applied.
	before func(e event.Event)

	mu    sync.Mutex // guards the fields below
	rows  [4]state.MemoryRows
	index [4]uint64
	now   time.Time
	ids   byte
}

// newMovingEntry returns a leader of two shards. Shard 1 has the value "old" under a key that shard 2 owns, or
// shard 3 once it exists.
func newMovingEntry(t *testing.T) (l *stateLog, key string) {
	l = &stateLog{fakeNode: newLeader(t), before: func(event.Event) {}, now: time.Now()}
	l.store.o.Shards = l
	l.store.o.NewID = l.newID
	l.store.file = nil // nothing saves it, so writes would wait
	for key = "reroute/a"; ; key += "a" {
		ofTwo, _ := ownerShard([]uint16{1, 2}, key)
		ofThree, _ := ownerShard([]uint16{1, 2, 3}, key)
		if ofTwo == 2 && ofThree == 3 {
			break
		}
	}
	if err := l.store.Set(t.Context(), state.Entry{Key: key, Value: "old", By: "ann"}); err != nil {
		t.Fatal(err)
	}
	l.shards = []uint16{1, 2}
	l.store.refresh(t.Context())
	return l, key
}

func (l *stateLog) newID(shard uint16) mail.MessageID {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ids++
	return mail.NewMessageID(l.now, shard, [5]byte{l.ids})
}

func (l *stateLog) Propose(_ context.Context, shard uint16, g event.Group) batch.Verdict {
	l.before(g.Events[0])
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index[shard]++
	l.now = l.now.Add(time.Millisecond)
	g.At = l.now
	result := state.Apply(&l.rows[shard], &l.rows[shard], l.index[shard], 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]
	if result == state.Applied {
		l.store.Apply(shard, l.index[shard], AppendChange(nil, g.At, g.Events[0]))
	}
	return batch.Verdict{Result: result}
}

// values returns the value of a key in each of the three shards, or "".
func (l *stateLog) values(key string) (values []string) {
	for shard := 1; shard <= 3; shard++ {
		n, _ := state.LoadEntry(&l.rows[shard], key)
		values = append(values, n.Value)
	}
	return values
}

// An operator's change holds however it overlaps with the entry's move to another shard.
func TestMoveDoesNotUndoAChange(t *testing.T) {
	// delayCopy runs change while the copy is on its way. If release is set, the copy arrives before the first fence.
	delayCopy := func(t *testing.T, l *stateLog, release bool, change func()) {
		sent, released, moved := make(chan struct{}), make(chan struct{}), make(chan struct{})
		markSent := sync.OnceFunc(func() { close(sent) })
		finishMove := sync.OnceFunc(func() { close(released); <-moved })
		l.before = func(e event.Event) {
			if set, ok := e.(*event.EntrySet); ok && set.Budget == event.BudgetExempt {
				markSent()
				<-released
			}
			if release && e.Kind() == event.KindEntriesFenced {
				finishMove()
			}
		}
		go func() { defer close(moved); l.store.cleanUp(t.Context()) }()
		<-sent
		change()
		finishMove()
	}
	overlaps := map[string]func(t *testing.T, l *stateLog, change func()){
		"before the move":           func(_ *testing.T, _ *stateLog, change func()) { change() },
		"after the move":            func(t *testing.T, l *stateLog, change func()) { l.store.cleanUp(t.Context()); change() },
		"the copy arrives later":    func(t *testing.T, l *stateLog, change func()) { delayCopy(t, l, false, change) },
		"the copy precedes a fence": func(t *testing.T, l *stateLog, change func()) { delayCopy(t, l, true, change) },
		"the owner changes again": func(t *testing.T, l *stateLog, change func()) {
			delayCopy(t, l, false, func() { l.shards = []uint16{1, 2, 3}; change() })
		},
		"the node lacks the new shard": func(t *testing.T, l *stateLog, change func()) {
			l.store.cleanUp(t.Context())
			l.shards = []uint16{1}
			l.store.o.RefreshShards = func(context.Context) { l.shards = []uint16{1, 2} }
			change()
		},
	}
	for name, overlap := range overlaps {
		for _, want := range []string{"", "new"} {
			t.Run(name+"/value="+want, func(t *testing.T) {
				l, key := newMovingEntry(t)
				overlap(t, l, func() {
					write := &localWrite{Key: key, Value: want, By: "bob", isDeletion: want == ""}
					if err := l.store.write(t.Context(), write); err != nil {
						t.Fatal(err)
					}
				})
				l.store.o.RefreshShards(t.Context())
				l.store.cleanUp(t.Context())
				owner, _ := ownerShard(l.shards, key)
				wantValues := make([]string, 3)
				wantValues[owner-1] = want
				if got := l.values(key); !slices.Equal(got, wantValues) {
					t.Errorf("the shards have the values %q, want %q", got, wantValues)
				}
			})
		}
	}
}

// A fence for another key only postpones a move. Before format version 15, entries move without fences.
func TestEntriesMoveDespiteFences(t *testing.T) {
	for _, version := range []int{formatversion.Released, formatversion.Fences} {
		l, key := newMovingEntry(t)
		l.store.o.FormatVersion = func() int { return version }
		fenceOnce := sync.OnceFunc(func() { _ = l.store.Delete(t.Context(), "reroute/other", "bob", "") })
		l.before = func(e event.Event) {
			set, isCopy := e.(*event.EntrySet)
			if version < formatversion.Fences && (event.RequiredVersion(e) > version || (isCopy && set.FenceIndex != 0)) {
				t.Errorf("format version %d lacks %+v", version, e)
			}
			if isCopy {
				fenceOnce()
			}
		}
		l.store.cleanUp(t.Context())
		l.store.cleanUp(t.Context())
		if got, want := l.values(key), []string{"", "old", ""}; !slices.Equal(got, want) {
			t.Errorf("format version %d: the shards have the values %q, want %q", version, got, want)
		}
	}
}

// An entry is not deleted while its owner lacks it, however the shards' clocks behave.
func TestMoveLosesNoEntry(t *testing.T) {
	expectMoved := func(t *testing.T, l *stateLog, key string, want ...string) {
		l.store.cleanUp(t.Context())
		l.store.cleanUp(t.Context())
		if got := l.values(key); !slices.Equal(got, want) {
			t.Errorf("the shards have the values %q, want %q", got, want)
		}
	}
	t.Run("a clock is corrected meanwhile", func(t *testing.T) {
		l, key := newMovingEntry(t)
		correct := sync.OnceFunc(func() {
			timeline := state.Timeline{}.WithCorrection(l.now, l.now.Add(-time.Hour)).Encode()
			l.Propose(t.Context(), 1, event.Group{ID: l.newID(1), Events: []event.Event{&event.EntrySet{Key: state.TimelineKey(1), Value: timeline}}})
		})
		l.store.o.FormatVersion = func() int { correct(); return formatversion.Newest }
		expectMoved(t, l, key, "", "old", "")
	})
	t.Run("an earlier copy seems older than its original", func(t *testing.T) {
		l, key := newMovingEntry(t)
		l.now = l.now.Add(-time.Hour)
		l.Propose(t.Context(), 2, event.Group{ID: l.newID(2), Events: []event.Event{&event.EntrySet{Key: key, Value: "old"}}})
		l.shards = []uint16{1, 2, 3}
		copied, _ := state.LoadEntry(&l.rows[2], key)
		l.store.moveToOwners(t.Context(), 2, []state.Entry{copied})
		l.store.proposeOnce(t.Context(), 1, &event.EntryDeleted{Key: key}) // the first move ends
		expectMoved(t, l, key, "", "", "old")
	})
}
