package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/test/sim"
)

// inGrowingGroup runs f with count replicas, of which the first found are initial members. The others run and
// wait to be added.
func inGrowingGroup(t *testing.T, count, found int, f func(t *testing.T, net *sim.Network, all []*testReplica)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		net := sim.NewNetwork()
		var names []string
		for i := range count {
			names = append(names, fmt.Sprintf("n%d", i+1))
		}
		var all []*testReplica
		for _, name := range names {
			b := newMember(t, net, name, names, names[:found], vfs.NewCrashableMem())
			b.run()
			all = append(all, b)
		}
		f(t, net, all)
		for _, b := range all {
			b.end()
		}
	})
}

// reconfigure calls f on the current leader until the change succeeds.
func reconfigure(t *testing.T, all []*testReplica, help string, f func(g *Group) error) {
	t.Helper()
	wait(t, help, func() bool {
		err := f(leader(t, all).g)
		if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknownOutcome) {
			t.Fatalf("%s = %v, want nil, ErrNotLeader or ErrUnknownOutcome", help, err)
		}
		return err == nil
	})
}

// addVoter adds a replica, waits for it to catch up, and promotes it.
func addVoter(t *testing.T, all []*testReplica, b *testReplica) {
	t.Helper()
	ctx := context.Background()
	reconfigure(t, all, "add "+b.name, func(g *Group) error { return g.AddNonvoter(ctx, b.o.Self) })
	wait(t, b.name+" catches up", func() bool {
		s := b.g.Status()
		return s.LastIndex > 0 && s.Applied+10 > leader(t, all).g.Status().Commit
	})
	reconfigure(t, all, b.name+" votes", func(g *Group) error { return g.AddVoter(ctx, b.o.Self) })
	time.Sleep(time.Second)
}

// removeReplica removes a replica. If it is the leader, it first transfers leadership to heir.
func removeReplica(t *testing.T, all []*testReplica, b *testReplica, newLeader *testReplica) {
	t.Helper()
	ctx := context.Background()
	reconfigure(t, all, "remove "+b.name, func(g *Group) error {
		if g == b.g {
			return fmt.Errorf("%w: handing over: %w", ErrNotLeader, g.Transfer(ctx, newLeader.o.Self))
		}
		return g.RemoveServer(ctx, b.o.Self)
	})
}

// A shard grows from one voter to five and shrinks back to one under load. No acknowledged entry is lost, and
// removed replicas cause no elections.
func TestGrowAndShrinkUnderLoad(t *testing.T) {
	inGrowingGroup(t, 5, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		leader(t, all)
		ctx, cancel := context.WithCancel(context.Background())
		var load sync.WaitGroup
		var mu sync.Mutex
		acknowledged, bad := map[string]bool{}, []error{}
		for worker := range 3 {
			load.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					key := fmt.Sprintf("%d-%d", worker, i)
					for _, b := range all {
						err := b.put(key)
						mu.Lock()
						if err == nil {
							acknowledged[key] = true
						} else if !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknownOutcome) {
							bad = append(bad, err)
						}
						mu.Unlock()
					}
					time.Sleep(25 * time.Millisecond)
				}
			})
		}
		for _, b := range all[1:] {
			addVoter(t, all, b)
		}
		// Remove the initial member first, then the others until one is left.
		for i, b := range all[:4] {
			removeReplica(t, all, b, all[i+1])
		}
		cancel()
		load.Wait()
		last := all[4]
		if s := last.g.Status(); !slices.Equal(s.Voters, []raft.ServerID{last.o.Self}) || len(s.Nonvoters) != 0 {
			t.Errorf("voters = %v, non-voters = %v, want only the last replica", s.Voters, s.Nonvoters)
		}
		term := last.g.Status().Term
		time.Sleep(20 * time.Second) // the removed replicas must not campaign
		if s := last.g.Status(); s.Term != term || !s.IsLeader {
			t.Errorf("term = %d, want %d with the same leader", s.Term, term)
		}
		for _, err := range bad {
			t.Errorf("Propose() = %v, want nil, ErrNotLeader or ErrUnknownOutcome", err)
		}
		if len(acknowledged) < 100 {
			t.Errorf("%d entries were acknowledged, want at least 100", len(acknowledged))
		}
		for key := range acknowledged {
			if !last.has(key) {
				t.Fatalf("%s was acknowledged and is lost", key)
			}
		}
	})
}

// A single voter leads at once. Once a second voter is added, the lease depends on it until it is removed.
func TestLeaseFollowsTheConfiguration(t *testing.T) {
	inGrowingGroup(t, 2, 1, func(t *testing.T, net *sim.Network, all []*testReplica) {
		start := time.Now()
		leader(t, all)
		if elapsed := time.Since(start); elapsed > 500*time.Millisecond {
			t.Errorf("a single voter took %v to lead, want at most 500ms", elapsed)
		}
		addVoter(t, all, all[1])
		term := all[0].g.Status().Term
		time.Sleep(10 * time.Second)
		if now := all[0].g.Status(); now.Term != term || !now.IsLeader {
			t.Errorf("term after adding a voter = %d, want %d with the same leader", now.Term, term)
		}
		net.Partition("n1", "n2")
		time.Sleep(time.Second)
		if _, ok := all[0].g.Term(); ok {
			t.Error("Term() is valid without the second voter, want an expired lease")
		}
		net.Heal()
		removeReplica(t, all, all[1], all[0])
		net.Partition("n1", "n2")
		time.Sleep(5 * time.Second)
		if _, ok := all[0].g.Term(); !ok {
			t.Error("Term() is invalid without the removed voter, want a valid lease")
		}
	})
}

