package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/store"
	"quorumta/cluster/wire"
	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// testMachine stores each entry's data as a key. Some special entries make it panic or stall.
type testMachine struct {
	mu    sync.Mutex
	terms []uint64 // the argument of every LeadershipAcquired call
	leads bool
	// restored counts the calls of Restored.
	restored atomic.Int32
}

func (s *testMachine) Restored() { s.restored.Add(1) }

func (*testMachine) Skipped(View, Batch, Entry) []Result { return nil }
func (*testMachine) Publish()                            {}

func (s *testMachine) Apply(view View, batch Batch, e Entry) []Result {
	switch string(e.Data) {
	case "panic":
		panic("as told")
	case "slow":
		time.Sleep(3 * time.Second)
	case "stuck":
		time.Sleep(2 * stuckApplyAge)
	case "read":
		view.Get([]byte("before"))
	}
	batch.Set(e.Data, []byte("1"))
	return []Result{Result(len(e.Data))}
}

func (s *testMachine) LeadershipAcquired(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leads {
		panic("Lead without Unlead")
	}
	s.leads, s.terms = true, append(s.terms, term)
}

func (s *testMachine) LeadershipLost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leads {
		panic("Unlead without Lead")
	}
	s.leads = false
}

// noPeers implements Peers without reaching any peer.
type noPeers struct{}

func (noPeers) RefusesConnections(context.Context, raft.ServerID) bool { return false }

// testReplica is one replica of shard 1, with its store and port.
type testReplica struct {
	t       *testing.T
	name    string
	fs      *vfs.MemFS
	disk    stallInjector
	store   *store.Store
	port    *wire.Port
	o       Options
	g       *Group
	machine *testMachine
	passive bool
	// unassigned makes Options.IsAssigned return false.
	unassigned atomic.Bool
	stop       func()
	// stopGroup stops the replica but not its port, which cannot be started again.
	stopGroup func()
}

// inBubble runs f in virtual time with the replicas of one shard, none of which is running yet.
func inBubble(t *testing.T, count int, f func(t *testing.T, net *sim.Network, all []*testReplica)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		net := sim.NewNetwork()
		var names []string
		for i := range count {
			names = append(names, fmt.Sprintf("n%d", i+1))
		}
		var all []*testReplica
		for _, name := range names {
			all = append(all, newInitialMember(t, net, name, names, vfs.NewCrashableMem()))
		}
		f(t, net, all)
		// A running replica may read the state of the others, so no store closes before all have stopped.
		for _, b := range all {
			b.halt()
		}
		for _, b := range all {
			b.end()
		}
	})
}

// newInitialMember returns a replica of a shard whose initial members are names.
func newInitialMember(t *testing.T, net *sim.Network, name string, names []string, fs *vfs.MemFS) *testReplica {
	t.Helper()
	return newMember(t, net, name, names, names, fs)
}

