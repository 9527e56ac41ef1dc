package queue

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// A message with an idempotency key is accepted only by the key's owner shard, even while that is full. It
// goes elsewhere only if the shard is retiring.
func TestIdempotencyKeyStaysWithOwnerShard(t *testing.T) {
	h := open(t, 2, Options{})
	h.awaitLeader()
	h.awaitLeader()
	const full = 1
	var keys []string // keys that this shard owns
	for i := 0; len(keys) < 3; i++ {
		if key := fmt.Sprint(i); intake.IdempotencyKeyFingerprint("shop", key).RankOwners([]uint16{1, 2})[0] == full {
			keys = append(keys, key)
		}
	}
	send := func(key string) (mail.MessageID, error) {
		u, err := h.Begin(t.Context(), intake.IdempotencyKeyFingerprint("shop", key), nil, received)
		if err != nil {
			return "", err
		}
		return u.Commit(submission("a@b.example"))
	}
	first, err := send(keys[0])
	if err != nil || first.Shard() != full {
		t.Fatalf("send() = %s, %v, want an ID of shard %d", first, err, full)
	}
	h.faults.set(func() { h.faults.accepting = map[uint16]error{full: cluster.ErrDiskFull} })
	for _, key := range keys[:2] {
		if id, err := send(key); !errors.Is(err, intake.ErrUnavailable) {
			t.Errorf("send() with the owner's disks full = %s, %v, want ErrUnavailable", id, err)
		}
	}
	h.faults.set(func() { h.faults.accepting = map[uint16]error{full: cluster.ErrShardRetiring} })
	if id, err := send(keys[0]); id != first || err != nil {
		t.Errorf("send() of a known key to a retiring shard = %s, %v, want the original ID", id, err)
	}
	second, err := send(keys[2])
	if err != nil || second.Shard() == full {
		t.Errorf("send() of a new key to a retiring shard = %s, %v, want another shard", second, err)
	}
	if n := h.total(); n != 2 {
		t.Errorf("the queue has %d messages, want 2", n)
	}
}

// An idempotency key also expires in a former owner shard that gets no further mail.
func TestIdempotencyKeyExpiresInFormerOwner(t *testing.T) {
	const retention = 7 * 24 * time.Hour
	var elapsed atomic.Int64
	h := open(t, 2, Options{Now: func() time.Time { return time.Now().Add(time.Duration(elapsed.Load())) }})
	h.awaitLeader()
	h.awaitLeader()
	sendAfter := func(d time.Duration) mail.MessageID {
		for elapsed.Load() < int64(d) { // in steps that do not count as clock jumps
			elapsed.Add(int64(10 * time.Second))
			h.Now()
		}
		u, err := h.Begin(t.Context(), intake.IdempotencyKeyFingerprint("shop", "reminder"), nil, received)
		if err != nil {
			t.Fatal(err)
		}
		s := submission("a@b.example")
		s.Application = event.Application{Name: "shop", KeyRetention: retention}
		id, err := u.Commit(s)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	first := sendAfter(0)
	h.faults.set(func() { h.faults.accepting = map[uint16]error{first.Shard(): cluster.ErrShardRetiring} })
	if id := sendAfter(retention - time.Hour); id != first {
		t.Errorf("a retry before the key expired got the ID %s, want %s", id, first)
	}
	second := sendAfter(retention + time.Hour)
	if second == first {
		t.Error("a message with an expired key was discarded as a duplicate")
	}
	if id := sendAfter(retention + 2*time.Hour); id != second {
		t.Errorf("a retry of the second message got the ID %s, want %s", id, second)
	}
}
