package queue

import (
	"testing"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

// Concurrent entries may be reordered. Followers must get the stored timestamp, because they use it to detect
// duplicates.
func TestFollowersReceiveStoredTimestamp(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	follower := h.shards.shard(1).feed.Follow(feed.DefaultMaxPending)
	defer follower.Close()
	group := event.Group{ID: id, At: h.clock.Now().Add(-time.Hour), Events: []event.Event{&event.Held{By: "op"}}}
	entry := event.Encode(event.Entry{Term: o.Term(), Groups: []event.Group{group}})
	if _, err := h.members.clusterTransport.Propose(t.Context(), 1, o.Term(), entry); err != nil {
		t.Fatal(err)
	}
	reported, err := follower.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var kept []state.Record
	_ = h.shards.View(o.Shard(), func(r state.Reader) { kept, _ = state.History(r, id) })
	if n := len(kept); n != 2 || len(reported) != 2 || !reported[1].At.Equal(kept[1].At) {
		t.Errorf("published %+v, stored %+v, want two records with equal timestamps", reported, kept)
	}
}
