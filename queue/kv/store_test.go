package kv

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// fakeCluster is a board's environment. Without a local replica, n2 leads the shards. Otherwise this node
// does.
type fakeCluster struct {
	rpc.Members // nil: only the methods below are called
	rpc.Leaders
	shards []uint16
	here   uint16            // the shard with a local replica, or 0
	onCall func(desc string) // called for each method call
	call   func() listResponse
}

func newBoard(a *fakeCluster) *Store {
	now := func() time.Time { a.onCall("Clock"); return time.Now() }
	none := func() []string { return nil }
	watch := clock.NewMonitor(clock.Options{Now: now, OtherMembers: none, Log: slog.New(slog.DiscardHandler)})
	return New(Options{Members: a, Leaders: a, Replicas: a, Clock: watch})
}

func (a *fakeCluster) Shards() []uint16 { a.onCall("Shards"); return a.shards }

func (a *fakeCluster) IsActiveLeader(uint16) bool { a.onCall("Led"); return a.here != 0 }

func (a *fakeCluster) Leader(uint16) string { a.onCall("Leader"); return "n2" }

func (a *fakeCluster) Others() []string { a.onCall("Others"); return []string{"n2"} }

func (a *fakeCluster) Holders(uint16) []string { return a.Others() }

func (a *fakeCluster) Call(context.Context, string, string, []byte) ([]byte, error) {
	return json.Marshal(a.call())
}

func (a *fakeCluster) HasReplica(shard uint16) bool { a.onCall("Here"); return shard == a.here }

func (a *fakeCluster) View(shard uint16, _ func(state.Reader)) error {
	if a.onCall("View"); shard != a.here {
		return context.Canceled
	}
	return nil
}

// Changes applied during a fetch from the leader take precedence over its response.
func TestFetchDoesNotOverwriteNewerChanges(t *testing.T) {
	called, responded := make(chan struct{}), make(chan struct{})
	b := newBoard(&fakeCluster{shards: []uint16{1}, onCall: func(string) {}, call: func() listResponse {
		close(called)
		<-responded
		// The leader's earlier state: it has the deleted entry and lacks the new one.
		return listResponse{Entries: []wireEntry{{Key: []byte("old"), Value: []byte("x")}}}
	}})
	b.Apply(1, time.Now(), &event.EntrySet{Key: "old", Value: "x"})
	b.replaceEntries(1, map[string]state.Entry{"old": {Key: "old", Value: "x"}})
	done := make(chan struct{})
	go func() {
		defer close(done)
		b.fetch(t.Context(), 1)
	}()
	<-called
	b.Apply(1, time.Now(), &event.EntrySet{Key: "new", Value: "y"})
	b.Apply(1, time.Now(), &event.EntryDeleted{Key: "old"})
	close(responded)
	<-done
	if n, ok := b.Get("new"); !ok || n.Value != "y" {
		t.Errorf("the entry added during the fetch was lost: %+v", b.List(""))
	}
	if _, ok := b.Get("old"); ok {
		t.Errorf("the entry deleted during the fetch is back: %+v", b.List(""))
	}
}

// An event is folded before it is written, so a new leader's replica may lack an entry that its cache has.
func TestNewLeaderKeepsFoldedEntries(t *testing.T) {
	b := newBoard(&fakeCluster{shards: []uint16{1}, here: 1, onCall: func(string) {}})
	b.replaceEntries(1, map[string]state.Entry{})
	b.Apply(1, time.Now(), &event.EntrySet{Key: "new", Value: "y"})
	b.refresh(t.Context())
	if _, ok := b.Get("new"); !ok || !b.IsLoaded() {
		t.Errorf("the entry was found: %t, Loaded() = %t; want both", ok, b.IsLoaded())
	}
}

// A board's dependencies call it while holding their own locks, so calling them under the board's lock could
// deadlock.
func TestDependenciesAreNotCalledUnderLock(t *testing.T) {
	var b *Store
	called := map[string]bool{}
	query := func(desc string) {
		if b == nil {
			return // still under construction
		}
		called[desc] = true
		if !b.mu.TryLock() {
			t.Errorf("%s was called with the lock held", desc)
			return
		}
		b.mu.Unlock()
	}
	b = newBoard(&fakeCluster{shards: []uint16{1, 2}, here: 1, onCall: query, call: func() listResponse { return listResponse{Unchanged: true} }})
	b.Apply(1, time.Now(), &event.EntrySet{Key: "key", Value: "x"})
	for _, do := range []func(){
		func() { b.refresh(t.Context()) }, func() { b.retryLocalWrites(t.Context()) }, func() { b.cleanUp(t.Context()) },
		func() { b.List("") }, func() { b.Get("key") }, func() { b.IsLoaded() },
	} {
		do()
	}
	for _, desc := range []string{"Shards", "Led", "Leader", "Others", "View", "Clock"} {
		if !called[desc] {
			t.Errorf("%s was never called", desc)
		}
	}
}

// An unchanged shard costs no RPC, unless its leader reports no checksum.
func TestOnlyChangedShardsAreFetched(t *testing.T) {
	entries, fetches := []wireEntry(nil), 0
	b := newBoard(&fakeCluster{shards: []uint16{1}, onCall: func(string) {}, call: func() listResponse {
		fetches++
		return listResponse{Unchanged: entries == nil, Entries: entries}
	}})
	expect := func(want int, value string) {
		t.Helper()
		fetches = 0
		for range 3 {
			b.refresh(t.Context())
		}
		if n, _ := b.Get("key"); fetches != want || n.Value != value {
			t.Errorf("got %q after %d fetches, want %q after %d", n.Value, fetches, value, want)
		}
	}
	b.o.LeaderChecksum = func(uint16) uint64 { return checksum(decodeEntries(entries)) }
	expect(1, "")
	entries = []wireEntry{{Key: []byte("key"), Value: []byte("x")}}
	expect(1, "x")
	expect(0, "x")
	entries[0].Value = []byte("y")
	expect(1, "y")
	b.o.LeaderChecksum = func(uint16) uint64 { return 0 }
	expect(3, "y")
}

func TestUnchangedShardIsNotScanned(t *testing.T) {
	scans := 0
	b := newBoard(&fakeCluster{shards: []uint16{1}, here: 1, onCall: func(desc string) {
		if desc == "View" {
			scans++
		}
	}})
	b.refresh(t.Context())
	now := time.Now()
	for _, e := range []event.Event{
		&event.EntrySet{Key: "a", Value: "x"}, &event.EntrySet{Key: "b"}, &event.EntrySet{Key: "a", Value: "y"},
		&event.EntryDeleted{Key: "b"}, &event.EntryDeleted{Key: "c"},
	} {
		b.Apply(1, now, e)
	}
	scans = 0
	sum := checksum(map[string]state.Entry{"a": {Key: "a", Value: "y", At: now}})
	if r, err := b.serveList(t.Context(), listRequest{Shard: 1, Checksum: sum}); err != nil || !r.Unchanged || scans != 0 {
		t.Errorf("got %+v, %v after %d scans, want an unchanged shard without a scan", r, err, scans)
	}
}