// newMember returns a replica of a shard with the given initial members. names lists all nodes. A replica that
// is not among founders is joining.
func newMember(t *testing.T, net *sim.Network, name string, names, founders []string, fs *vfs.MemFS) *testReplica {
	t.Helper()
	b := &testReplica{t: t, name: name, fs: fs, machine: &testMachine{}}
	log := slog.New(slog.DiscardHandler)
	if testing.Verbose() {
		log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("on", name)
	}
	members := map[string]string{}
	var servers []raft.Server
	for _, n := range names {
		members[n] = n + ":1"
	}
	for _, n := range founders {
		servers = append(servers, raft.Server{ID: raft.ServerID(n + "/i"), Address: raft.ServerAddress(n + "/i")})
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var err error
	meter := noop.NewMeterProvider().Meter("")
	b.port, err = wire.New(wire.Options{
		Self: name + "/i", Cluster: "c", Listen: name + ":1", Members: members, Network: net.Host(name), Log: log, Meter: meter,
	})
	must(err)
	b.store, err = store.Open(store.Options{Dir: "d", FS: errorfs.Wrap(fs, &b.disk), MemoryBytes: 8 << 20, Log: log, OnFatal: func(err error) { t.Error(err) }})
	must(err)
	b.o = Options{
		Shard: 1, Self: raft.ServerID(name + "/i"), Flush: b.store.FlushState, StoreErr: func() error { return nil },
		Machine: b.machine, Peers: noPeers{}, HeartbeatTimeout: time.Second, MaxHeartbeatTimeout: MaxTimeout, TrailingBytes: 1 << 20, SnapshotBytes: 1 << 30,
		Connect:              func(lost func(string)) *wire.Layer { return b.port.Open(1, lost) },
		MajorityHasSlowDisks: func() bool { return false }, Passive: func() bool { return b.passive }, Log: log, Meter: meter,
	}
	b.connectPromises()
	b.o.Entries, err = b.store.Log(1)
	must(err)
	b.o.State, err = b.store.State(1, "c")
	must(err)
	b.o.Snapshots, err = b.store.Snapshots(1, b.o.State)
	must(err)
	b.o.HighWaterMark, err = b.store.Mark(1)
	must(err)
	if last, _ := b.o.Entries.Tail(); last == 0 && slices.Contains(founders, name) {
		must(Bootstrap(b.o, servers))
	}
	b.o.IsAssigned = func(raft.ServerID) bool { return !b.unassigned.Load() }
	b.o.IsJoining = func() bool { return !slices.Contains(founders, name) }
	b.o.PeerApplied = func(raft.ServerID) (uint64, bool) { return 0, false }
	b.g, err = New(b.o)
	must(err)
	return b
}

// run starts the replica, and its port unless that is running.
func (b *testReplica) run() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { b.g.Run(ctx) })
	b.stopGroup = func() {
		cancel()
		running.Wait()
	}
	if b.stop != nil {
		return
	}
	portCtx, closePort := context.WithCancel(context.Background())
	var port sync.WaitGroup
	port.Go(func() {
		if err := b.port.Run(portCtx); err != nil {
			b.t.Error(err)
		}
	})
	b.stop = func() {
		b.stopGroup()
		closePort()
		port.Wait()
	}
}

// halt stops the replica and its port, if they are running.
func (b *testReplica) halt() {
	if b.stop != nil {
		b.stop()
		b.stop = nil
	}
}

// end stops the replica and closes its store.
func (b *testReplica) end() {
	b.halt()
	if b.store != nil {
		if err := b.store.Close(); err != nil {
			b.t.Error(err)
		}
		b.store = nil
	}
}

func wait(t *testing.T, help string, condition func() bool) {
	t.Helper()
	testenv.PollEvery(t, 5*time.Millisecond, time.Minute, help, condition)
}

// leader waits for an active leader and returns it.
func leader(t *testing.T, all []*testReplica) *testReplica {
	t.Helper()
	var found *testReplica
	wait(t, "a leader", func() bool {
		for _, b := range all {
			if _, ok := b.g.Term(); ok {
				found = b
				return true
			}
		}
		return false
	})
	return found
}

func (b *testReplica) has(key string) bool {
	v := b.g.View()
	defer v.Close()
	_, ok := v.Get([]byte(key))
	return ok
}

func (b *testReplica) put(key string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	term, ok := b.g.Term()
	if !ok {
		return ErrNotLeader
	}
	_, err := b.g.Propose(ctx, term, []byte(key))
	return err
}

// A leader or follower can be reopened at any time, with proposals in flight, and leaks no futures or
// goroutines (PROTOCOL 8). synctest detects any leak.
func TestReopenUnderLoad(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		leader(t, all)
		ctx, cancel := context.WithCancel(context.Background())
		var load sync.WaitGroup
		var mu sync.Mutex
		acknowledged := map[string]bool{}
		for worker := range 4 {
			load.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					key := fmt.Sprintf("%d-%d", worker, i)
					for _, b := range all {
						if b.put(key) == nil {
							mu.Lock()
							acknowledged[key] = true
							mu.Unlock()
							break
						}
					}
					time.Sleep(25 * time.Millisecond)
				}
			})
		}
		for round := range 6 {
			all[round%3].g.Reopen("test")
			time.Sleep(1500 * time.Millisecond)
			leader(t, all).g.Reopen("test")
			time.Sleep(4 * time.Second)
		}
		cancel()
		load.Wait()
		if len(acknowledged) < 100 {
			t.Errorf("%d entries were acknowledged, want at least 100", len(acknowledged))
		}
		for _, b := range all {
			wait(t, b.name+" has everything", func() bool {
				for key := range acknowledged {
					if !b.has(key) {
						return false
					}
				}
				return true
			})
		}
	})
}

