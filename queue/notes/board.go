package notes

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/call"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Note is a note.
type Note = state.Note

// Options says what a board works with; every field is needed. The functions
// are called from many goroutines.
type Options struct {
	Members  call.Members
	Leaders  call.Leaders
	Replicas Replicas
	// Shards have notes put on record. Draw draws an id of a shard.
	Shards batch.Shards
	Draw   func(shard uint16) mail.MessageID
	// Known fails where not all members know the events of a group.
	Known func(event.Group) error
	// Clock ends notes while it can be trusted.
	Clock *clock.Watch
}

// Replicas are those that this node has of the shards. The board calls the methods from
// many goroutines.
type Replicas interface {
	// Here reports whether there is one of the shard.
	Here(shard uint16) bool
	// View calls f with the state as it is now, and fails where there is none here.
	View(shard uint16, f func(state.Reader)) error
}

// Board has all notes of the cluster, as far as this node knows them. Its methods are safe for
// concurrent use. Only Put, Remove and Run wait.
type Board struct {
	o    Options
	stir chan struct{} // sent to when something is to be read

	mu sync.Mutex // not held while o's functions are called
	// sheets are the notes by the shard that keeps them. own are notes that this node has
	// written and not yet seen on record, by key; they count before the others.
	sheets  map[uint16]*sheet
	own     map[string]*own
	changed chan struct{} // closed by each change
}

// sheet has the notes that one shard keeps.
type sheet struct {
	// notes are as the shard stores them. timeline, which is one of them, converts their times.
	notes    map[string]Note
	timeline state.Timeline
	// read says that the notes were read as a whole, from the replica here or from another
	// node. watched counts such reads that are under way. Until they are over, touched has
	// the keys of notes that are folded meanwhile: what is read may be older.
	read    bool
	watched int
	touched map[string]bool
	// sure says that these were the leader's notes at some time since this node started.
	sure bool
}

// own is a note that this node has written, or ended.
type own struct {
	Note
	ends bool
	// busy says that it is being recorded. recorded is when that was done; the note stays
	// here until this node sees it folded.
	busy     bool
	recorded time.Time
}

// New makes an empty board.
func New(o Options) *Board {
	return &Board{
		o: o, stir: make(chan struct{}, 1), sheets: map[uint16]*sheet{}, own: map[string]*own{},
		changed: make(chan struct{}),
	}
}

// List lists the notes whose keys begin with the prefix and that have not
// ended, by key.
func (b *Board) List(prefix string) []Note {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string]Note{}
	for _, s := range b.sheets {
		for key, n := range s.notes {
			if !strings.HasPrefix(key, prefix) {
				continue
			}
			if n = s.timeline.Note(n); found[key].Key == "" || n.At.After(found[key].At) {
				found[key] = n
			}
		}
	}
	for key, o := range b.own {
		if strings.HasPrefix(key, prefix) {
			found[key] = o.Note
		}
	}
	maps.DeleteFunc(found, func(key string, n Note) bool {
		return n.Ended(now) || b.own[key] != nil && b.own[key].ends
	})
	return slices.SortedFunc(maps.Values(found), func(a, b Note) int { return cmp.Compare(a.Key, b.Key) })
}

// Get is the note under the key, if it has not ended.
func (b *Board) Get(key string) (Note, bool) {
	now := b.o.Clock.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	n, ok := b.recordedLocked(key)
	if o := b.own[key]; o != nil {
		n, ok = o.Note, !o.ends
	}
	return n, ok && !n.Ended(now)
}

// recordedLocked returns the newest note on record under the key. There can be two for a
// while, when the key has got another home.
func (b *Board) recordedLocked(key string) (newest Note, ok bool) {
	for _, s := range b.sheets {
		n, here := s.notes[key]
		if n = s.timeline.Note(n); here && (!ok || n.At.After(newest.At)) {
			newest, ok = n, true
		}
	}
	return newest, ok
}

// Changed returns a channel that is closed when notes have changed since the call. It is not
// closed because a note has reached its end.
func (b *Board) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

