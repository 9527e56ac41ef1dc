package group

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/test/sim"
)

// putAll commits each key on the leader.
func (b *testReplica) putAll(keys ...string) {
	b.t.Helper()
	for _, key := range keys {
		if err := b.put(key); err != nil {
			b.t.Fatal(err)
		}
	}
}

// restart runs a stopped replica again, with nothing left in memory but its open stores.
func (b *testReplica) restart() {
	b.t.Helper()
	var err error
	if b.g, err = New(b.o); err != nil {
		b.t.Fatal(err)
	}
	b.run()
}

// diskImage returns a copy of the replica's disk, as after a power failure.
func (b *testReplica) diskImage() *vfs.MemFS { return b.fs.CrashClone(vfs.CrashCloneCfg{}) }

// rollBack replaces all[i] with a replica on a disk image. The new one is not running yet.
func rollBack(t *testing.T, net *sim.Network, all []*testReplica, i int, image *vfs.MemFS) {
	t.Helper()
	var names []string
	for _, b := range all {
		names = append(names, b.name)
	}
	old := all[i]
	old.end()
	all[i] = newInitialMember(t, net, old.name, names, image)
	if old.o.Machine == nil {
		all[i].o.Machine = nil
	}
}

// running runs f with three running replicas that have committed an entry.
func running(t *testing.T, f func(t *testing.T, net *sim.Network, all []*testReplica)) {
	t.Helper()
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		leader(t, all).putAll("common")
		time.Sleep(time.Second)
		f(t, net, all)
	})
}

// numbered returns count keys with a prefix.
func numbered(prefix string, count int) (keys []string) {
	for i := range count {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// elect holds count more elections.
func elect(t *testing.T, all []*testReplica, count int) {
	t.Helper()
	for range count {
		leader(t, all).g.Reopen("test")
		time.Sleep(time.Second)
	}
	leader(t, all)
}

// logOf returns the entries in a replica's log.
func logOf(t *testing.T, b *testReplica) (entries []string) {
	t.Helper()
	first, _ := b.o.Entries.FirstIndex()
	for last, _ := b.o.Entries.Tail(); first != 0 && first <= last; first++ {
		var l raft.Log
		if err := b.o.Entries.GetLog(first, &l); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, fmt.Sprintf("%d/%d %s", l.Index, l.Term, l.Data))
	}
	return entries
}

// wantRunning fails the test if a replica has stopped.
func wantRunning(t *testing.T, replicas ...*testReplica) {
	t.Helper()
	for _, b := range replicas {
		if err := b.g.Err(); err != nil {
			t.Errorf("%s has stopped: %v", b.name, err)
		}
	}
}

// Two replicas are rolled back and continue without the third. When it returns, it stops with its data
// untouched, however its terms, its length and the compaction of the logs relate to theirs (PROTOCOL 63).
func TestForkedReplicaStopsAndKeepsItsData(t *testing.T) {
	for _, c := range []struct {
		name string
		// oldTerms and newTerms count the extra elections in the abandoned history and in the new one.
		oldTerms, newTerms, oldEntries, newEntries int
		compacted, witness                         bool
	}{
		{name: "longer", oldEntries: 20, newEntries: 2},
		{name: "longer and compacted", oldEntries: 20, newEntries: 2, compacted: true},
		{name: "idle since", oldEntries: 20, compacted: true},
		{name: "one entry that only the log has", oldEntries: 1, newEntries: 20},
		{name: "due for a snapshot", oldEntries: 5, newEntries: 40, newTerms: 2, compacted: true},
		{name: "the same term twice", oldTerms: 1, oldEntries: 5, newEntries: 5},
		{name: "the same term twice, compacted", oldTerms: 1, oldEntries: 5, newEntries: 40, compacted: true},
		{name: "later terms", oldTerms: 4, oldEntries: 20, newEntries: 2},
		{name: "witness", oldEntries: 20, newEntries: 40, witness: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			running(t, func(t *testing.T, net *sim.Network, all []*testReplica) {
				images := []*vfs.MemFS{all[0].diskImage(), all[1].diskImage()}
				elect(t, all, c.oldTerms)
				leader(t, all).putAll(numbered("old", c.oldEntries)...)
				if time.Sleep(time.Second); c.compacted {
					compact(t, all...)
				}
				if images = append(images, all[2].diskImage()); c.witness {
					all[2].o.Machine = nil
				}
				for i, image := range images {
					rollBack(t, net, all, i, image)
				}
				all[0].restart()
				all[1].restart()
				elect(t, all[:2], c.newTerms)
				leader(t, all).putAll(numbered("new", c.newEntries)...)
				if c.compacted {
					compact(t, all[:2]...)
				}

				late := all[2]
				log, state := logOf(t, late), keys(late)
				recorded := make(chan error, 1)
				late.o.OnDisqualified = func(reason error) { recorded <- reason }
				late.restart()
				wait(t, "the third replica stops", func() bool { return late.g.Err() != nil })
				if err := <-recorded; !errors.Is(err, ErrDiverged) || errors.Is(err, store.ErrDamaged) {
					t.Errorf("Disqualified(%v), want only ErrDiverged", err)
				}
				if !slices.Equal(logOf(t, late), log) || !slices.Equal(keys(late), state) {
					t.Errorf("its log changed from %q to %q, and its state from %q to %q", log, logOf(t, late), state, keys(late))
				}
				time.Sleep(5 * time.Second)
				wantRunning(t, all[:2]...)
				leader(t, all).putAll("after")
			})
		})
	}
}