// The replica is reopened if Raft reports a transfer that never completes (hashicorp/raft#696).
func TestStuckTransferReopens(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		b := all[0]
		b.run()
		leader(t, all)
		time.Sleep(10 * time.Second)
		r, err := b.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		if err := r.classifyError(fmt.Errorf("apply: %w", raft.ErrLeadershipTransferInProgress)); !errors.Is(err, ErrNotLeader) {
			t.Errorf("classifyError() = %v, want ErrNotLeader", err)
		}
		wait(t, "another replica", func() bool {
			again, err := b.g.replica()
			return err == nil && again != r
		})
		leader(t, all)
		if err := b.put("a"); err != nil {
			t.Error(err)
		}
	})
}

// Repeated transfer attempts do not hide an earlier transfer that never completes.
func TestTransfersThatAreRefusedReopen(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		b := all[0]
		b.run()
		leader(t, all)
		r, err := b.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		r.transfers.Begin(0)
		r.finishTransfer(errors.New("it has timed out"))
		wait(t, "another replica", func() bool {
			r.transfers.Begin(0)
			r.finishTransfer(raft.ErrLeadershipTransferInProgress)
			again, err := b.g.replica()
			return err == nil && again != r
		})
	})
}

// During this node's own transfer, the same error is normal.
func TestOwnTransferDoesNotReopen(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		from := leader(t, all)
		r, _ := from.g.replica()
		to := all[0]
		if to == from {
			to = all[1]
		}
		term, _ := from.g.Term()
		done := make(chan error, 1)
		go func() { done <- from.g.Transfer(context.Background(), to.o.Self) }()
		for range 100 {
			_, err := from.g.Propose(context.Background(), term, []byte("a"))
			if err == nil {
				continue
			}
			break
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if _, ok := from.g.Term(); ok {
			t.Error("Term() is still valid on the old leader")
		}
		wait(t, "the new leader", func() bool { _, ok := to.g.Term(); return ok })
		if again, _ := from.g.replica(); again != r {
			t.Error("the old leader was reopened")
		}
	})
}

// A failed transfer still ends leadership, because the lease has been given up. A leader is then elected in a
// new term.
func TestFailedTransferEndsLeadership(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		from := leader(t, all)
		to := all[(slices.Index(all, from)+1)%3]
		term, _ := from.g.Term()
		time.Sleep(time.Second) // until the follower is known to be up to date
		net.PartitionOneWay(to.name, from.name)
		if err := from.g.Transfer(context.Background(), to.o.Self); err == nil {
			if _, ok := from.g.Term(); ok {
				t.Fatal("Transfer() succeeded, but Term() is still valid on the old leader")
			}
		}
		if now, ok := from.g.Term(); ok && now == term {
			t.Error("the lease is still valid after leadership was offered")
		}
		net.Heal()
		wait(t, "a leader of another term", func() bool {
			return slices.ContainsFunc(all, func(b *testReplica) bool { now, ok := b.g.Term(); return ok && now != term })
		})
	})
}

