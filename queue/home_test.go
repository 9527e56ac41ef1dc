package queue

import (
	"fmt"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
)

// A resubmission waits for its owner shard while that briefly lacks a leader or a second zone, because another
// shard would queue a duplicate.
func TestAHomeIsWaitedFor(t *testing.T) {
	h := open(t, 3, Options{})
	for range 3 {
		h.awaitLeader()
	}
	e := mail.Envelope{From: address("a@a.example"), Recipients: []mail.Recipient{{Address: address("b@b.example")}}}
	f := NewFingerprint("login ann", &e, "<1@a.example>")
	home, ready := h.homes.Home(f)
	if home == 0 || !ready {
		t.Fatalf("Home() = %d, %v, want a ready shard", home, ready)
	}
	for _, err := range []error{cluster.ErrNotLeader, cluster.ErrOneZone} {
		h.faults.set(func() { h.faults.accepting = map[uint16]error{home: fmt.Errorf("%w: shard %d", err, home)} })
		if got, ready := h.homes.Home(f); got != home || ready {
			t.Errorf("%v: shard %d, ready %v; want to wait for shard %d", err, got, ready, home)
		}
	}
}

// A message waits once, however many of its candidate shards have no leader.
func TestOwnerTimeoutsRunConcurrently(t *testing.T) {
	h := open(t, 3, Options{})
	for range 3 {
		h.awaitLeader()
	}
	f := NewFingerprint("login ann", &mail.Envelope{From: address("a@a.example")}, "<1@a.example>")
	order := f.Homes(h.members.Shards())
	h.faults.set(func() {
		h.faults.accepting = map[uint16]error{order[0]: cluster.ErrNotLeader, order[1]: cluster.ErrNotLeader}
	})
	if got, ready := h.homes.Home(f); got != order[0] || ready {
		t.Fatalf("Home() = %d, %v, want to wait for shard %d", got, ready, order[0])
	}
	for shard, o := range h.homes.outages {
		h.homes.outages[shard] = outage{since: o.since.Add(-maxOwnerWait - time.Second), last: o.last}
	}
	if got, ready := h.homes.Home(f); got != order[2] || !ready {
		t.Errorf("Home() after the timeout = %d, %v, want shard %d to be ready", got, ready, order[2])
	}
}
