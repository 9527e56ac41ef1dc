package notes

import (
	"context"
	"hash/fnv"
	"maps"
	"strings"
	"sync"
	"time"

	"quorumta/queue/call"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	callNotes = "queue.notes"
	// every is how often this node asks for the notes of shards that it has no replica of,
	// and tries again to record its own. tidyEvery is how often the leader of a shard
	// looks for notes that have ended, or that another shard has to keep by now.
	every     = time.Second
	soon      = 100 * time.Millisecond // while not all is known
	tidyEvery = 10 * time.Second
	// tryTime bounds one question to other nodes, and each later try to record notes.
	tryTime = 3 * time.Second
	// mostTidied is how many notes of a shard are ended or moved at a time.
	mostTidied = 200
)

// question asks for the notes of a shard. Sum is the checksum of those that the asking node has.
type question struct {
	Shard uint16 `json:"shard"`
	Sum   uint64 `json:"sum"`
}

// answer has all notes of the shard, or says that the checksums are the same.
type answer struct {
	Same  bool      `json:"same,omitempty"`
	Notes []carried `json:"notes,omitempty"`
}

// carried is a note in an answer. Its strings may hold any bytes, which JSON strings may not.
// Times are milliseconds since 1970, 0 for none.
type carried struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
	By    []byte `json:"by,omitempty"`
	Why   []byte `json:"why,omitempty"`
	At    int64  `json:"at"`
	Until int64  `json:"until,omitempty"`
}

// Handlers are the methods that other nodes call, by name.
func (b *Board) Handlers() map[string]call.Handler {
	return map[string]call.Handler{callNotes: call.HandlerOf(b.serve)}
}

func (b *Board) serve(_ context.Context, q question) (answer, error) {
	here, err := b.read(q.Shard)
	if err != nil {
		return answer{}, err
	}
	if sum(here) == q.Sum {
		return answer{Same: true}, nil
	}
	var a answer
	for _, n := range here {
		c := carried{Key: []byte(n.Key), Value: []byte(n.Value), By: []byte(n.By), Why: []byte(n.Why), At: n.At.UnixMilli()}
		if !n.Until.IsZero() {
			c.Until = n.Until.UnixMilli()
		}
		a.Notes = append(a.Notes, c)
	}
	return a, nil
}

// read reads this node's replica.
func (b *Board) read(shard uint16) (map[string]Note, error) {
	here := map[string]Note{}
	err := b.o.Replicas.View(shard, func(r state.Reader) {
		state.EachNote(r, "", func(n Note) bool {
			here[n.Key] = n
			return true
		})
	})
	return here, err
}

// sum is a checksum of notes that does not depend on their order.
func sum(all map[string]Note) uint64 {
	total := uint64(1)
	for key, n := range all {
		h := fnv.New64a()
		_, _ = h.Write([]byte(key + "\x00" + n.Value))
		total += mix(h.Sum64() ^ uint64(n.At.UnixMilli())<<20 ^ uint64(n.Until.UnixMilli()))
	}
	return total
}

// Run keeps the board up to date until ctx ends.
func (b *Board) Run(ctx context.Context) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	var tidied time.Time
	for ctx.Err() == nil {
		b.refresh(ctx)
		b.again(ctx)
		if now := time.Now(); now.Sub(tidied) >= tidyEvery {
			tidied = now
			b.tidy(ctx)
		}
		if !b.Known() {
			clock.Pause(ctx, soon)
			continue
		}
		select {
		case <-ctx.Done():
		case <-b.stir:
		case <-tick.C:
		}
	}
}

// refresh reads the notes of shards that have a replica here and were not read yet, asks other
// nodes for those of all other shards, and drops the notes of shards that do not exist any
// more.
func (b *Board) refresh(ctx context.Context) {
	shards := b.o.Leaders.Shards()
	known := map[uint16]bool{}
	var asking sync.WaitGroup
	for _, shard := range shards {
		known[shard] = true
		if !b.o.Replicas.Here(shard) {
			asking.Go(func() { b.fetch(ctx, shard) })
			continue
		}
		led := b.o.Leaders.Led(shard)
		b.mu.Lock()
		read, sure := b.sheetLocked(shard).read, b.sheetLocked(shard).sure
		b.mu.Unlock()
		if !read || !sure && led {
			end := b.watch(shard)
			if all, err := b.read(shard); err == nil {
				b.take(shard, all)
				sure = sure || led && b.o.Leaders.Led(shard)
				b.trust(shard, sure)
			}
			end()
		}
		if !sure && !led { // this replica may be behind
			asking.Go(func() { b.fetch(ctx, shard) })
		}
	}
	asking.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(shards) > 0 {
		maps.DeleteFunc(b.sheets, func(shard uint16, _ *sheet) bool { return !known[shard] })
	}
}