// After a snapshot is installed over a longer log, Raft assumes that the deleted entries exist and would
// reject every append (hashicorp/raft#697).
func TestReplicaRecoversFromSnapshotOverLongerLog(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.o.TrailingBytes = 1
			var err error
			if b.g, err = New(b.o); err != nil {
				t.Fatal(err)
			}
		}
		// The third replica has many entries that no other has.
		odd := all[2]
		var tail []*raft.Log
		for i := uint64(2); i < 60; i++ {
			tail = append(tail, &raft.Log{Index: i, Term: 1, Type: raft.LogCommand, Data: []byte("lost")})
		}
		if err := (odd.journal()).StoreLogs(tail); err != nil {
			t.Fatal(err)
		}
		pair := all[:2]
		for _, b := range pair {
			b.run()
		}
		first := leader(t, pair)
		for i := range 20 {
			if err := first.put(fmt.Sprintf("k%d", i)); err != nil {
				t.Fatal(err)
			}
		}
		for _, b := range pair {
			r, err := b.g.replica()
			if err != nil {
				t.Fatal(err)
			}
			wait(t, "the pair is equal", func() bool { return b.has("k19") })
			r.takeSnapshot()
			if begin, _ := b.o.Entries.FirstIndex(); begin < 10 {
				t.Fatalf("the log starts at %d, want it compacted to at least 10", begin)
			}
		}
		odd.run()
		wait(t, "the third has the state", func() bool { return odd.has("k19") })
		for i := range 20 {
			wait(t, "put", func() bool { return leader(t, all).put(fmt.Sprintf("m%d", i)) == nil })
		}
		wait(t, "the third follows", func() bool { return odd.has("m19") })
		if odd.has("lost") {
			t.Error("an uncommitted entry was applied")
		}
		if odd.machine.restored.Load() == 0 {
			t.Error("the machine's Restored was not called")
		}
	})
}

// A replica whose log has silently lost its end does not vote (PROTOCOL 7).
func TestLostTailDoesNotVote(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, net *sim.Network, all []*testReplica) {
		b := all[0]
		b.run()
		leader(t, all)
		for i := range 10 {
			if err := b.put(fmt.Sprintf("k%d", i)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second) // the high-water mark follows within 100 ms
		fs := b.fs.CrashClone(vfs.CrashCloneCfg{})
		b.end()
		lost := newInitialMember(t, net, "n1", []string{"n1"}, fs)
		last, _ := lost.o.Entries.Tail()
		if err := lost.o.Entries.DeleteRange(last-2, last); err != nil { // bypass the journal, as corruption would
			t.Fatal(err)
		}
		lost.run()
		wait(t, "it stops", func() bool { return errors.Is(lost.g.Err(), store.ErrDamaged) })
		if _, err := lost.g.Propose(context.Background(), 1, []byte("a")); !errors.Is(err, ErrStopped) {
			t.Errorf("Propose() = %v, want ErrStopped", err)
		}
		lost.end()
	})
}

// A state that is behind its snapshot has lost data, so the replica stops as damaged.
func TestLostStateDoesNotStart(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, net *sim.Network, all []*testReplica) {
		b := all[0]
		b.run()
		leader(t, all)
		if err := b.put("a"); err != nil {
			t.Fatal(err)
		}
		b.end() // takes a snapshot
		empty := newInitialMember(t, net, "n1", []string{"n1"}, vfs.NewCrashableMem())
		empty.end()
		if ok, err := vfs.Clone(b.fs, empty.fs, "d/snapshots", "d/snapshots"); !ok || err != nil {
			t.Fatalf("Clone() = %t, %v, want true, nil", ok, err)
		}
		lost := newInitialMember(t, net, "n1", []string{"n1"}, empty.fs)
		lost.run()
		wait(t, "it stops", func() bool { return strings.Contains(lost.g.Status().StopReason, "the replica's data ends at") })
		if err := lost.g.Err(); !errors.Is(err, store.ErrDamaged) {
			t.Errorf("Err() = %v, want ErrDamaged", err)
		}
		lost.end()
	})
}

// Bootstrap completes an interrupted attempt, and leaves a completed one unchanged.
func TestBootstrapIsIdempotentAndResumable(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		b := all[0]
		if err := Bootstrap(b.o, []raft.Server{{ID: "other/i", Address: "other/i"}}); err != nil {
			t.Fatal(err)
		}
		var e raft.Log
		if err := b.o.Entries.GetLog(1, &e); err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(e.Data, []byte("n1/i")) {
			t.Error("the second bootstrap replaced the first")
		}
		if err := b.o.HighWaterMark.Lower(0, 0); err != nil {
			t.Fatal(err)
		}
		if err := b.o.Entries.Drop(); err != nil { // the term is written, but the entry is not
			t.Fatal(err)
		}
		if err := Bootstrap(b.o, []raft.Server{{ID: "n1/i", Address: "n1/i"}}); err != nil {
			t.Fatal(err)
		}
		b.run()
		leader(t, all)
	})
}
