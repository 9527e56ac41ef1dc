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
	// maxRecentChanges is roughly how many records are tracked per shard. Tracking stops recentChangesIdleTimeout after
	// the last query.
	maxRecentChanges         = 200_000
	recentChangesIdleTimeout = time.Minute
)

// recentChanges tracks which messages have the newest records of each shard, so that a client that is nearly up to
// date causes no full scan.
type recentChanges struct {
	mu      sync.Mutex // guards the map
	byShard map[uint16]*shardChanges
}

// shardChanges tracks the recent records of one shard.
type shardChanges struct {
	mu sync.Mutex // guards all below
	// follower is nil and since is 0 while there are no clients.
	follower *feed.Follower[state.Record]
	idle     *time.Timer
	// list holds all records with a timestamp of at least sinceMillis, in log order.
	list        []recordRef
	sinceMillis int64
}

type recordRef struct {
	atMillis int64
	id       mail.MessageID
}

// lockShard returns the tracker of a shard with its mutex held, and subscribes it to the feed if necessary.
// The caller must unlock it.
func (r *recentChanges) lockShard(shard uint16, follow func(uint16) *feed.Follower[state.Record]) *shardChanges {
	r.mu.Lock()
	t := r.byShard[shard]
	if t == nil {
		t = new(shardChanges)
		if r.byShard == nil {
			r.byShard = map[uint16]*shardChanges{}
		}
		r.byShard[shard] = t
		t.idle = time.AfterFunc(recentChangesIdleTimeout, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.reset()
		})
	}
	r.mu.Unlock()
	t.mu.Lock()
	t.idle.Reset(recentChangesIdleTimeout)
	if t.follower == nil {
		t.follower = follow(shard)
	}
	return t
}

// reset unsubscribes from the feed and discards the tracked records.
func (t *shardChanges) reset() {
	if t.follower != nil {
		t.follower.Close()
	}
	t.follower = nil
	t.list = nil
	t.sinceMillis = 0
}

// update appends new records from the feed. The list then covers at least r, because records are published
// before they become readable. If the feed has dropped records, update resets the tracker and returns false.
func (t *shardChanges) update(r state.Reader) bool {
	records, err := t.follower.Take(nil)
	if err != nil {
		t.reset()
		return false
	}
	if t.sinceMillis == 0 {
		t.begin(r)
	}
	for i := range records {
		if at := records[i].At.UnixMilli(); at >= t.sinceMillis {
			t.list = append(t.list, recordRef{at, records[i].ID})
		}
	}
	if excess := len(t.list) - maxRecentChanges; excess > maxRecentChanges/10 {
		t.sinceMillis = t.list[excess-1].atMillis + 1
		t.list = slices.Delete(t.list, 0, excess)
	}
	return true
}

// begin initializes the list with the messages that have a record at r's newest timestamp.
func (t *shardChanges) begin(r state.Reader) {
	last := state.LastTimestamp(r)
	t.list = nil
	t.sinceMillis = last.UnixMilli()
	for span := (Span{Since: last}); ; {
		found, next := scanHistories(r, span)
		for _, h := range found {
			if newest := h.Records[len(h.Records)-1]; newest.At.Equal(last) {
				t.list = append(t.list, recordRef{t.sinceMillis, newest.ID})
			}
		}
		span.From = next
		if next == "" {
			return
		}
	}
}

// indexAt returns the index of the first entry at or after the given time.
func (t *shardChanges) indexAt(at int64) int {
	return sort.Search(len(t.list), func(i int) bool { return t.list[i].atMillis >= at })
}

// pageEnd returns an end time, no later than until, that limits the records starting at from to about one
// page.
func (t *shardChanges) pageEnd(from, until int64) int64 {
	if i := t.indexAt(from) + 3*historyPageSize; i < len(t.list) {
		return min(until, max(t.list[i].atMillis, from+1))
	}
	return until
}

// idsBetween returns the sorted IDs of the messages with records in [from, until).
func (t *shardChanges) idsBetween(from, until int64) []mail.MessageID {
	var ids []mail.MessageID
	for _, x := range t.list[t.indexAt(from):t.indexAt(until)] {
		ids = append(ids, x.id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
