package query

import (
	"slices"
	"sort"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

const (
	// mostTouches is how many records of a shard are remembered, and touchesKept for how long after
	// somebody has asked.
	mostTouches = 200_000
	touchesKept = time.Minute
)

// touches say which messages have the newest records of each shard, so that who follows closely costs no
// look at all others.
type touches struct {
	mu sync.Mutex // guards the map
	by map[uint16]*touched
}

// touched are those of a shard.
type touched struct {
	mu sync.Mutex // guards all below
	// follower is nil, and since is 0, while nobody asks.
	follower *feed.Follower[state.Record]
	idle     *time.Timer
	// list has all records from the time since on, in their order.
	list  []touch
	since int64
}

type touch struct {
	at int64
	id mail.MessageID
}

// of returns those of a shard, locked and following.
func (all *touches) of(shard uint16, follow func(uint16) *feed.Follower[state.Record]) *touched {
	all.mu.Lock()
	t := all.by[shard]
	if t == nil {
		if t = new(touched); all.by == nil {
			all.by = map[uint16]*touched{}
		}
		all.by[shard] = t
		t.idle = time.AfterFunc(touchesKept, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.forget()
		})
	}
	all.mu.Unlock()
	t.mu.Lock()
	t.idle.Reset(touchesKept)
	if t.follower == nil {
		t.follower = follow(shard)
	}
	return t
}

func (t *touched) forget() {
	if t.follower != nil {
		t.follower.Close()
	}
	t.follower, t.list, t.since = nil, nil, 0
}

// update has the list reach as far as a state at least: records are published before they can be read. Where
// some were lost it reports false, and the next one who asks begins anew.
func (t *touched) update(r state.Reader) bool {
	records, err := t.follower.Take(nil)
	if err != nil {
		t.forget()
		return false
	}
	if t.since == 0 {
		t.begin(r)
	}
	for i := range records {
		if at := records[i].At.UnixMilli(); at >= t.since {
			t.list = append(t.list, touch{at, records[i].ID})
		}
	}
	if over := len(t.list) - mostTouches; over > mostTouches/10 {
		t.since = t.list[over-1].at + 1
		t.list = slices.Delete(t.list, 0, over)
	}
	return true
}

// begin makes the list anew, of the messages that have a record of the state's newest time.
func (t *touched) begin(r state.Reader) {
	last := state.LastTime(r)
	t.list, t.since = nil, last.UnixMilli()
	for span := (Span{Since: last}); ; {
		found, next := scan(r, span)
		for _, h := range found {
			if newest := h.Records[len(h.Records)-1]; newest.At.Equal(last) {
				t.list = append(t.list, touch{t.since, newest.ID})
			}
		}
		if span.From = next; next == "" {
			return
		}
	}
}

// first is the index of the first touch of a time or a later one.
func (t *touched) first(at int64) int {
	return sort.Search(len(t.list), func(i int) bool { return t.list[i].at >= at })
}

// bound is an end for a time that has a page of records, no later than until.
func (t *touched) bound(from, until int64) int64 {
	if i := t.first(from) + 3*pastPage; i < len(t.list) {
		return min(until, max(t.list[i].at, from+1))
	}
	return until
}

// between are the messages with records from a time on and before another.
func (t *touched) between(from, until int64) []mail.MessageID {
	var ids []mail.MessageID
	for _, x := range t.list[t.first(from):t.first(until)] {
		ids = append(ids, x.id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
