package kv

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// fakeNode is a Store and its environment. Its replica is empty, and its only peer is n2.
type fakeNode struct {
	store      *Store
	disk       vfs.FS
	shards     []uint16
	hasReplica bool
	applied    uint64 // the replica's index
	leads      bool
	reported   uint64                                  // the checksum in the leader's report
	serve      func(listRequest) (listResponse, error) // n2
	responses  []listResponse
	proposed   []string
	onCall     func(method string)
}

func newFakeNode() *fakeNode {
	n := &fakeNode{disk: vfs.NewMem(), shards: []uint16{1}, onCall: func(string) {}}
	n.serve = func(listRequest) (listResponse, error) { return listResponse{}, errNotSource }
	n.restart()
	return n
}

// newLeader returns a node that leads shard 1.
func newLeader(t *testing.T) *fakeNode {
	n := newFakeNode()
	n.hasReplica = true
	n.leads = true
	n.store.refresh(t.Context())
	return n
}

// restart replaces the Store with one that knows only the file.
func (n *fakeNode) restart() {
	log := slog.New(slog.DiscardHandler)
	now := func() time.Time { n.onCall("Clock"); return time.Now() }
	n.store = New(Options{
		Members: n, Leaders: n, Replicas: n, Shards: fakeLog{node: n}, FS: n.disk, File: "decisions", Log: log,
		Clock:          clock.NewMonitor(clock.Options{Now: now, OtherMembers: func() []string { return nil }, Log: log}),
		LeaderChecksum: func(uint16) uint64 { n.onCall("LeaderChecksum"); return n.reported },
		ReachesQuorum:  func(uint16) bool { return true },
		RefreshShards:  func(context.Context) {},
		FormatVersion:  func() int { return formatversion.Newest },
		NewID:          func(shard uint16) mail.MessageID { return mail.NewMessageID(time.Now(), shard, [5]byte{}) },
	})
}

// follow makes peer the node n2.
func (n *fakeNode) follow(t *testing.T, peer *fakeNode) {
	n.serve = func(q listRequest) (listResponse, error) { return peer.store.serveList(t.Context(), q) }
}

// apply applies a log entry to shard 1. A key that starts with "-" is deleted.
func (n *fakeNode) apply(index uint64, keys ...string) {
	var changes []Change
	for _, key := range keys {
		var e event.Event = &event.EntrySet{Key: key}
		if deleted, ok := strings.CutPrefix(key, "-"); ok {
			e = &event.EntryDeleted{Key: deleted}
		}
		changes = AppendChange(changes, time.UnixMilli(int64(index)).UTC(), e)
	}
	n.store.Apply(1, index, changes)
}

func (n *fakeNode) expect(t *testing.T, want ...string) {
	t.Helper()
	var keys []string
	for _, entry := range n.store.List("") {
		keys = append(keys, entry.Key)
	}
	if !slices.Equal(keys, want) {
		t.Errorf("the keys are %q, want %q", keys, want)
	}
}

// save writes the file and returns its content.
func (n *fakeNode) save(t *testing.T) []byte {
	t.Helper()
	if err := n.store.save(); err != nil {
		t.Fatal(err)
	}
	in, err := n.disk.Open("decisions")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = in.Close() }()
	content, err := io.ReadAll(in)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func (n *fakeNode) Shards() []uint16 { n.onCall("Shards"); return n.shards }

func (n *fakeNode) IsActiveLeader(uint16) bool { n.onCall("IsActiveLeader"); return n.leads }

func (n *fakeNode) Term(uint16) (uint64, bool) { n.onCall("Term"); return 1, n.leads }

func (n *fakeNode) Leader(uint16) string { n.onCall("Leader"); return "n2" }

func (n *fakeNode) Others() []string { return nil }

func (n *fakeNode) Alive(string) bool { n.onCall("Alive"); return true }

func (n *fakeNode) Holders(uint16) []string { n.onCall("Holders"); return []string{"n2"} }

func (n *fakeNode) HasReplica(uint16) bool { n.onCall("HasReplica"); return n.hasReplica }

func (n *fakeNode) Call(_ context.Context, _, _ string, request []byte) ([]byte, error) {
	n.onCall("Call")
	var q listRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	response, err := n.serve(q)
	if err != nil {
		return nil, err
	}
	n.responses = append(n.responses, response)
	return json.Marshal(response)
}

func (n *fakeNode) ViewApplied(_ uint16, f func(state.Reader, uint64)) error {
	n.onCall("ViewApplied")
	f(emptyState{}, n.applied)
	return nil
}

// fakeLog records a node's proposals, and reports them as applied.
type fakeLog struct {
	batch.Shards // nil: only Propose is called
	node         *fakeNode
}

func (l fakeLog) Propose(_ context.Context, shard uint16, g event.Group) batch.Verdict {
	l.node.proposed = append(l.node.proposed, fmt.Sprint(g.Events[0].Kind(), " ", shard))
	return batch.Verdict{Result: state.Applied}
}

