package queue

import (
	"errors"
	"fmt"
	"testing"

	"quorumta/cluster"
	"quorumta/mail"
)

// A message with a key of its client's own is taken by the shard that will know it again, or by
// none: while that is full, and not when it retires.
func TestAKeyStaysWithItsShard(t *testing.T) {
	h := open(t, 2, Options{})
	h.office()
	h.office()
	const full = 1
	var keys []string // of that shard
	for i := 0; len(keys) < 3; i++ {
		if key := fmt.Sprint(i); NamedFingerprint("shop", key).Homes([]uint16{1, 2})[0] == full {
			keys = append(keys, key)
		}
	}
	send := func(key string) (mail.MessageID, error) {
		u, err := h.BeginOnce(t.Context(), NamedFingerprint("shop", key), received)
		if err != nil {
			return "", err
		}
		return u.Commit(submission("a@b.example"))
	}
	first, err := send(keys[0])
	if err != nil || first.Shard() != full {
		t.Fatal(first, err)
	}
	h.faults.set(func() { h.faults.accepting = map[uint16]error{full: cluster.ErrDiskFull} })
	for _, key := range keys[:2] {
		if id, err := send(key); !errors.Is(err, ErrUnavailable) {
			t.Errorf("its disks are full: %s, %v", id, err)
		}
	}
	h.faults.set(func() { h.faults.accepting = map[uint16]error{full: cluster.ErrRetires} })
	if id, err := send(keys[0]); id != first || err != nil {
		t.Errorf("it retires, and has the message: %s, %v", id, err)
	}
	second, err := send(keys[2])
	if err != nil || second.Shard() == full {
		t.Errorf("it retires: %s, %v", second, err)
	}
	if n := h.total(); n != 2 {
		t.Errorf("%d messages", n)
	}
}
