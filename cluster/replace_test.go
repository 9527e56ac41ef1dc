package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
)

// A permanently dead node is removed, and a new one joins in its place.
func TestADeadNodeIsReplaced(t *testing.T) {
	inWorld(t, 3, 0, func(w *world) {
		w.put(1, "first=1")
		w.awaitPlacement(3, 3)
		time.Sleep(5 * time.Second)
		tr := w.traffic()
		w.kill("n3")
		tr.refreshNodes()
		w.remove("n3", false)
		w.awaitPlacement(2, 2)
		w.join("n4")
		tr.refreshNodes()
		w.awaitPlacement(3, 3)
		tr.end(3*time.Second, true)
		w.within(10*time.Second, "n4 has the first entry", func() bool {
			_, ok := w.get("n4", 1, "first")
			return ok
		})
	})
}

// A node that has lost its disk rejoins under its old name and receives a snapshot. Its old incarnation is
// rejected.
func TestAWipedNodeRejoins(t *testing.T) {
	tune := func(_ string, o *cluster.Options) { o.SnapshotBytes, o.TrailingBytes = 64<<10, 16<<10 }
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		w.put(1, "first=1")
		fill := strings.Repeat("x", 4<<10)
		for i := range 60 {
			w.put(1, fmt.Sprintf("k%d=%s", i, fill))
		}
		time.Sleep(5 * time.Second)
		old := w.nodes["n3"]
		w.kill("n3")
		time.Sleep(3 * time.Second)
		w.join("n3")
		w.awaitPlacement(1, 3)
		w.within(30*time.Second, "n3 has everything", func() bool {
			_, first := w.get("n3", 1, "first")
			_, last := w.get("n3", 1, "k59")
			return first && last
		})
		reg := w.nodes["n3"].regs[1]
		reg.mu.Lock()
		applied := reg.applied
		reg.mu.Unlock()
		if applied >= 60 {
			w.t.Errorf("n3 applied %d entries, want fewer than 60 because of a snapshot", applied)
		}
		w.equal(1, "n1", "n2", "n3")
		w.stop("n3")
		now := w.nodes["n3"]

		w.nodes["n3"] = old
		w.start("n3")
		select {
		case <-old.ended:
		case <-time.After(time.Minute):
			w.t.Fatal("the old incarnation is still running, want it to stop")
		}
		old.stop = nil
		if !errors.Is(old.ending, cluster.ErrRemoved) || !strings.Contains(old.ending.Error(), "replaced this node (ID in3") {
			w.t.Errorf("Run() of the old incarnation = %v, want ErrRemoved naming the replacement", old.ending)
		}
		w.wantObsolete(old, cluster.ErrRemoved)
		w.nodes["n3"] = now
		w.start("n3")
		w.put(1, "last=1")
		w.equal(1, "n1", "n2", "n3")
	})
}

// A name cannot be taken over while its member is alive.
func TestJoinRejectsNameOfLiveMember(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		time.Sleep(3 * time.Second)
		err := w.node("n1").Join(w.t.Context(), control.Member{Name: "n2", Incarnation: "other", Address: "n2:7900", MaxFormatVersion: newest})
		if err == nil || !strings.Contains(err.Error(), "alive") {
			w.t.Errorf("Join() as n2 = %v, want an error saying that n2 is alive", err)
		}
	})
}

// A token admits one node, once, and only before it expires.
func TestJoinTokenIsSingleUseAndExpires(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		ctx := w.t.Context()
		x := control.Member{Name: "n4", Incarnation: "x", Address: "n4:7900", MaxFormatVersion: newest}
		secret, err := w.node("n1").NewToken(ctx, time.Hour)
		if err != nil {
			w.t.Fatal(err)
		}
		if err := w.node("n2").RedeemToken(ctx, []byte("0123456789abcdef"), x); !errors.Is(err, control.ErrToken) {
			w.t.Errorf("RedeemToken(unknown) = %v, want ErrToken", err)
		}
		if err := w.node("n2").RedeemToken(ctx, secret, x); err != nil {
			w.t.Errorf("RedeemToken(valid) = %v, want nil", err)
		}
		x.Name, x.Address = "n5", "n5:7900"
		if err := w.node("n3").RedeemToken(ctx, secret, x); !errors.Is(err, control.ErrToken) {
			w.t.Errorf("RedeemToken(used) = %v, want ErrToken", err)
		}
		if secret, err = w.node("n3").NewToken(ctx, time.Minute); err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := w.node("n3").RedeemToken(ctx, secret, x); !errors.Is(err, control.ErrToken) {
			w.t.Errorf("RedeemToken(expired) = %v, want ErrToken", err)
		}
	})
}

