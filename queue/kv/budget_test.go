package kv

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// While nothing can be committed, one application's pending writes leave room for everyone else's.
func TestPendingWritesAreLimitedPerAccount(t *testing.T) {
	b := newBoard(&fakeCluster{onCall: func(string) {}})
	pending := errors.New("not yet")
	b.o.CheckFormatVersion = func(event.Group) error { return pending }
	put := func(key string, want error) {
		t.Helper()
		if err := b.Set(t.Context(), state.Entry{Key: key}); !errors.Is(err, want) {
			t.Fatalf("Put(%s) = %v, want %v", key, err, want)
		}
	}
	for i := range maxLocalWrites {
		put(fmt.Sprint("suppressed/news/", i), pending)
	}
	put("suppressed/news/more", ErrFull)
	put("suppressed/news/0", pending)
	put("suppressed/shop/a", pending)
	put("suspend/application/news", pending)
	b.Apply(1, time.Now(), &event.EntrySet{Key: "suppressed/news/0"})
	put("suppressed/news/more", pending)
}

// storedShard is a local replica with the given rows.
type storedShard struct{ rows *state.MemoryRows }

func (storedShard) HasReplica(uint16) bool { return true }

func (s storedShard) View(_ uint16, f func(state.Reader)) error {
	f(s.rows)
	return nil
}

// remoteBoard passes RPCs to a board, and records the size of the largest response.
type remoteBoard struct {
	*fakeCluster
	board   *Store
	largest int
}

func (r *remoteBoard) Call(ctx context.Context, _, _ string, request []byte) ([]byte, error) {
	var q listRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	a, err := r.board.serveList(ctx, q)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(a)
	r.largest = max(r.largest, len(text))
	return text, err
}

// A node without a replica fetches a large shard in pages, and then knows its usage.
func TestLargeShardIsFetchedInPages(t *testing.T) {
	rows, now := new(state.MemoryRows), time.Now().UTC().Truncate(time.Millisecond)
	const each = 80
	for i := range 2 * each {
		e := &event.EntrySet{Key: fmt.Sprintf("suppressed/app%d/%d", i%2, i), Value: strings.Repeat("x", event.MaxEntryValueBytes), Budget: event.BudgetOwn}
		g := event.Group{ID: mail.NewMessageID(now, 1, [5]byte{byte(i)}), At: now, Events: []event.Event{e}}
		state.Apply(rows, rows, uint64(i+1), 1, event.Entry{Term: 1, Groups: []event.Group{g}})
	}
	cluster := &fakeCluster{shards: []uint16{1}, onCall: func(string) {}}
	remote := &remoteBoard{fakeCluster: cluster, board: newBoard(cluster)}
	remote.board.o.Replicas = storedShard{rows}
	b := newBoard(cluster)
	b.o.Members = remote
	b.refresh(t.Context())
	if got := len(b.List("suppressed/app1/")); got != each || len(b.List("supp")) != 2*each || remote.largest > 2*pageBytes {
		t.Errorf("got %d entries of one application in responses of up to %d bytes, want %d in pages", got, remote.largest, each)
	}
	var entries []int
	for _, u := range b.Usage() {
		if u.Class == state.ClassSuppressions && u.MaxShardBytes > uint64(u.Entries)*event.MaxEntryValueBytes {
			entries = append(entries, u.Entries)
		}
	}
	if got, want := fmt.Sprint(entries), fmt.Sprint([]int{2 * each, each, each}); got != want {
		t.Errorf("Usage() has %s entries for the class and its applications, want %s", got, want)
	}
}