// A replica that has not learned of its removal does not disrupt the others, even after it is reopened.
func TestRemovedReplicaCausesNoElection(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		i := slices.Index(all, first)
		gone, other := all[(i+1)%3], all[(i+2)%3]
		net.Partition(gone.name, first.name)
		net.Partition(gone.name, other.name)
		ctx := context.Background()
		if err := first.g.RemoveServer(ctx, gone.o.Self); err != nil {
			t.Fatal(err)
		}
		if servers, _, settled := first.g.Configuration(); len(servers) != 2 || !settled {
			t.Errorf("Configuration() = %v, settled %t, want two servers, settled", servers, settled)
		}
		term := first.g.Status().Term
		time.Sleep(10 * time.Second)
		net.Heal()
		time.Sleep(10 * time.Second)
		gone.g.Reopen("test")
		time.Sleep(10 * time.Second)
		if now := first.g.Status(); now.Term != term || !now.IsLeader {
			t.Errorf("term = %d, want %d with the same leader", now.Term, term)
		}
		if gone.g.Leader() == gone.o.Self {
			t.Error("the removed replica considers itself the leader")
		}
	})
}

// A dead replica is no longer contacted after its removal.
func TestRemovedReplicaIsNotContacted(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		gone := all[(slices.Index(all, first)+1)%3]
		gone.end()
		for i := range 5 { // appends to it fail and are delayed
			wait(t, "put", func() bool { return first.put(fmt.Sprint(i)) == nil })
			time.Sleep(time.Second)
		}
		if err := first.g.RemoveServer(context.Background(), gone.o.Self); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		calls := 0
		l, err := net.Host(gone.name).Listen(gone.name + ":1")
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				calls++
				_ = conn.Close()
			}
		}()
		time.Sleep(time.Minute)
		_ = l.Close()
		if <-ended; calls != 0 {
			t.Errorf("the removed replica was dialed %d times in a minute, want 0", calls)
		}
	})
}

// Invalid changes are refused, repeated ones succeed, and only the active leader can make any.
func TestInvalidAndRepeatedConfigurationChanges(t *testing.T) {
	inGrowingGroup(t, 3, 2, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		ctx := context.Background()
		first := leader(t, all)
		second := all[1-slices.Index(all, first)]
		base := first.g.Status().LastIndex
		for help, err := range map[string]error{
			"a vote for a stranger":   first.g.AddVoter(ctx, "n3/i"),
			"removal of the leader":   first.g.RemoveServer(ctx, first.o.Self),
			"a transfer to who is no": first.g.Transfer(ctx, "n3/i"),
		} {
			if !errors.Is(err, ErrRefused) {
				t.Errorf("%s: got %v, want ErrRefused", help, err)
			}
		}
		for help, err := range map[string]error{
			"add a voter again":     first.g.AddVoter(ctx, second.o.Self),
			"add a voter as none":   first.g.AddNonvoter(ctx, second.o.Self),
			"remove who is no part": first.g.RemoveServer(ctx, "n9/i"),
		} {
			if err != nil {
				t.Errorf("%s: got %v, want nil", help, err)
			}
		}
		if now := first.g.Status().LastIndex; now != base {
			t.Errorf("repeated changes wrote %d entries, want 0", now-base)
		}
		if err := second.g.AddNonvoter(ctx, "n3/i"); !errors.Is(err, ErrNotLeader) {
			t.Errorf("AddNonvoter() on a follower = %v, want ErrNotLeader", err)
		}
		// Of two concurrent changes, one succeeds and the other may have to be retried.
		var ended sync.WaitGroup
		errs := make([]error, 2)
		for i, id := range []raft.ServerID{"n3/i", "n4/i"} {
			ended.Go(func() { errs[i] = first.g.AddNonvoter(ctx, id) })
		}
		ended.Wait()
		if succeeded := slices.Index(errs, nil); succeeded < 0 || !(errs[1-succeeded] == nil || errors.Is(errs[1-succeeded], ErrNotLeader)) {
			t.Errorf("concurrent AddNonvoter() = %v, want one success, and nil or ErrNotLeader", errs)
		}
	})
}

