package queue_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/test/sim"
)

// world is a cluster with its queues, running in virtual time.
type world struct {
	t      *testing.T
	net    *sim.Network
	names  []string
	shards int
	wait   time.Duration // queue.Options.SubmitTimeout
	// tracer, if set, returns a node's tracer.
	tracer func(name string) trace.Tracer
	// meter, if set, returns the meter of a node's queue.
	meter func(name string) metric.Meter
	// onRecords, if set, receives the records that a node reports.
	onRecords func(name string, records []state.Record)
	nodes     map[string]*member
}

// member is a node with its queue.
type member struct {
	name  string
	node  *cluster.Node
	queue *queue.Queue
	disk  *sim.Disk
	stop  context.CancelFunc
	ended sync.WaitGroup

	mu      sync.Mutex
	leaders map[uint16]*leader.Leader
}

// inWorld runs f with three nodes and three shards.
func inWorld(t *testing.T, f func(t *testing.T, w *world)) {
	t.Helper()
	inWorldOf(t, []string{"n1", "n2", "n3"}, 3, f)
}

// inWorldOf runs f with the named nodes and the given number of shards, each with three replicas.
func inWorldOf(t *testing.T, names []string, shards int, f func(t *testing.T, w *world)) {
	t.Helper()
	inWorldWithWait(t, names, shards, 0, f)
}

// inWorldWithWait is like inWorldOf, but sets how long a submission waits for an unknown outcome.
func inWorldWithWait(t *testing.T, names []string, shards int, wait time.Duration, f func(t *testing.T, w *world)) {
	t.Helper()
	(&world{names: names, shards: shards, wait: wait}).run(t, f)
}

// run starts the nodes and runs f.
func (w *world) run(t *testing.T, f func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w.t, w.net, w.nodes = t, sim.NewNetwork(), map[string]*member{}
		defer w.end()
		for _, name := range w.names {
			w.start(name)
		}
		for shard := range uint16(w.shards) {
			w.awaitLeader(shard + 1)
		}
		f(t, w)
	})
}

// end stops all nodes and waits for them.
func (w *world) end() {
	for _, name := range w.running() {
		w.nodes[name].stop()
	}
	for _, m := range w.nodes {
		m.ended.Wait()
		if err := m.node.Close(); err != nil {
			w.t.Error(err)
		}
	}
}

func (w *world) start(name string) {
	disk := stalls.NewDisk()
	o := cluster.Options{
		Name: name, Listen: name + ":7900", Members: map[string]string{}, Incarnations: map[string]string{},
		ClusterID: "c1", Shards: w.shards, Dir: "data", FS: disk, Network: w.net.Host(name),
		MemoryBytes: 8 << 20, MaxFormatVersion: formatversion.Newest, Log: slog.New(slog.DiscardHandler), OnFatal: func(error) {},
	}
	for _, n := range w.names {
		o.Members[n], o.Incarnations[n] = n+":7900", "i"+n
	}
	if w.tracer != nil {
		o.Tracer = w.tracer(name)
	}
	node, err := cluster.Open(o)
	if err != nil {
		w.t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(w.t.Output(), nil)).With("on", name)
	m := &member{name: name, node: node, disk: disk, leaders: map[uint16]*leader.Leader{}}
	options := queue.Options{Log: log, SpoolDir: w.t.TempDir(), SubmitTimeout: w.wait, Tracer: o.Tracer}
	if w.onRecords != nil {
		options.OnLeaderRecords = func(records []state.Record, _ []mail.MessageID) { w.onRecords(name, records) }
	}
	if w.meter != nil {
		options.Meter = w.meter(name)
	}
	m.queue = queue.New(node, options)
	ctx, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	m.ended.Go(func() {
		if err := node.Run(ctx); err != nil && ctx.Err() == nil {
			w.t.Error(err)
		}
	})
	m.ended.Go(func() { _ = m.queue.Run(ctx) })
	m.ended.Go(func() { _ = m.queue.RunLeaders(ctx, m.trackLeader) })
	w.nodes[name] = m
}

// trackLeader registers an active leader until its leadership ends.
func (m *member) trackLeader(ctx context.Context, o *leader.Leader) {
	m.mu.Lock()
	m.leaders[o.Shard()] = o
	m.mu.Unlock()
	<-ctx.Done()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leaders[o.Shard()] == o {
		delete(m.leaders, o.Shard())
	}
}

// kill stops a node as a power loss would.
func (w *world) kill(name string) {
	w.net.Pause(name)
	w.net.Crash(name)
	m := w.nodes[name]
	m.stop()
	m.stop = nil
}