type emptyState struct{}

func (emptyState) Get([]byte) ([]byte, bool) { return nil, false }

func (emptyState) Scan(_, _ []byte, _ func(key, value []byte) bool) {}

// Changes applied during a fetch from the leader take precedence over its response.
func TestFetchDoesNotOverwriteNewerChanges(t *testing.T) {
	leader, n := newLeader(t), newFakeNode()
	leader.apply(1, "old")
	n.hasReplica = true
	n.serve = func(q listRequest) (listResponse, error) {
		defer n.apply(2, "new", "-old")
		return leader.store.serveList(t.Context(), q)
	}
	n.store.refresh(t.Context())
	n.expect(t, "new")
}

// An event is applied before it is written, so a new leader's replica may lack an entry that its cache has.
func TestNewLeaderKeepsAppliedEntries(t *testing.T) {
	n := newFakeNode()
	n.hasReplica = true
	n.leads = true
	n.apply(1, "new")
	n.store.refresh(t.Context())
	n.expect(t, "new")
	if !n.store.IsLoaded() {
		t.Error("the leader's entries are not loaded")
	}
}

// A Store's dependencies call it while holding their own locks, so calling them under its lock could deadlock.
func TestDependenciesAreNotCalledUnderLock(t *testing.T) {
	n := newFakeNode()
	n.hasReplica = true
	called := map[string]bool{}
	n.onCall = func(method string) {
		called[method] = true
		if !n.store.mu.TryLock() {
			t.Errorf("%s was called with the lock held", method)
			return
		}
		n.store.mu.Unlock()
	}
	n.serve = func(listRequest) (listResponse, error) { return listResponse{Unchanged: true}, nil }
	n.apply(1, "key")
	b := n.store
	b.retryLocalWrites(t.Context(), b.refresh(t.Context()))
	n.leads = true
	b.cleanUp(t.Context())
	b.List("")
	b.Get("key")
	b.IsLoaded()
	for _, method := range []string{"Shards", "IsActiveLeader", "Term", "LeaderChecksum", "Holders", "Alive", "Call", "ViewApplied", "Clock"} {
		if !called[method] {
			t.Errorf("%s was never called", method)
		}
	}
}

// An unchanged shard costs no RPC unless its leader reports no checksum, and a change costs only its own size.
func TestOnlyChangesAreFetched(t *testing.T) {
	leader, n := newLeader(t), newFakeNode()
	n.follow(t, leader)
	expect := func(calls, entries int) {
		t.Helper()
		n.responses = nil
		for range 3 {
			n.store.refresh(t.Context())
		}
		fetched := 0
		for _, r := range n.responses {
			fetched += len(r.Entries)
		}
		if len(n.responses) != calls || fetched != entries {
			t.Errorf("got %d entries in %d calls, want %d in %d", fetched, len(n.responses), entries, calls)
		}
	}
	leader.apply(1, "a", "b", "c")
	n.reported = leader.store.Checksum(1)
	expect(1, 3)
	expect(0, 0)
	leader.apply(2, "-b")
	n.reported = leader.store.Checksum(1)
	expect(1, 1)
	n.reported = 0
	expect(3, 0)
	n.expect(t, "a", "c")
}

func TestUnchangedShardIsNotScanned(t *testing.T) {
	leader := newLeader(t)
	leader.apply(1, "a", "b", "-b", "-c")
	scans := 0
	leader.onCall = func(method string) {
		if method == "ViewApplied" {
			scans++
		}
	}
	sum := emptyChecksum + hashEntry(state.Entry{Key: "a", At: time.UnixMilli(1)})
	if r, err := leader.store.serveList(t.Context(), listRequest{Shard: 1, Checksum: sum}); err != nil || !r.Unchanged || scans != 0 {
		t.Errorf("got %+v, %v after %d scans, want an unchanged shard without a scan", r, err, scans)
	}
}

// A node keeps comparing its cache with the leader's, also if it has a replica and a higher index.
func TestWrongCacheIsCorrected(t *testing.T) {
	leader, n := newLeader(t), newFakeNode()
	n.hasReplica = true
	n.follow(t, leader)
	leader.apply(1, "right")
	n.reported = leader.store.Checksum(1)
	n.store.refresh(t.Context())
	n.store.installResponse(n.store.shards[1], listResponse{Index: 9, Entries: []wireEntry{{Key: []byte("wrong")}}})
	n.store.refresh(t.Context())
	n.expect(t, "right")
}

