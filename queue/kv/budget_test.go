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
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// leaderless rejects every proposal.
type leaderless struct{ batch.Shards }

func (leaderless) Propose(context.Context, uint16, event.Group) batch.Verdict {
	return batch.Verdict{Err: batch.ErrNoLeader}
}

// While nothing can be committed, one application's pending writes leave room for everyone else's.
func TestPendingWritesAreLimitedPerAccount(t *testing.T) {
	n := newLeader(t)
	b := n.store
	b.file = nil // nothing saves it
	pending := ErrLocalOnly
	b.o.Shards = leaderless{}
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	put := func(key string, want error) {
		t.Helper()
		if err := b.Set(expired, state.Entry{Key: key}); !errors.Is(err, want) {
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
	n.apply(1, "suppressed/news/0")
	put("suppressed/news/more", pending)
}

// storedShard is a local replica with the given rows.
type storedShard struct{ rows *state.MemoryRows }

func (storedShard) HasReplica(uint16) bool { return true }

func (s storedShard) ViewApplied(_ uint16, f func(state.Reader, uint64)) error {
	f(s.rows, 1)
	return nil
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
	leader, n := newFakeNode(), newFakeNode()
	leader.leads = true
	leader.store.o.Replicas = storedShard{rows}
	n.follow(t, leader)
	b := n.store
	b.refresh(t.Context())
	largest := 0
	for _, response := range n.responses {
		text, _ := json.Marshal(response)
		largest = max(largest, len(text))
	}
	if got := len(b.List("suppressed/app1/")); got != each || len(b.List("supp")) != 2*each || largest > 2*pageBytes {
		t.Errorf("got %d entries of one application in responses of up to %d bytes, want %d in pages", got, largest, each)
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
