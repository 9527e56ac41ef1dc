package queue_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"quorumta/queue/kv"
	"quorumta/queue/state"
)

// noteKeys returns the keys of the shared entries that a node knows.
func noteKeys(m *member) []string {
	var keys []string
	for _, n := range m.queue.ListEntries("") {
		keys = append(keys, n.Key)
	}
	return keys
}

// Shared entries reach every node, survive a failover, expire on their own, and appear in the history if they
// have an author.
func TestSharedEntriesSurviveFailover(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		keys := []string{"a", "b", "c", "d", "e", "f"} // spread over all three shards
		for i, key := range keys {
			err := w.nodes[w.names[i%3]].queue.SetOperatorEntry(t.Context(),
				state.Entry{Key: key, Value: "v" + key, Until: time.Now().Add(10 * time.Second), By: "op", Reason: "test"})
			if err != nil {
				t.Fatal(err)
			}
		}
		everywhere := func(want []string) func() bool {
			return func() bool {
				return !slices.ContainsFunc(w.running(), func(name string) bool { return !slices.Equal(noteKeys(w.nodes[name]), want) })
			}
		}
		w.within(time.Second, "all know all", everywhere(keys))
		_, first := w.awaitLeader(1)
		w.kill(first.name)
		m := w.nodes[w.running()[0]]
		for shard := range uint16(3) {
			w.awaitLeader(shard+1, first.name)
		}
		if n, ok := m.queue.GetEntry("c"); !ok || n.Value != "vc" || n.By != "op" || n.Reason != "test" {
			t.Errorf("LookupNote(\"c\") = %+v, %v, want value vc by op with reason test", n, ok)
		}
		changed := m.queue.EntriesChanged()
		other := w.nodes[w.running()[1]]
		if err := other.queue.SetEntry(t.Context(), "b", "learnt", time.Now().Add(20*time.Second)); err != nil {
			t.Fatal(err)
		}
		for _, key := range keys[2:] {
			if err := other.queue.DeleteEntry(t.Context(), key, "op", "over"); err != nil {
				t.Fatal(err)
			}
		}
		w.within(time.Second, "what is left is known", everywhere([]string{"a", "b"}))
		select {
		case <-changed:
		default:
			t.Error("NotesChanged() was not signaled")
		}
		time.Sleep(10 * time.Second) // virtual time
		if !everywhere([]string{"b"})() {
			t.Errorf("keys after 10 s = %v and %v, want only b", noteKeys(m), noteKeys(other))
		}
		time.Sleep(10 * time.Second)
		if !everywhere(nil)() {
			t.Errorf("keys after 20 s = %v and %v, want none", noteKeys(m), noteKeys(other))
		}
		w.within(30*time.Second, "their end is on record", func() bool {
			empty := true
			for shard := range uint16(3) {
				v, done, err := m.node.View(shard + 1)
				if err != nil {
					t.Fatal(err)
				}
				empty = empty && !state.HasEntries(v)
				done()
			}
			return empty
		})
		var history []string
		if err := m.queue.EachRecord(t.Context(), "", false, func(r state.Record) bool {
			history = append(history, r.Event.Kind().String())
			return true
		}); err != nil {
			t.Fatal(err)
		}
		slices.Sort(history)
		want := slices.Concat(slices.Repeat([]string{"noted"}, 6), slices.Repeat([]string{"unnoted"}, 4))
		if !slices.Equal(history, want) {
			t.Errorf("history = %v, want 6 noted and 4 unnoted events", history)
		}
	})
}

// If an entry's owner shard is unreachable, the entry takes effect on the writing node, which commits it when
// the shard is back.
func TestSharedEntryWaitsForOwnerShard(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		if err := w.nodes["n1"].queue.SetEntry(t.Context(), "old", "x", time.Time{}); err != nil {
			t.Fatal(err)
		}
		w.net.Partition("n1", "n2")
		w.net.Partition("n1", "n3")
		time.Sleep(5 * time.Second) // virtual time: let the others take over
		m := w.nodes["n1"]
		start := time.Now()
		if err := m.queue.SetEntry(t.Context(), "new", "y", time.Now().Add(time.Hour)); !errors.Is(err, kv.ErrLocalOnly) {
			t.Errorf("Note() while partitioned = %v, want ErrNoteHere", err)
		}
		if waited := time.Since(start); waited > 2*time.Second {
			t.Errorf("the node took %s to report that it has no quorum", waited)
		}
		if err := m.queue.DeleteEntry(t.Context(), "old", "op", ""); !errors.Is(err, kv.ErrLocalOnly) {
			t.Errorf("Unnote() while partitioned = %v, want ErrNoteHere", err)
		}
		if got := noteKeys(m); !slices.Equal(got, []string{"new"}) {
			t.Errorf("keys on the partitioned node = %v, want [new]", got)
		}
		if got := noteKeys(w.nodes["n2"]); !slices.Equal(got, []string{"old"}) {
			t.Errorf("keys on the other nodes = %v, want [old]", got)
		}
		w.net.Heal()
		w.within(20*time.Second, "all know", func() bool {
			return slices.Equal(noteKeys(w.nodes["n2"]), []string{"new"}) && slices.Equal(noteKeys(w.nodes["n3"]), []string{"new"})
		})
	})
}

// A node without a replica of an entry's owner shard fetches the entry over RPC.
func TestSharedEntriesReachNodesWithoutReplica(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3", "n4", "n5"}, 3, func(t *testing.T, w *world) {
		for _, key := range []string{"a", "b", "c"} {
			if err := w.nodes["n4"].queue.SetEntry(t.Context(), key, "\xff", time.Now().Add(time.Hour)); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range w.names {
			w.within(3*time.Second, name+" knows", func() bool {
				n, ok := w.nodes[name].queue.GetEntry("b")
				return ok && n.Value == "\xff" && len(noteKeys(w.nodes[name])) == 3
			})
		}
		if err := w.nodes["n5"].queue.DeleteEntry(t.Context(), "b", "", ""); err != nil {
			t.Fatal(err)
		}
		for _, name := range w.names {
			w.within(3*time.Second, name+" knows the end", func() bool { return len(noteKeys(w.nodes[name])) == 2 })
		}
	})
}

// A node without a replica knows which nodes have one, and learns of changed entries without polling them.
func TestNodesWithoutReplicaFollowTheLeader(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3", "n4", "n5"}, 1, func(t *testing.T, w *world) {
		nonReplicas := slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return len(w.nodes[name].queue.HostedShards()) > 0 })
		m := w.nodes[nonReplicas[0]]
		w.within(3*time.Second, "the leader reports a checksum", func() bool { return m.node.LeaderChecksum(1) != 0 })
		if got := m.node.Holders(1); len(got) != 3 || got[0] != m.node.Leader(1) || slices.Contains(got, nonReplicas[1]) {
			t.Errorf("Holders = %v, want the three replicas, leader first", got)
		}
		before := m.node.LeaderChecksum(1)
		if err := w.nodes[nonReplicas[1]].queue.SetEntry(t.Context(), "key", "x", time.Time{}); err != nil {
			t.Fatal(err)
		}
		w.within(1200*time.Millisecond, "the entry arrives", func() bool {
			_, ok := m.queue.GetEntry("key")
			return ok && m.node.LeaderChecksum(1) != before
		})
	})
}