// A follower checks the leader's requests, even if the leader has not compared their histories.
func TestContradictingRequestStopsTheReplica(t *testing.T) {
	for name, change := range map[string]func(*raft.AppendEntriesRequest, *raft.Log){
		"a newer term below the commit index": func(req *raft.AppendEntriesRequest, _ *raft.Log) {
			req.Term, req.PrevLogEntry, req.PrevLogTerm = req.Term+1, req.PrevLogEntry-1, req.Term+1
		},
		"a committed entry is replaced": func(req *raft.AppendEntriesRequest, last *raft.Log) {
			req.Term, last.Term = req.Term+1, req.Term+1
			req.PrevLogEntry, req.Entries = last.Index-1, []*raft.Log{last}
		},
		"another entry of the same term": func(req *raft.AppendEntriesRequest, last *raft.Log) {
			last.AppendedAt = last.AppendedAt.Add(time.Hour)
			req.PrevLogEntry, req.Entries = last.Index-1, []*raft.Log{last}
		},
	} {
		t.Run(name, func(t *testing.T) {
			running(t, func(t *testing.T, _ *sim.Network, all []*testReplica) {
				first := leader(t, all)
				follower := except(all, first)[0]
				index, term := first.o.Entries.Tail()
				var last raft.Log
				if err := first.o.Entries.GetLog(index, &last); err != nil {
					t.Fatal(err)
				}
				header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(first.o.Self), Addr: []byte(first.o.Self)}
				req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: index, PrevLogTerm: term}
				change(req, &last)
				var resp raft.AppendEntriesResponse
				to := follower.o.Self
				if err := first.g.mustReplica(t).transport.AppendEntries(to, raft.ServerAddress(to), req, &resp); err == nil {
					t.Errorf("AppendEntries() = %+v, want an error", resp)
				}
				wait(t, "the follower stops", func() bool { return errors.Is(follower.g.Err(), ErrDiverged) })
			})
		})
	}
}

// A replica that returns with less than it has acknowledged stops, whether the peer that remembers was its
// leader or its follower. It forms no quorum with a replica that was down.
func TestRolledBackReplicaDoesNotVote(t *testing.T) {
	for _, wasLeader := range []bool{false, true} {
		running(t, func(t *testing.T, net *sim.Network, all []*testReplica) {
			first := leader(t, all)
			down, victim, survivor := except(all, first)[0], except(all, first)[1], first
			if wasLeader {
				victim, survivor = survivor, victim
			}
			i, image := slices.Index(all, victim), victim.diskImage()
			down.stopGroup()
			first.putAll("acknowledged")
			time.Sleep(200 * time.Millisecond)
			rollBack(t, net, all, i, image)
			all[i].restart()
			wait(t, "the replica stops", func() bool { return all[i].g.Err() != nil })
			if err := all[i].g.Err(); !errors.Is(err, store.ErrDamaged) || !errors.Is(err, errRolledBack) {
				t.Errorf("Err() = %v, want a rollback that leads to a rebuild", err)
			}
			survivor.stopGroup()
			down.restart()
			time.Sleep(10 * time.Second)
			if down.g.Leader() != "" {
				t.Errorf("%s was elected without the acknowledged entry", down.g.Leader())
			}
			survivor.restart()
			if !leader(t, all).has("acknowledged") {
				t.Error("the acknowledged entry is lost")
			}
		})
	}
}

// If all replicas are rolled back and start together, the two older ones wait for the newest, even if it is
// slow to campaign.
func TestNewestOfTheRolledBackReplicasIsElected(t *testing.T) {
	running(t, func(t *testing.T, net *sim.Network, all []*testReplica) {
		images := []*vfs.MemFS{all[0].diskImage(), all[1].diskImage()}
		leader(t, all).putAll("newest")
		time.Sleep(time.Second)
		for i, image := range append(images, all[2].diskImage()) {
			rollBack(t, net, all, i, image)
		}
		all[2].passive = true
		for _, b := range all {
			b.restart()
		}
		if !leader(t, all).has("newest") {
			t.Error("the newest entry is lost")
		}
		time.Sleep(5 * time.Second)
		wantRunning(t, all...)
	})
}

// Power failures, lagging replicas and replaced uncommitted entries are not mistaken for a rollback.
func TestOrdinaryFailuresStopNoReplica(t *testing.T) {
	running(t, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for round := range 6 {
			first := leader(t, all)
			first.putAll(numbered(fmt.Sprint("r", round), 5)...)
			isolate(net, all, first)
			_ = first.put("never committed")
			rest := except(all, first)
			leader(t, rest).putAll(numbered(fmt.Sprint("s", round), 5)...)
			if round%2 == 0 {
				compact(t, rest...)
			}
			i := round % len(all)
			isolate(net, all, all[i])
			rollBack(t, net, all, i, all[i].diskImage())
			net.Heal()
			all[i].restart()
			time.Sleep(5 * time.Second)
			wantRunning(t, all...)
		}
	})
}
