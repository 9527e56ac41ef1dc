package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

var errNone = errors.New("no such shard here")

// nodes is a pair of nodes, of which only the first has a replica of shard 1.
type nodes struct {
	t      *testing.T
	mu     sync.Mutex
	state  *state.MemoryRows // guarded by mu
	feed   feed.Feed[state.Record]
	leader string
	down   bool // the first node does not respond
	ahead  bool // a third node leads and is ahead of the first
	// newcomer means that the nodes have not received the cluster map.
	newcomer bool
	ctx      context.Context
	a, b     *Client
}

func newNodes(t *testing.T, ctx context.Context) *nodes {
	n := &nodes{t: t, state: &state.MemoryRows{}, leader: "n1", ctx: ctx}
	first, second := replica{nodes: n, name: "n1", others: []string{"n2"}}, replica{nodes: n, name: "n2", others: []string{"n3", "n1"}}
	n.a = New(Options{Node: "n1", Members: first, Leaders: first, Replicas: first, Now: time.Now, Spawn: n.spawn})
	n.b = New(Options{Node: "n2", Members: second, Leaders: second, Replicas: second, Now: time.Now, Spawn: n.spawn})
	return n
}

// replica is one node's view of the cluster and the shard.
type replica struct {
	rpc.Members // nil: only the methods below are called
	rpc.Leaders
	nodes  *nodes
	name   string
	others []string
}

func (r replica) Others() []string { return r.others }

func (r replica) Holders(uint16) []string { return r.Others() }

func (r replica) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	return r.nodes.call(ctx, node, method, request)
}

func (r replica) Shards() []uint16 { return r.nodes.shards() }

func (r replica) IsActiveLeader(uint16) bool { return r.name == "n1" && r.nodes.leader == "n1" }

func (r replica) Leader(uint16) string { return r.nodes.leader }

func (r replica) View(_ uint16, f func(state.Reader)) error {
	if r.name != "n1" {
		return errNone
	}
	r.nodes.mu.Lock()
	view := r.nodes.state.Clone()
	r.nodes.mu.Unlock()
	f(view)
	return nil
}

func (r replica) ViewCached(shard uint16, f func(state.Reader)) error { return r.View(shard, f) }

func (r replica) Follow(uint16) *feed.Follower[state.Record] {
	if r.name != "n1" {
		return nil
	}
	return r.nodes.feed.Follow(feed.DefaultMaxPending)
}

func (n *nodes) shards() []uint16 {
	if n.newcomer {
		return nil
	}
	return []uint16{1}
}

func (n *nodes) spawn(f func(context.Context)) bool {
	go f(n.ctx)
	return true
}

// call routes RPCs to the first node. A third node responds only to counts, if ahead is set.
func (n *nodes) call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	if node == "n3" && n.ahead && method == string(callCount) {
		return json.Marshal(countResponse{Last: time.Now().Add(time.Hour)})
	}
	if node != "n1" || n.down {
		return nil, errors.New("unreachable")
	}
	return n.a.Handlers()[method](ctx, "n2", request)
}

// apply applies a group and publishes its records.
func (n *nodes) apply(id mail.MessageID, events ...event.Event) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	g := event.Group{ID: id, At: time.Now().UTC().Truncate(time.Millisecond), Events: events}
	if r := state.Apply(n.state, n.state, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != state.Applied {
		n.t.Fatalf("applying the group = %v, want Applied", r)
	}
	var reported []state.Record
	for _, ev := range events {
		if a, ok := ev.(*event.Accepted); ok {
			bare := *a
			bare.Content = nil
			ev = &bare
		}
		reported = append(reported, state.Record{ID: id, At: g.At, Term: 1, Event: ev})
	}
	n.feed.Publish(reported)
}

func (n *nodes) accept(k int) mail.MessageID {
	n.t.Helper()
	id := mail.NewMessageID(time.Now(), 1, [5]byte{byte(k >> 8), byte(k)})
	n.apply(id, &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Content: []byte("x")})
	return id
}

func inBubble(t *testing.T, f func(t *testing.T, n *nodes)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		n := newNodes(t, ctx)
		f(t, n)
		cancel()
		synctest.Wait()
		for range n.a.readers.open {
			t.Error("a history reader was left open")
		}
	})
}