func (w *world) running() []string {
	return slices.DeleteFunc(slices.Clone(w.names), func(n string) bool { return w.nodes[n] == nil || w.nodes[n].stop == nil })
}

// awaitLeader waits for the shard to have an active leader on a node that is not in except.
func (w *world) awaitLeader(shard uint16, except ...string) (*leader.Leader, *member) {
	w.t.Helper()
	var leader *leader.Leader
	var holder *member
	w.within(30*time.Second, fmt.Sprintf("shard %d has a leader", shard), func() bool {
		for _, name := range w.running() {
			m := w.nodes[name]
			m.mu.Lock()
			o := m.leaders[shard]
			m.mu.Unlock()
			if _, ok := m.node.Term(shard); ok && o != nil && !slices.Contains(except, name) {
				leader, holder = o, m
				return true
			}
		}
		return false
	})
	return leader, holder
}

// transfer transfers a shard's leadership as soon as the target is ready.
func (w *world) transfer(from *member, shard uint16, to string) {
	w.t.Helper()
	w.within(10*time.Second, "the lead is handed over", func() bool {
		return from.node.Transfer(w.t.Context(), shard, to) == nil
	})
	w.awaitLeader(shard, from.name)
}

// within waits until the condition holds, in virtual time.
func (w *world) within(d time.Duration, desc string, condition func() bool) time.Duration {
	w.t.Helper()
	start := time.Now()
	testenv.PollEvery(w.t, 5*time.Millisecond, d, desc, condition)
	return time.Since(start)
}

// submit submits through the node until the message lands on the shard.
func (w *world) submit(m *member, shard uint16) mail.MessageID {
	w.t.Helper()
	for range 100 {
		id, err := w.trySubmit(m, 10)
		if err != nil {
			w.t.Fatal(err)
		}
		if id.Shard() == shard {
			return id
		}
		time.Sleep(10 * time.Millisecond) // its leadership may be moving
	}
	w.t.Fatalf("%s never uses shard %d", m.name, shard)
	return ""
}

func (w *world) trySubmit(m *member, size int) (mail.MessageID, error) {
	u, err := m.queue.Begin(w.t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
	if err != nil {
		return "", err
	}
	if _, err := u.Write(make([]byte, size)); err != nil {
		u.Abort()
		return "", err
	}
	return u.Commit(intake.Submission{Envelope: mail.Envelope{
		From:       mail.Address{Local: "from", Domain: "a.example"},
		Recipients: []mail.Recipient{{Address: mail.Address{Local: "to", Domain: "b.example"}}},
	}})
}

// kinds returns the event kinds in a message's history, as seen from m.
func (w *world) kinds(m *member, id mail.MessageID) []event.Kind {
	_, records, err := m.queue.Show(w.t.Context(), id)
	if err != nil {
		w.t.Fatal(err)
	}
	var kinds []event.Kind
	for _, r := range records {
		kinds = append(kinds, r.Event.Kind())
	}
	return kinds
}

func delivered(c leader.Claim) queue.Outcome {
	return queue.Outcome{ID: c.ID, Events: []event.Event{
		&event.Delivered{Recipients: c.Recipients, Attempt: event.Attempt{Number: c.Number}}}}
}

// A node that leads no shard submits small and large messages through the others.
func TestSubmittingThroughANodeThatLeadsNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.nodes["n3"]
		for shard := range uint16(3) {
			o, holder := w.awaitLeader(shard + 1)
			if holder == m {
				w.transfer(m, o.Shard(), "n1")
			}
		}
		for _, size := range []int{10, 1 << 20} {
			id, err := w.trySubmit(m, size)
			if err != nil {
				t.Fatal(err)
			}
			o, _ := w.awaitLeader(id.Shard())
			r, n, err := o.Content(id)
			if err != nil {
				t.Fatal(err)
			}
			if b, err := io.ReadAll(r); err != nil || int64(len(b)) != n || len(b) != size+len(id) {
				t.Errorf("Content() read %d bytes, %v, want the complete message", len(b), err)
			}
			if err := m.queue.ApplyAction(t.Context(), queue.ActionHold, id, "op", "test"); err != nil {
				t.Error(err)
			}
			if k := w.kinds(m, id); !slices.Equal(k, []event.Kind{event.KindAccepted, event.KindHeld}) {
				t.Errorf("history = %v, want Accepted and Held", k)
			}
		}
		if n, err := m.queue.Count(t.Context()); err != nil || n.Total != 2 || n.Held != 2 {
			t.Errorf("Count() = %+v, %v, want 2 messages, both held", n, err)
		}
		page, err := m.queue.List(t.Context(), query.Selection{State: "held"}, "", 10)
		if err != nil || len(page.Messages) != 2 || len(page.Stale) != 0 {
			t.Errorf("List(held) = %+v, %v, want 2 messages and no stale shards", page, err)
		}
	})
}

