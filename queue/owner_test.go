package queue

import (
	"fmt"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue/intake"
)

// A resubmission waits for its owner shard while that briefly lacks a leader or a second zone, because another
// shard would queue a duplicate.
func TestAHomeIsWaitedFor(t *testing.T) {
	h := open(t, 3, Options{})
	for range 3 {
		h.awaitLeader()
	}
	e := mail.Envelope{From: address("a@a.example"), Recipients: []mail.Recipient{{Address: address("b@b.example")}}}
	f := intake.NewFingerprint("login ann", &e, "<1@a.example>")
	owner, ready := h.owners.OwnerShard(f)
	if owner == 0 || !ready {
		t.Fatalf("Home() = %d, %v, want a ready shard", owner, ready)
	}
	for _, err := range []error{group.ErrNotLeader, cluster.ErrOneZone} {
		h.faults.set(func() { h.faults.accepting = map[uint16]error{owner: fmt.Errorf("%w: shard %d", err, owner)} })
		if got, ready := h.owners.OwnerShard(f); got != owner || ready {
			t.Errorf("%v: shard %d, ready %v; want to wait for shard %d", err, got, ready, owner)
		}
	}
}

// A message waits once, however many of its candidate shards have no leader.
func TestOwnerTimeoutsRunConcurrently(t *testing.T) {
	h := open(t, 3, Options{})
	for range 3 {
		h.awaitLeader()
	}
	f := intake.NewFingerprint("login ann", &mail.Envelope{From: address("a@a.example")}, "<1@a.example>")
	order := f.RankOwners(h.members.Shards())
	h.faults.set(func() {
		h.faults.accepting = map[uint16]error{order[0]: group.ErrNotLeader, order[1]: group.ErrNotLeader}
	})
	if got, ready := h.owners.OwnerShard(f); got != order[0] || ready {
		t.Fatalf("Home() = %d, %v, want to wait for shard %d", got, ready, order[0])
	}
	for shard, o := range h.owners.outages {
		h.owners.outages[shard] = shardOutage{firstSeenAt: o.firstSeenAt.Add(-maxOwnerWait - time.Second), lastSeenAt: o.lastSeenAt}
	}
	if got, ready := h.owners.OwnerShard(f); got != order[2] || !ready {
		t.Errorf("Home() after the timeout = %d, %v, want shard %d to be ready", got, ready, order[2])
	}
}