func (b *Board) changeLocked() {
	close(b.changed)
	b.changed = make(chan struct{})
}

// Known reports whether this node knows all notes that were on record when it started.
func (b *Board) Known() bool {
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range shards {
		if s := b.sheets[id]; s == nil || !s.sure {
			return false
		}
	}
	return len(shards) > 0
}

// Fold is called with each event that this node's replica of a shard has folded, in their order.
// Events that are about no note are ignored.
func (b *Board) Fold(shard uint16, at time.Time, e event.Event) {
	var n Note
	ends := false
	switch e := e.(type) {
	case *event.Noted:
		n = Note{Key: e.Key, Value: e.Value, At: at, Until: e.Until, By: e.By, Why: e.Why}
	case *event.Unnoted:
		n, ends = Note{Key: e.Key}, true
	default:
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sheetLocked(shard)
	if !s.read || s.watched > 0 {
		s.touched[n.Key] = true
	}
	if ends {
		delete(s.notes, n.Key)
	} else {
		s.notes[n.Key] = n
	}
	s.timeline = timelineIn(s.notes, shard)
	if o := b.own[n.Key]; o != nil && o.confirms(&n, ends) {
		delete(b.own, n.Key)
	}
	b.changeLocked()
}

// timelineIn returns the timeline among a shard's notes.
func timelineIn(notes map[string]Note, shard uint16) state.Timeline {
	return state.ParseTimeline(notes[state.TimelineKey(shard)].Value)
}

// confirms reports whether n, or the end of it, is what this node wanted to have on record.
func (o *own) confirms(n *Note, ends bool) bool {
	return o.ends == ends && o.Value == n.Value && (ends || o.Until.Equal(n.Until))
}

func (b *Board) sheetLocked(shard uint16) *sheet {
	s := b.sheets[shard]
	if s == nil {
		s = &sheet{notes: map[string]Note{}, touched: map[string]bool{}}
		b.sheets[shard] = s
	}
	return s
}

// Forget says that a shard's notes have to be read again: a snapshot has
// replaced them, or this node has no replica any more.
func (b *Board) Forget(shard uint16) {
	b.mu.Lock()
	if s := b.sheets[shard]; s != nil {
		s.read, s.touched = false, map[string]bool{}
	}
	b.mu.Unlock()
	select {
	case b.stir <- struct{}{}:
	default:
	}
}

// watch is called before a shard's notes are read as a whole. Until end is called, the keys of
// notes that are folded are remembered, for what was read may be older than these notes.
func (b *Board) watch(shard uint16) (end func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sheetLocked(shard)
	s.watched++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		s.watched--
		s.tidyLocked()
	}
}

func (s *sheet) tidyLocked() {
	if s.read && s.watched == 0 {
		clear(s.touched)
	}
}

// take replaces a shard's notes by what was read. Those that were folded meanwhile stay.
func (b *Board) take(shard uint16, read map[string]Note) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sheetLocked(shard)
	for key := range s.touched {
		delete(read, key)
		if n, ok := s.notes[key]; ok {
			read[key] = n
		}
	}
	same := maps.Equal(s.notes, read)
	s.notes, s.timeline, s.read = read, timelineIn(read, shard), true
	s.tidyLocked()
	if !same {
		b.changeLocked()
	}
}

// home returns the shard that keeps a key: the one whose number, hashed together with the key,
// gives the highest value. So few keys move when shards come or go.
func home(shards []uint16, key string) (shard uint16, ok bool) {
	var most uint64
	for _, id := range shards {
		h := fnv.New64a()
		_, _ = h.Write([]byte{byte(id >> 8), byte(id)})
		_, _ = h.Write([]byte(key))
		if sum := mix(h.Sum64()); !ok || sum > most {
			shard, most, ok = id, sum, true
		}
	}
	return shard, ok
}

// mix spreads what FNV leaves in the lower bits (the finalizer of MurmurHash3).
func mix(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
