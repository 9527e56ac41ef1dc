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
	// maxTouches is roughly how many records are tracked per shard. Tracking stops touchesIdleTimeout after
	// the last query.
	maxTouches         = 200_000
	touchesIdleTimeout = time.Minute
)

// touches tracks which messages have the newest records of each shard, so that a client that is nearly up to
// date causes no full scan.
type touches struct {
	mu sync.Mutex // guards the map
	by map[uint16]*shardTouches
}

// shardTouches tracks the recent records of one shard.
type shardTouches struct {
	mu sync.Mutex // guards all below
	// follower is nil and since is 0 while there are no clients.
	follower *feed.Follower[state.Record]
	idle     *time.Timer
	// list holds all records with a timestamp of at least since, in log order.
	list  []touch
	since int64
}

type touch struct {
	at int64
	id mail.MessageID
}

// lockShard returns the tracker of a shard with its mutex held, and subscribes it to the feed if necessary.
// The caller must unlock it.
func (all *touches) lockShard(shard uint16, follow func(uint16) *feed.Follower[state.Record]) *shardTouches {
	all.mu.Lock()
	t := all.by[shard]
	if t == nil {
		if t = new(shardTouches); all.by == nil {
			all.by = map[uint16]*shardTouches{}
		}
		all.by[shard] = t
		t.idle = time.AfterFunc(touchesIdleTimeout, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.reset()
		})
	}
	all.mu.Unlock()
	t.mu.Lock()
	t.idle.Reset(touchesIdleTimeout)
	if t.follower == nil {
		t.follower = follow(shard)
	}
	return t
}

// reset unsubscribes from the feed and discards the tracked records.
func (t *shardTouches) reset() {
	if t.follower != nil {
		t.follower.Close()
	}
	t.follower, t.list, t.since = nil, nil, 0
}

// update appends new records from the feed. The list then covers at least r, because records are published
// before they become readable. If the feed has dropped records, update resets the tracker and returns false.
func (t *shardTouches) update(r state.Reader) bool {
	records, err := t.follower.Take(nil)
	if err != nil {
		t.reset()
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
	if over := len(t.list) - maxTouches; over > maxTouches/10 {
		t.since = t.list[over-1].at + 1
		t.list = slices.Delete(t.list, 0, over)
	}
	return true
}

// begin initializes the list with the messages that have a record at r's newest timestamp.
func (t *shardTouches) begin(r state.Reader) {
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

// first returns the index of the first entry at or after the given time.
func (t *shardTouches) first(at int64) int {
	return sort.Search(len(t.list), func(i int) bool { return t.list[i].at >= at })
}

// pageEnd returns an end time, no later than until, that limits the records starting at from to about one
// page.
func (t *shardTouches) pageEnd(from, until int64) int64 {
	if i := t.first(from) + 3*historyPageSize; i < len(t.list) {
		return min(until, max(t.list[i].at, from+1))
	}
	return until
}

// between returns the sorted IDs of the messages with records in [from, until).
func (t *shardTouches) between(from, until int64) []mail.MessageID {
	var ids []mail.MessageID
	for _, x := range t.list[t.first(from):t.first(until)] {
		ids = append(ids, x.id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