// fetch asks other nodes for the notes of a shard: its leader first, then any that has a replica.
func (b *Board) fetch(ctx context.Context, shard uint16) {
	defer b.watch(shard)()
	b.mu.Lock()
	known := sum(b.sheetLocked(shard).notes)
	b.mu.Unlock()
	nodes, leader, began := b.o.Members.Others(), b.o.Leaders.Leader(shard), b.o.Clock.Now()
	if leader != "" {
		nodes = append([]string{leader}, nodes...)
	}
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	for _, node := range nodes {
		a, err := call.Do[question, answer](ctx, b.o.Members.Call, node, callNotes, question{shard, known})
		if err != nil {
			continue
		}
		if !a.Same {
			b.take(shard, received(a.Notes))
		}
		if node == leader {
			b.seen(shard, began)
			b.trust(shard, true)
		}
		return
	}
}

// trust notes that the notes of a shard are what its leader knew, if sure says so.
func (b *Board) trust(shard uint16, sure bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sheetLocked(shard)
	s.sure = s.sure || sure
}

// seen forgets own notes that were on record before the leader of the shard was asked: its answer
// has them.
func (b *Board) seen(shard uint16, asked time.Time) {
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, o := range b.own {
		if at, _ := home(shards, key); at == shard && !o.recorded.IsZero() && o.recorded.Before(asked) {
			delete(b.own, key)
			b.changeLocked()
		}
	}
}

func received(list []carried) map[string]Note {
	all := map[string]Note{}
	for _, c := range list {
		n := Note{Key: string(c.Key), Value: string(c.Value), By: string(c.By), Why: string(c.Why), At: time.UnixMilli(c.At).UTC()}
		if c.Until != 0 {
			n.Until = time.UnixMilli(c.Until).UTC()
		}
		all[n.Key] = n
	}
	return all
}

// again tries to record own notes that are not on record. It forgets those that have ended,
// and those for which another node has a newer one on record.
func (b *Board) again(ctx context.Context) {
	now := b.o.Clock.Now()
	var waiting []*own
	b.mu.Lock()
	for key, o := range b.own {
		o.followClock(now)
		newer, known := b.recordedLocked(key)
		switch {
		case o.busy:
		case o.Ended(now), known && newer.At.After(o.At), !o.recorded.IsZero() && now.Sub(o.recorded) > tidyEvery:
			delete(b.own, key)
			b.changeLocked()
		case o.recorded.IsZero():
			o.busy = true
			waiting = append(waiting, o)
		}
	}
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	for _, o := range waiting {
		_ = b.record(ctx, o) // or later
	}
}

// followClock moves the times of a note back if it was written by a clock that has since been
// corrected, so that it keeps its TTL.
func (o *own) followClock(now time.Time) {
	ahead := o.At.Sub(now)
	if o.busy || ahead <= time.Minute {
		return
	}
	for _, t := range []*time.Time{&o.At, &o.Until, &o.recorded} {
		if !t.IsZero() {
			*t = t.Add(-ahead)
		}
	}
}

// tidy looks after the notes of the shards that this node leads. It ends those whose time is
// over, and moves those that another shard has to keep since shards have come or gone.
func (b *Board) tidy(ctx context.Context) {
	now, shards := b.o.Clock.Now(), b.o.Leaders.Shards()
	ctx, cancel := context.WithTimeout(ctx, tidyEvery)
	defer cancel()
	for _, shard := range shards {
		if !b.o.Leaders.Led(shard) {
			continue
		}
		var over, astray []Note
		b.mu.Lock()
		s := b.sheetLocked(shard)
		for _, stored := range s.notes {
			n := s.timeline.Note(stored)
			at, _ := home(shards, n.Key)
			switch {
			case len(over)+len(astray) >= mostTidied:
			case n.Ended(now):
				if stored.Ended(s.timeline.Stamp(now)) { // the state checks this, by its timestamps
					over = append(over, stored)
				}
			case at != shard && !strings.HasPrefix(n.Key, state.TimelinePrefix):
				astray = append(astray, n)
			}
		}
		b.mu.Unlock()
		if b.o.Clock.Trusted() {
			for _, n := range over {
				b.end(ctx, shard, &event.Unnoted{Key: n.Key, Until: n.Until})
			}
		}
		for _, n := range astray {
			b.bringHome(ctx, shard, n)
		}
	}
}

// bringHome moves a note to the shard that has to keep it, unless a newer one is there.
func (b *Board) bringHome(ctx context.Context, shard uint16, n Note) {
	b.mu.Lock()
	newest, _ := b.recordedLocked(n.Key)
	b.mu.Unlock()
	moved := newest != n
	if !moved {
		moved = b.propose(ctx, &own{Note: n}) == nil
	}
	if moved {
		b.end(ctx, shard, &event.Unnoted{Key: n.Key})
	}
}

// end tries once to record the end of a note. If that fails, tidy finds the note again.
func (b *Board) end(ctx context.Context, shard uint16, e *event.Unnoted) {
	g := event.Group{ID: b.o.Draw(shard), Events: []event.Event{e}}
	if b.o.Known(g) == nil {
		b.o.Shards.Propose(ctx, shard, g)
	}
}