// A node without a replica returns the leader's response or, without a leader, another replica's.
func TestNodeWithoutReplicaServesQueries(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		id := n.accept(1)
		for _, leader := range []string{"n1", ""} {
			n.leader = leader
			stale := leader == ""
			c, err := n.b.Count(t.Context())
			if err != nil || c.Total != 1 || (len(c.Stale) == 1) != stale {
				t.Errorf("Count() = %+v, %v, want 1 message, stale only without a leader", c, err)
			}
			page, err := n.b.List(t.Context(), Selection{}, "", 10)
			if err != nil || len(page.Messages) != 1 || (len(page.Stale) == 1) != stale {
				t.Errorf("List() = %+v, %v, want 1 message, stale only without a leader", page, err)
			}
			m, history, _, err := n.b.Show(t.Context(), id)
			if err != nil || m == nil || len(history) != 1 {
				t.Errorf("Show() = %+v, %v, %v, want the message and 1 record", m, history, err)
			}
		}
		n.down = true
		if _, err := n.b.Count(t.Context()); !errors.Is(err, errNone) {
			t.Errorf("Count() with no reachable replica = %v, want errNone", err)
		}
		if err := n.b.EachRecord(t.Context(), "", false, func(state.Record) bool { return true }); err == nil {
			t.Error("Events() with no reachable replica succeeded, want an error")
		}
	})
}

// A history that may lack its newest records is delivered, followed by an error.
func TestIncompleteHistoryReturnsError(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		n.accept(1)
		for desc, by := range map[string]struct {
			leader string
			ahead  bool
			whole  bool
		}{
			"led here":            {leader: "n1", whole: true},
			"no leader":           {},
			"leader out of reach": {leader: "n3"},
			"behind the leader":   {leader: "n3", ahead: true},
		} {
			n.leader, n.ahead = by.leader, by.ahead
			for name, querier := range map[string]*Client{"replica": n.a, "elsewhere": n.b} {
				records := 0
				err := querier.EachRecord(t.Context(), "", false, func(state.Record) bool { records++; return true })
				if records != 1 || (err == nil) != by.whole || err != nil && !strings.Contains(err.Error(), "may be missing") {
					t.Errorf("%s, %s: Events() = %d records, %v, want 1 record, and ErrIncomplete unless the replica is current", desc, name, records, err)
				}
			}
		}
	})
}

// A history that is read during a leadership transfer is complete, and an outage delays only the first reader.
func TestHistoryWaitsBrieflyForALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		n.accept(1)
		elected := time.Now().Add(time.Second)
		n.a.o.Leaders = electing{replica: n.a.o.Leaders.(replica), until: &elected}
		read := func() (time.Duration, error) {
			start := time.Now()
			err := n.a.EachRecord(t.Context(), "", false, func(state.Record) bool { return true })
			return time.Since(start), err
		}
		if _, err := read(); err != nil {
			t.Errorf("EachRecord() during an election = %v, want no error", err)
		}
		elected = time.Now().Add(time.Hour)
		for _, want := range []time.Duration{leaderWait, 0} {
			if took, err := read(); !errors.Is(err, ErrIncomplete) || took != want {
				t.Errorf("EachRecord() without a leader = %v after %v, want ErrIncomplete after %v", err, took, want)
			}
		}
	})
}

// electing is a shard that has no leader until a given time.
type electing struct {
	replica
	until *time.Time
}

func (e electing) IsActiveLeader(uint16) bool { return !time.Now().Before(*e.until) }

// recordLog collects records as "id kind".
type recordLog struct {
	mu   sync.Mutex
	list []string
}

func (l *recordLog) add(r state.Record) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, fmt.Sprint(r.ID, " ", r.Event.Kind()))
	return true
}

func (l *recordLog) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.list)
}

// A history read remotely equals the one read locally.
func TestRemoteHistoryEqualsLocal(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		var ids []mail.MessageID
		for k := range 2*maxChunkRecords + 3 {
			ids = append(ids, n.accept(k))
		}
		n.apply(ids[7], &event.Removed{By: "op"})
		var localLog, remoteLog, one recordLog
		for querier, list := range map[*Client]*recordLog{n.a: &localLog, n.b: &remoteLog} {
			if err := querier.EachRecord(t.Context(), "", false, list.add); err != nil {
				t.Fatal(err)
			}
		}
		if localLog.len() != len(ids)+1 || !slices.Equal(localLog.list, remoteLog.list) {
			t.Errorf("Events() returned %d records locally and %d remotely, want the same %d", localLog.len(), remoteLog.len(), len(ids)+1)
		}
		if err := n.b.EachRecord(t.Context(), ids[7], false, one.add); err != nil || one.len() != 2 {
			t.Errorf("Events() for one message = %v, %v, want 2 records", one.list, err)
		}
		// The callback can stop the read.
		count := 0
		if err := n.b.EachRecord(t.Context(), "", true, func(state.Record) bool { count++; return count < 10 }); err != nil || count != 10 {
			t.Errorf("Events() stopped after %d records, %v, want 10", count, err)
		}
		time.Sleep(2 * readerIdleTimeout) // virtual time: let idle readers close
	})
}

