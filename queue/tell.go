package queue

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/mail"
	"quorumta/queue/call"
	"quorumta/queue/state"
)

const (
	callLed = "queue.led"
	// orphanAge is how old an entry may be for whose leader another one tells: what a node reads
	// again after a restart was told long ago. askBound is how long the former leader is asked.
	orphanAge = 30 * time.Second
	askBound  = 2 * time.Second
)

// teller tells Options.Tell of a shard's entries. The leader of a term tells of its entries, also
// after the term. Where it dies before it has applied the last of them, the next leader tells of
// those that it has to commit. The dead one may have told of them, too: then they are told twice.
type teller struct {
	// led is the newest term whose office this node has held.
	led atomic.Uint64
	// former is who led last beside this node. It belongs to the goroutine that applies.
	former string

	mu      sync.Mutex // guards orphans
	orphans []orphan
}

// orphan is what is to be told of an entry whose leader may be dead.
type orphan struct {
	leader  string
	term    uint64
	records []state.Record
	ended   []mail.MessageID
}

// notify is called for each entry that has done something, by the goroutine that applies.
func (s *shard) notify(term uint64, records []state.Record) {
	t := &s.teller
	if t.led.Load() == term {
		s.q.o.Tell(records, s.folder.Ended())
		return
	}
	leader := s.q.members.Leader(s.id)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case leader != s.q.self.Node:
		if leader != "" {
			t.former = leader
		}
		t.orphans = nil
	case t.former != "" && s.q.clock.Now().Sub(records[0].At) < orphanAge:
		t.orphans = append(t.orphans, orphan{t.former, term, records, slices.Clone(s.folder.Ended())})
	}
}

// takeOver tells of what the former leader cannot tell any more. It returns at once.
func (s *shard) takeOver(term uint64) {
	t := &s.teller
	t.led.Store(term)
	t.mu.Lock()
	all := t.orphans
	t.orphans = nil
	t.mu.Unlock()
	if len(all) == 0 {
		return
	}
	s.q.shards.spawnContext(func(ctx context.Context) {
		told := map[uint64]bool{}
		for _, o := range all {
			if _, asked := told[o.term]; !asked {
				told[o.term] = s.toldBy(ctx, o.leader, o.term)
			}
			if !told[o.term] {
				s.q.o.Tell(o.records, o.ended)
			}
		}
	})
}

// termOf is a term of a shard.
type termOf struct {
	Shard uint16 `json:"shard"`
	Term  uint64 `json:"term"`
}

// toldBy reports whether a node tells of the entries of a term itself: it is the same process that
// led it. One with an older program is believed to.
func (s *shard) toldBy(ctx context.Context, node string, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, askBound)
	defer cancel()
	led, err := call.Do[termOf, bool](ctx, s.q.members.Call, node, callLed, termOf{s.id, term})
	return led || errors.Is(err, call.ErrNoMethod)
}

// serveTold answers toldBy.
func (q *Queue) serveTold(_ context.Context, t termOf) (bool, error) {
	s := q.shards.shard(t.Shard)
	return s != nil && s.teller.led.Load() == t.Term, nil
}