// A dead node's mail fails over: unclaimed mail immediately, and claimed mail after a second without a
// response, recorded as in doubt.
func TestMailOfDeadNodeFailsOver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o, dead := w.awaitLeader(2)
		claimed, free := w.submit(dead, 2), w.submit(dead, 2)
		c, err := o.Claim(t.Context(), claimed, []uint32{0})
		if err != nil {
			t.Fatal(err)
		}
		if err := o.CheckFence(c); err != nil {
			t.Fatal(err)
		}
		w.kill(dead.name)
		start := time.Now()
		successor, m := w.awaitLeader(2, dead.name)
		w.within(time.Second, "the free message is claimed", func() bool {
			successor, m = w.awaitLeader(2, dead.name)
			_, err := successor.Claim(t.Context(), free, []uint32{0})
			return err == nil
		})
		t.Logf("what was not claimed moved after %v", time.Since(start))
		w.within(5*time.Second, "the doubt is on record", func() bool {
			return slices.Contains(w.kinds(m, claimed), event.KindInDoubt)
		})
		t.Logf("what was in doubt moved after %v", time.Since(start))
		w.within(time.Second, "what was in doubt is claimed", func() bool {
			successor, _ = w.awaitLeader(2, dead.name) // leadership may be rebalanced meanwhile
			c, err = successor.Claim(t.Context(), claimed, []uint32{0})
			return err == nil
		})
		if c.Number != 2 {
			t.Errorf("Claim() = %+v, want attempt number 2", c)
		}
	})
}

// A leadership transfer puts nothing in doubt: unsent attempts are returned, and sent ones are awaited.
func TestLeadershipTransferPutsNothingInDoubt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o, old := w.awaitLeader(1)
		unsent, sent := w.submit(old, 1), w.submit(old, 1)
		first, err := o.Claim(t.Context(), unsent, []uint32{0})
		if err != nil {
			t.Fatal(err)
		}
		second, err := o.Claim(t.Context(), sent, []uint32{0})
		if err != nil {
			t.Fatal(err)
		}
		if err := o.CheckFence(second); err != nil {
			t.Fatal(err)
		}
		to := "n1"
		if old.name == to {
			to = "n2"
		}
		w.transfer(old, 1, to)
		successor, m := w.awaitLeader(1, old.name)
		w.within(3*time.Second, "the unsent one is returned", func() bool {
			return slices.Contains(w.kinds(m, unsent), event.KindReturned)
		})
		if err := o.CheckFence(first); err == nil {
			t.Error("MaySend() on the former leader succeeded, want an error")
		}
		time.Sleep(5 * time.Second) // virtual time: the new leader keeps polling
		if k := w.kinds(m, sent); !slices.Equal(k, []event.Kind{event.KindAccepted, event.KindClaimed}) {
			t.Errorf("history = %v, want Accepted and Claimed", k)
		}
		if err := old.queue.CommitOutcome(t.Context(), delivered(second)); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "what the deposed leader learnt is on record", func() bool {
			_, open := successor.Message(sent)
			return !open
		})
	})
}

// A partitioned leader does not end DATA once another node may lead, and reports its results when it is
// reconnected.
func TestPartitionedLeaderDoesNotEndData(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o, old := w.awaitLeader(3)
		early, late := w.submit(old, 3), w.submit(old, 3)
		sent, err := o.Claim(t.Context(), early, []uint32{0})
		if err != nil {
			t.Fatal(err)
		}
		held, err := o.Claim(t.Context(), late, []uint32{0})
		if err != nil {
			t.Fatal(err)
		}
		if err := o.CheckFence(sent); err != nil {
			t.Fatal(err)
		}
		for _, name := range w.names {
			if name != old.name {
				w.net.Partition(old.name, name)
			}
		}
		successor, m := w.awaitLeader(3, old.name)
		if err := o.CheckFence(held); !errors.Is(err, leader.ErrLeadershipLost) {
			t.Errorf("err = %v, want ErrLeadershipLost", err)
		}
		w.within(5*time.Second, "both are in doubt", func() bool {
			return slices.Contains(w.kinds(m, early), event.KindInDoubt) && slices.Contains(w.kinds(m, late), event.KindInDoubt)
		})
		resolved := make(chan error, 1)
		go func() { resolved <- old.queue.CommitOutcome(t.Context(), delivered(sent)) }()
		w.net.Heal()
		if err := <-resolved; err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "a delivery that a deposed leader learnt of closes the message", func() bool {
			_, open := successor.Message(early)
			return !open
		})
	})
}