func TestFollowingRemoteReplica(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		first := n.accept(1)
		var list recordLog
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- n.b.EachRecord(ctx, "", true, list.add) }()
		synctest.Wait()
		n.accept(2)
		time.Sleep(time.Minute) // virtual time: a long idle period
		n.apply(first, &event.Held{By: "op"})
		for k := range maxChunkRecords {
			n.accept(3 + k)
		}
		time.Sleep(time.Second) // virtual time
		if list.len() != 3+maxChunkRecords {
			t.Errorf("the follower got %d records, want %d", list.len(), 3+maxChunkRecords)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		// Removing the replica ends the stream with an error.
		go func() { ended <- n.b.EachRecord(t.Context(), "", true, list.add) }()
		synctest.Wait()
		n.feed.Close()
		if err := <-ended; err == nil || !strings.Contains(err.Error(), "start following again") {
			t.Errorf("Events() = %v, want the error for a closed feed", err)
		}
		time.Sleep(2 * readerIdleTimeout) // virtual time
	})
}

func TestRemoteReadersAreLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		n.accept(1)
		for range maxReaders {
			if _, err := n.a.serveRead(t.Context(), readRequest{Shard: 1, Follow: true}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := n.a.serveRead(t.Context(), readRequest{Shard: 1}); err == nil {
			t.Error("serveRead() beyond maxReaders succeeded, want an error")
		}
		time.Sleep(2 * readerIdleTimeout) // virtual time
		if _, err := n.a.serveNext(t.Context(), readerHandle{1}); !errors.Is(err, errReaderClosed) {
			t.Errorf("serveNext() on an idle reader = %v, want errReaderClosed", err)
		}
		if _, err := n.b.serveRead(t.Context(), readRequest{Shard: 1}); err == nil {
			t.Error("serveRead() without a replica succeeded, want an error")
		}
	})
}

// A large due count is cached instead of being recomputed on every call.
func TestLargeDueCountIsCached(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		accept := func(k int, wait time.Duration) {
			id := mail.NewMessageID(time.Now(), 1, [5]byte{byte(k >> 8), byte(k)})
			a := &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Content: []byte("x")}
			g := event.Group{ID: id, At: time.Now().Add(wait), Events: []event.Event{a}}
			state.Apply(n.state, n.state, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})
		}
		due := func() uint64 { return n.a.CountDue(1, n.state, time.Now()) }
		for k := range maxExactDue {
			accept(k, 0)
		}
		if due() != maxExactDue {
			t.Errorf("Due() = %d, want %d", due(), maxExactDue)
		}
		accept(maxExactDue, 0)
		if due() != maxExactDue+1 {
			t.Errorf("Due() = %d, want %d", due(), maxExactDue+1)
		}
		// The estimate assumes that new messages are due, although this one is not.
		accept(maxExactDue+1, time.Hour)
		if due() != maxExactDue+2 {
			t.Errorf("Due() = %d, want the estimate %d", due(), maxExactDue+2)
		}
		time.Sleep(dueTTL) // virtual time
		if due() != maxExactDue+1 {
			t.Errorf("Due() after the cache expired = %d, want %d", due(), maxExactDue+1)
		}
	})
}

// A node that has joined but knows no shards yet must not report an empty queue.
func TestNodeWithoutMapDoesNotReportEmptyQueue(t *testing.T) {
	n := newNodes(t, t.Context())
	n.newcomer = true
	if _, err := n.a.Count(t.Context()); !errors.Is(err, ErrNoMap) {
		t.Errorf("Count() = %v, want ErrNoMap", err)
	}
	err := n.a.EachRecord(t.Context(), "", false, func(state.Record) bool { return true })
	if !errors.Is(err, ErrNoMap) {
		t.Errorf("Events() = %v, want ErrNoMap", err)
	}
}

// A shard without a reachable replica must not look empty.
func TestCountOmitsUnreachableShards(t *testing.T) {
	n := newNodes(t, t.Context())
	for _, n.down = range []bool{false, true} {
		totals, err := n.b.Count(t.Context())
		if _, counted := totals.Shards[1]; counted == n.down || (err != nil) != n.down {
			t.Errorf("with the replica down = %t, Count() = %v, %v", n.down, totals.Shards, err)
		}
	}
}

// Release 28b0bacb calls these methods during a rolling upgrade.
func TestMethodsWithSuffixesAreServed(t *testing.T) {
	handlers := New(Options{}).Handlers()
	for method := range strings.FieldsSeq(`
		queue.list.terms queue.list.key.terms queue.list.hop.key.terms queue.ages.terms queue.ages.key.terms queue.ages.hop.key.terms
		queue.search.terms queue.search.partial.terms queue.search.hop.key.terms queue.waiting.terms`) {
		if handlers[method] == nil || handlers[method+anyReplicaSuffix] == nil {
			t.Errorf("%s is not served", method)
		}
	}
}