// A retiring shard accepts no new mail and is deleted when it is empty. Its machines are closed, and its ID is
// not reused.
func TestRetiredShardIsDeletedWhenEmpty(t *testing.T) {
	inWorld(t, 3, 3, func(w *world) {
		w.put(3, "a=1")
		w.awaitPlacement(3, 3)
		if err := w.node("n1").SetShards(w.t.Context(), 2); err != nil {
			w.t.Fatal(err)
		}
		w.within(10*time.Second, "nobody takes mail for shard 3", func() bool {
			return !slices.ContainsFunc(w.names, func(name string) bool { return w.node(name).CheckAccepting(3) == nil })
		})
		w.put(3, "outcome=1") // its queued mail is still processed
		time.Sleep(30 * time.Second)
		if !slices.Contains(w.node("n1").Shards(), 3) {
			w.t.Fatal("shard 3 was deleted before it was empty")
		}
		var regs []*register
		for _, name := range w.names {
			m := w.nodes[name]
			m.mu.Lock()
			regs = append(regs, m.regs[3])
			m.mu.Unlock()
		}
		for _, reg := range regs {
			reg.set(func(r *register) { r.empty = true })
		}
		w.within(time.Minute, "shard 3 is gone everywhere", func() bool {
			for i, name := range w.names {
				gone := false
				regs[i].set(func(r *register) { gone = r.closed })
				if !gone || slices.Contains(w.node(name).Shards(), 3) {
					return false
				}
			}
			return true
		})
		if err := w.node("n2").SetShards(w.t.Context(), 3); err != nil {
			w.t.Fatal(err)
		}
		w.awaitPlacement(3, 3)
		if got := w.node("n1").Shards(); !slices.Equal(got, []cluster.ShardID{1, 2, 4}) {
			w.t.Errorf("Shards() = %v, want [1 2 4]", got)
		}
		w.put(4, "b=1")
		for _, name := range w.names {
			w.kill(name)
		}
		for _, name := range w.names {
			w.start(name)
		}
		w.put(4, "c=1")
		w.equal(4, w.names...)
	})
}

// Mail never waits for the control group. When that loses its quorum, shards that keep theirs continue, even
// across a restart (PROTOCOL 34).
func TestMailFlowsWithoutTheControlGroup(t *testing.T) {
	inWorld(t, 1, 1, func(w *world) {
		w.put(1, "a=1")
		for _, name := range []string{"n2", "n3", "n4", "n5", "n6", "n7"} {
			w.join(name)
		}
		if err := w.node("n1").SetShards(w.t.Context(), 7); err != nil {
			w.t.Fatal(err)
		}
		w.awaitPlacement(7, 3)
		w.within(time.Minute, "the control group has five replicas", func() bool {
			return len(w.node("n1").ControlStatus().Replicas) == 5
		})
		var inControl []string
		for _, r := range w.node("n1").ControlStatus().Replicas {
			inControl = append(inControl, r.Node)
		}
		// Kill three of the five, chosen so that one shard keeps its quorum.
		var alive cluster.ShardID
		var dead []string
		for _, s := range w.node("n1").Status() {
			var keep []string
			for _, r := range s.Replicas {
				keep = append(keep, r.Node)
			}
			can := slices.DeleteFunc(slices.Clone(inControl), func(n string) bool { return slices.Contains(keep[:2], n) })
			if len(can) >= 3 {
				alive, dead = s.ID, can[:3]
				break
			}
		}
		for _, name := range dead {
			w.kill(name)
		}
		w.put(alive, "b=1")
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
		defer cancel()
		survivor := w.running()[0]
		if err := w.node(survivor).SetShards(ctx, 8); !errors.Is(err, group.ErrNotLeader) {
			w.t.Errorf("SetShards() without a quorum = %v, want ErrNotLeader", err)
		}
		for _, name := range w.running() {
			w.kill(name)
			w.start(name)
		}
		w.put(alive, "c=1")
		for _, name := range dead {
			w.start(name)
		}
		if err := w.node(survivor).SetShards(w.t.Context(), 6); err != nil {
			w.t.Errorf("SetShards() with the quorum restored = %v, want nil", err)
		}
		w.equal(alive)
	})
}

// A joining node survives repeated power losses, and finds the leaders even of shards that it does not
// replicate.
func TestJoiningNodeSurvivesPowerLoss(t *testing.T) {
	inWorld(t, 3, 3, func(w *world) {
		fill := strings.Repeat("x", 4<<10)
		for i := range 60 {
			w.put(uint16(i%3+1), fmt.Sprintf("k%d=%s", i, fill))
		}
		w.join("n4")
		for i := range 12 {
			time.Sleep(time.Duration(i*70) * time.Millisecond)
			w.kill("n4")
			w.start("n4")
		}
		w.within(time.Minute, "n4 finds every leader", func() bool {
			for _, shard := range w.node("n4").Shards() {
				if w.node("n4").Leader(shard) == "" || w.node("n4").CheckAccepting(shard) != nil {
					return false
				}
			}
			return len(w.node("n4").Shards()) == 4 || len(w.node("n4").Shards()) == 3
		})
		w.awaitPlacement(len(w.node("n4").Shards()), 3)
		for _, s := range w.node("n4").Status() {
			if s.Stopped != "" {
				w.t.Errorf("shard %d has stopped on n4: %s", s.ID, s.Stopped)
			}
			w.equal(s.ID)
		}
	})
}

// An empty directory without first-start data is rejected with instructions, and so is another cluster's
// directory.
func TestOpenRejectsEmptyOrForeignDirectory(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		w.stop("n3")
		m := w.nodes["n3"]
		kept := m.fs
		m.fs = newMemDisk()
		o := w.options(m)
		o.Incarnations, o.ClusterID = nil, ""
		if _, err := cluster.Open(o); err == nil || !strings.Contains(err.Error(), "quorumta cluster rejoin") {
			w.t.Errorf("Open() of an empty directory = %v, want advice to run cluster rejoin", err)
		}
		m.fs = kept
		o = w.options(m)
		o.ClusterID = "another"
		if _, err := cluster.Open(o); err == nil || !strings.Contains(err.Error(), "belongs to cluster c1") {
			w.t.Errorf("Open() of another cluster's directory = %v, want an error naming cluster c1", err)
		}
		w.start("n3")
	})
}