// PROTOCOL 19 and 39: without a quorum there is no 250, and the rejection is quick. Queries are served from
// the local replica and marked as stale.
func TestNothingIsAcceptedWithoutQuorum(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		if _, err := w.trySubmit(w.nodes["n1"], 10); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second) // virtual time: let all replicas catch up
		w.kill("n2")
		w.kill("n3")
		time.Sleep(2 * time.Second) // virtual time
		start := time.Now()
		m := w.nodes["n1"]
		if _, err := w.trySubmit(m, 10); !errors.Is(err, intake.ErrUnavailable) {
			t.Errorf("trySubmit() = %v, want ErrUnavailable", err)
		}
		if elapsed := time.Since(start); elapsed > 2*time.Second {
			t.Errorf("trySubmit() took %v, want at most 2s", elapsed)
		}
		page, err := m.queue.List(t.Context(), query.Selection{}, "", 10)
		if err != nil || len(page.Messages) != 1 || len(page.Stale) != 3 {
			t.Errorf("List() = %d messages, stale %v, %v, want 1 message and 3 stale shards", len(page.Messages), page.Stale, err)
		}
	})
}

// A follower on any node sees the records of all nodes.
func TestFollowersOnEveryNodeSeeTheSame(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const count = 20
		seen := map[string]map[mail.MessageID]int{}
		var mu sync.Mutex
		var following sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		for _, name := range w.names {
			seen[name] = map[mail.MessageID]int{}
			following.Go(func() {
				_ = w.nodes[name].queue.EachRecord(ctx, "", true, func(r state.Record) bool {
					mu.Lock()
					defer mu.Unlock()
					seen[name][r.ID]++
					return true
				})
			})
		}
		for i := range count {
			if _, err := w.trySubmit(w.nodes[w.names[i%3]], 10); err != nil {
				t.Fatal(err)
			}
		}
		w.within(10*time.Second, "all have seen all", func() bool {
			mu.Lock()
			defer mu.Unlock()
			for _, ids := range seen {
				if len(ids) != count {
					return false
				}
			}
			return true
		})
		cancel()
		following.Wait()
		for name, ids := range seen {
			for id, n := range ids {
				if n != 1 {
					t.Errorf("%s saw %s %d times, want once", name, id, n)
				}
			}
		}
	})
}

// A message that got 451 is not delivered by another node that becomes leader after the submitter is back.
func TestNoNodeSendsMessageThatGot451(t *testing.T) {
	inWorldOf(t, []string{"n1", "n2", "n3"}, 1, func(t *testing.T, w *world) {
		_, m := w.awaitLeader(1)
		others := slices.DeleteFunc(slices.Clone(w.names), func(n string) bool { return n == m.name })
		w.net.Partition(others[0], others[1])
		w.net.PartitionOneWay(others[0], m.name) // both receive the entry but cannot acknowledge it
		w.net.PartitionOneWay(others[1], m.name)
		if _, err := w.trySubmit(m, 10); !errors.Is(err, intake.ErrCommitUnknown) {
			t.Fatalf("err = %v, want ErrUnsettled", err)
		}
		w.net.Pause(m.name)
		w.net.Heal()
		w.within(30*time.Second, "another node leads", func() bool {
			return slices.ContainsFunc(others, func(name string) bool {
				_, ok := w.nodes[name].node.Term(1)
				return ok
			})
		})
		w.net.Resume(m.name)
		successor, holder := w.awaitLeader(1, m.name)
		for _, row := range successor.Due(state.DueRow{}, time.Now(), 10) {
			t.Errorf("%s is due at %s, want nothing due", row.ID, holder.name)
		}
		var kinds []event.Kind
		_ = holder.queue.EachRecord(t.Context(), "", false, func(r state.Record) bool {
			kinds = append(kinds, r.Event.Kind())
			return true
		})
		if want := []event.Kind{event.KindAccepted, event.KindRemoved}; !slices.Equal(kinds, want) {
			t.Errorf("history %v, want %v", kinds, want)
		}
	})
}
