package queue_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// nodeWithoutReplica returns a node that leads no shard, and a shard whose leader it knows but that it has no
// replica of.
func (w *world) nodeWithoutReplica() (*member, uint16) {
	w.t.Helper()
	var found *member
	var missing uint16
	w.within(time.Minute, "a node leads nothing and lacks a shard", func() bool {
		for _, name := range w.running() {
			m := w.nodes[name]
			m.mu.Lock()
			idle := len(m.leaders) == 0
			m.mu.Unlock()
			for _, shard := range m.node.Shards() {
				_, done, err := m.node.View(shard)
				if err == nil {
					done()
				} else if idle && errors.Is(err, cluster.ErrNoSuchShard) && m.node.CheckAccepting(shard) == nil {
					found, missing = m, shard
				}
			}
		}
		return found != nil
	})
	return found, missing
}

// A node can submit to and query a shard that it has no replica of.
func TestANodeUsesShardsThatItDoesNotHave(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3", "n4", "n5"}, 3, func(t *testing.T, w *world) {
		m, shard := w.nodeWithoutReplica()
		var mu sync.Mutex
		reported := map[mail.MessageID][]event.Kind{}
		ctx, cancel := context.WithCancel(t.Context())
		var following sync.WaitGroup
		defer following.Wait()
		defer cancel()
		following.Go(func() {
			if err := m.queue.EachRecord(ctx, "", true, func(r state.Record) bool {
				mu.Lock()
				defer mu.Unlock()
				reported[r.ID] = append(reported[r.ID], r.Event.Kind())
				return true
			}); err != nil {
				t.Error(err)
			}
		})
		id := w.submit(m, shard)
		if err := m.queue.ApplyAction(t.Context(), queue.ActionHold, id, "op", "test"); err != nil {
			t.Fatal(err)
		}
		want := []event.Kind{event.KindAccepted, event.KindHeld}
		if k := w.kinds(m, id); !slices.Equal(k, want) {
			t.Errorf("history = %v, want %v", k, want)
		}
		w.within(10*time.Second, "the leaders list it", func() bool { // leadership may be rebalanced meanwhile
			page, err := m.queue.List(t.Context(), query.Selection{State: "held"}, "", 10)
			return err == nil && len(page.Messages) == 1 && len(page.Stale) == 0
		})
		w.within(10*time.Second, "who follows is told", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Equal(reported[id], want)
		})
		var history []event.Kind
		if err := m.queue.EachRecord(t.Context(), id, false, func(r state.Record) bool {
			history = append(history, r.Event.Kind())
			return true
		}); err != nil || !slices.Equal(history, want) {
			t.Errorf("Events() = %v, %v, want %v", history, err, want)
		}
	})
}

// Shards can be added and removed while mail flows. A new shard is used, a retiring one keeps its mail but
// accepts no more, and an empty one is removed.
func TestShardsCanBeAddedAndRetired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.nodes["n1"]
		if err := m.node.SetShards(t.Context(), 5); err != nil {
			t.Fatal(err)
		}
		_, holder := w.awaitLeader(4)
		w.awaitLeader(5)
		kept := w.submit(holder, 4)
		if err := m.node.SetShards(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		w.within(time.Minute, "the empty shard has gone", func() bool { return !slices.Contains(m.node.Shards(), 5) })
		for range 20 {
			if id, err := w.trySubmit(m, 10); err != nil || id.Shard() > 3 {
				t.Errorf("trySubmit() = %s on shard %d, %v, want a shard that is not retiring", id, id.Shard(), err)
			}
		}
		if !slices.Contains(m.node.Shards(), 4) {
			t.Fatal("a shard that still has mail was removed")
		}
		o, _ := w.awaitLeader(4)
		c, err := o.Claim(t.Context(), kept, []uint32{0})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.queue.CommitOutcome(t.Context(), delivered(c)); err != nil {
			t.Fatal(err)
		}
		if k := w.kinds(m, kept); len(k) != 3 {
			t.Errorf("history = %v, want 3 events", k)
		}
		if n, err := m.queue.Count(t.Context()); err != nil || n.Total < 20 || len(n.Stale) != 0 {
			t.Errorf("Count() = %+v, %v, want at least 20 messages and no stale shards", n, err)
		}
	})
}

// Restored mail can be resumed through any node.
func TestResumingThroughAnyNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var ids []mail.MessageID
		for shard := range uint16(3) {
			_, holder := w.awaitLeader(shard + 1)
			ids = append(ids, w.submit(holder, shard+1))
		}
		for shard := range uint16(3) {
			o, _ := w.awaitLeader(shard + 1)
			suspended := event.Group{Events: []event.Event{&event.Suspended{By: "restore"}}}
			if v := o.Propose(t.Context(), []event.Group{suspended})[0]; !v.Result.OK() {
				t.Fatalf("Propose(Suspended) = %+v, want OK", v)
			}
		}
		m := w.nodes["n2"]
		n, err := m.queue.Count(t.Context())
		if err != nil || n.Restored != n.Total || len(n.Suspended) != 3 {
			t.Errorf("Count() = %+v, %v, want all messages restored, on 3 shards", n, err)
		}
		for _, id := range ids {
			if err := m.queue.ApplyAction(t.Context(), queue.ActionResume, id, "op", ""); err != nil {
				t.Fatal(err)
			}
		}
		if n, err = m.queue.Count(t.Context()); err != nil || n.Restored != n.Total-3 {
			t.Errorf("Count() = %+v, %v, want 3 messages resumed", n, err)
		}
		if err := m.queue.Resume(t.Context(), "op"); err != nil {
			t.Fatal(err)
		}
		if n, err = m.queue.Count(t.Context()); err != nil || n.Restored != 0 || len(n.Suspended) != 0 || n.Due != n.Total {
			t.Errorf("Count() = %+v, %v, want all messages resumed and due", n, err)
		}
		// Until then, the node cannot know that its list of shards is current.
		w.within(30*time.Second, "the control group has a leader", func() bool { return m.node.Leader(0) != "" })
		foreign := mail.NewMessageID(time.Now(), 9, [5]byte{})
		if err := m.queue.ApplyAction(t.Context(), queue.ActionHold, foreign, "op", ""); !errors.Is(err, leader.ErrNotFound) {
			t.Errorf("Operate() for a nonexistent shard = %v, want ErrNotFound", err)
		}
		if _, _, err := m.queue.Show(t.Context(), foreign); !errors.Is(err, leader.ErrNotFound) {
			t.Errorf("Show() for a nonexistent shard = %v, want ErrNotFound", err)
		}
	})
}