// An empty replica starts only while joining, and OnJoined is called before it stores anything.
func TestJoinedIsCalledBeforeFirstEntry(t *testing.T) {
	inGrowingGroup(t, 2, 1, func(t *testing.T, net *sim.Network, all []*testReplica) {
		joiner := all[1]
		joiner.stopGroup()
		joiner.o.IsJoining = func() bool { return false }
		var err error
		if joiner.g, err = New(joiner.o); err != nil {
			t.Fatal(err)
		}
		joiner.run()
		wait(t, "it stops", func() bool { return errors.Is(joiner.g.Err(), store.ErrDamaged) })
		joiner.stopGroup()
		var noted atomic.Int32
		var fails atomic.Bool
		fails.Store(true)
		joiner.o.IsJoining = func() bool { return true }
		joiner.o.OnJoined = func() error {
			noted.Add(1)
			if last, _ := joiner.o.Entries.Tail(); last != 0 {
				t.Error("entries were stored before Joined was called")
			}
			if fails.Load() {
				return errors.New("no place to note it")
			}
			return nil
		}
		if joiner.g, err = New(joiner.o); err != nil {
			t.Fatal(err)
		}
		joiner.run()
		reconfigure(t, all, "add", func(g *Group) error { return g.AddNonvoter(context.Background(), joiner.o.Self) })
		time.Sleep(5 * time.Second)
		if last, _ := joiner.o.Entries.Tail(); last != 0 || noted.Load() == 0 {
			t.Errorf("the log ends at %d after %d failed calls of Joined, want an empty log and at least one call", last, noted.Load())
		}
		fails.Store(false) // it retries by itself
		noted.Store(0)
		addVoter(t, all, joiner)
		joiner.g.Reopen("test") // it is no longer empty
		wait(t, "it follows", func() bool { return leader(t, all).put("x") == nil && joiner.has("x") })
		if noted.Load() != 1 {
			t.Errorf("Joined was called %d times, want 1", noted.Load())
		}
	})
}

// A replica that died during a snapshot transfer gets the snapshot as soon as it returns, without Raft's
// backoff of up to ten seconds.
func TestReturningReplicaGetsSnapshotWithoutBackoff(t *testing.T) {
	for downtime := 60 * time.Second; downtime < 70*time.Second; downtime += 2 * time.Second {
		inGrowingGroup(t, 2, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
			founder, joiner := all[0], all[1]
			joiner.stopGroup()
			var fails atomic.Bool
			fails.Store(true)
			joiner.o.OnJoined = func() error {
				if fails.Load() {
					return errors.New("it dies here")
				}
				return nil
			}
			founder.stopGroup()
			founder.o.TrailingBytes = 1
			for _, b := range all {
				var err error
				if b.g, err = New(b.o); err != nil {
					t.Fatal(err)
				}
				b.run()
			}
			leader(t, all)
			for i := range 20 {
				if err := founder.put(fmt.Sprint(i)); err != nil {
					t.Fatal(err)
				}
			}
			r, err := founder.g.replica()
			if err != nil {
				t.Fatal(err)
			}
			r.takeSnapshot()
			reconfigure(t, all, "add", func(g *Group) error { return g.AddNonvoter(context.Background(), joiner.o.Self) })
			time.Sleep(100 * time.Millisecond)
			joiner.stopGroup()
			time.Sleep(downtime)
			fails.Store(false)
			start := time.Now()
			joiner.run()
			wait(t, "the joiner has the state", func() bool { return joiner.has("19") })
			if elapsed := time.Since(start); elapsed > 1500*time.Millisecond {
				t.Errorf("after being down for %v, the snapshot took %v, want at most 1.5s", downtime, elapsed)
			} else {
				t.Logf("away for %v: the state came after %v", downtime, elapsed)
			}
		})
	}
}

// A voter that was down while another was added votes for it after the leader is lost. Together they are a
// majority, and only the new voter has the complete log (PROTOCOL 56).
func TestStaleVoterElectsNewlyAddedVoter(t *testing.T) {
	for _, assigned := range []bool{true, false} {
		t.Run(fmt.Sprint("assigned ", assigned), func(t *testing.T) {
			inGrowingGroup(t, 4, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
				first, added := leader(t, all), all[3]
				others := except(all[:3], first)
				downtime, removed := others[0], others[1]
				wait(t, "all have a log", func() bool { return downtime.g.Status().LastIndex > 1 })
				time.Sleep(time.Second) // otherwise the append stuck in the cut connection could add the new voter
				downtime.unassigned.Store(!assigned)
				for _, b := range except(all, downtime) {
					net.Partition(downtime.name, b.name)
				}
				addVoter(t, all, added)
				removeReplica(t, all, removed, first)
				if err := first.put("last"); err != nil {
					t.Fatal(err)
				}
				first.end()
				removed.end()
				net.Heal()
				time.Sleep(30 * time.Second)
				if _, leading := added.g.Term(); leading != assigned {
					t.Fatalf("the new voter leads: got %t, want %t", leading, assigned)
				}
				if assigned && !downtime.has("last") {
					t.Error("the committed entry has not reached the voter that was down")
				}
			})
		})
	}
}

// Reopen closes the replica and opens it again.
func (g *Group) Reopen(reason string) {
	if r, err := g.replica(); err == nil {
		r.requestReopen(reason)
	}
}