// Without a leader, a node takes only later decisions from another, and does not count them as current.
func TestOnlyTheLeaderTakesACacheBack(t *testing.T) {
	behind, n := newLeader(t), newLeader(t)
	behind.apply(1, "suspend/ended")
	n.apply(1, "suspend/ended")
	n.apply(2, "-suspend/ended", "suspend/new", "webhook/a/b")
	for _, node := range []*fakeNode{behind, n} {
		node.leads = false
		node.save(t)
	}
	behind.restart()
	behind.follow(t, n)
	n.follow(t, behind)
	n.store.refresh(t.Context())
	n.expect(t, "suspend/new", "webhook/a/b")
	if _, err := n.store.serveList(t.Context(), listRequest{Shard: 1}); err == nil {
		t.Error("a node other than the leader has answered a request without an index")
	}
	behind.store.refresh(t.Context())
	behind.expect(t, "suspend/new")
	if behind.store.IsLoaded() {
		t.Error("the entries count as loaded without a leader")
	}
}

// A write that was not committed waits until the node knows whether a later decision has superseded it.
func TestRetryDoesNotUndoALaterDecision(t *testing.T) {
	leader, n := newLeader(t), newFakeNode()
	n.store.setLocalLocked(&localWrite{Key: "suspend/a", At: time.UnixMilli(1), isDeletion: true})
	leader.apply(2, "suspend/a")
	n.store.retryLocalWrites(t.Context(), n.store.refresh(t.Context()))
	n.follow(t, leader)
	n.store.retryLocalWrites(t.Context(), n.store.refresh(t.Context()))
	n.expect(t, "suspend/a")
	if len(n.proposed) > 0 {
		t.Errorf("proposed %q", n.proposed)
	}
}

// After a crash, neither the replica nor the replay of its log brings back an earlier state. Secrets are not saved.
func TestSavedDecisionsOutlastTheReplica(t *testing.T) {
	n := newLeader(t)
	n.apply(1, "suspend/ended", "webhook/a/secret")
	n.save(t)
	n.apply(2, "-suspend/ended", "suspend/a", "reroute/b", "suppressed/c/\xff")
	n.store.setLocalLocked(&localWrite{Key: "suspend/local"})
	n.save(t)
	n.leads = false
	n.restart()
	n.store.refresh(t.Context())
	n.apply(1, "suspend/ended")
	n.expect(t, "reroute/b", "suppressed/c/\xff", "suspend/a", "suspend/local")
	n.apply(3, "-suspend/a")
	n.expect(t, "reroute/b", "suppressed/c/\xff", "suspend/local")
	if !n.store.IsSaved() || n.store.IsLoaded() {
		t.Errorf("IsSaved() = %t and IsLoaded() = %t, want only the first", n.store.IsSaved(), n.store.IsLoaded())
	}
}

// A leader's replica replaces saved decisions that belong to a longer log, as they do after a rollback.
func TestLeaderIgnoresDecisionsOfAnotherLog(t *testing.T) {
	n := newLeader(t)
	n.apply(100, "suspend/a")
	n.save(t)
	n.restart()
	n.store.refresh(t.Context())
	n.apply(1, "suspend/b")
	n.expect(t, "suspend/b")
}

// A change appends little to a large file, and the file stays below about twice its content.
func TestSavingCostsTheSizeOfTheChange(t *testing.T) {
	n := newLeader(t)
	keys := make([]string, 2000)
	for i := range keys {
		keys[i] = fmt.Sprint("suppressed/billing/", i)
	}
	n.apply(1, keys...)
	first := n.save(t)
	n.apply(2, "-"+keys[0])
	if second := n.save(t); !bytes.HasPrefix(second, first) || len(second) > len(first)+300 {
		t.Errorf("one change has turned %d bytes into %d, or rewritten them", len(first), len(second))
	}
	for index := range uint64(50) {
		n.apply(3+index, keys[1:200]...)
		if size := len(n.save(t)); size > len(first)*9/4 {
			t.Fatalf("the file has grown from %d to %d bytes", len(first), size)
		}
	}
	n.restart()
	if got := len(n.store.List("")); got != len(keys)-1 {
		t.Errorf("%d entries were restored, want %d", got, len(keys)-1)
	}
}

// An interrupted append loses only itself. After other damage, the node knows that it may lack decisions.
func TestDamagedFile(t *testing.T) {
	n := newLeader(t)
	var content []byte
	for i, key := range []string{"suspend/a", "suspend/b", "suspend/c"} {
		n.apply(uint64(i+1), key)
		content = n.save(t)
	}
	for _, c := range []struct {
		content []byte
		saved   bool
		keys    []string
	}{
		{content[:len(content)-5], true, []string{"suspend/a", "suspend/b"}},
		{bytes.Replace(content, []byte(`"index":3`), []byte(`"index":9`), 1), true, []string{"suspend/a", "suspend/b"}},
		{bytes.Replace(content, []byte(`"index":2`), []byte(`"index":9`), 1), false, []string{"suspend/a"}},
		{nil, false, nil},
	} {
		if err := n.store.file.replace(c.content); err != nil {
			t.Fatal(err)
		}
		n.restart()
		n.expect(t, c.keys...)
		if n.store.IsSaved() != c.saved {
			t.Errorf("with %q, IsSaved() = %t", c.keys, !c.saved)
		}
	}
}
