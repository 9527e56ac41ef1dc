package state

import (
	"fmt"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// When a generation of keys is full, a new one starts and replaces the generation before it.
func TestKeysAreBounded(t *testing.T) {
	s, index := mapStore{}, uint64(0)
	accept := func(key string) Result {
		index++
		a := &event.Accepted{ID: mail.NewMessageID(epoch, 1, [5]byte{4: byte(index)}), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}}
		copy(a.DedupKey[:], key)
		return Apply(s, s, index, 1, event.Entry{
			Term: 1, Groups: []event.Group{{ID: a.ID, At: epoch.Add(time.Duration(index) * time.Second), Events: []event.Event{a}}},
		})[0]
	}
	fill := func() {
		row := readShard(s)
		row.fingerprints.keyCount = maxDedupKeys
		s.Set(keys.ShardKey(), codec.Append(nil, &row, describeShard))
	}
	for generation := range 4 {
		key := fmt.Sprint("key ", generation)
		if first, second := accept(key), accept(key); first != Applied || second != Resubmitted {
			t.Errorf("accepting %s twice = %s, %s, want Applied, Repeated", key, first, second)
		}
		fill()
	}
	if r := accept("key 3"); r != Resubmitted {
		t.Errorf("accept() with the newest key = %s, want Repeated", r)
	}
	if r := accept("key 1"); r != Applied {
		t.Errorf("accept() with an evicted key = %s, want Applied", r)
	}
	rows := 0
	s.Scan([]byte{keys.Deduplication}, []byte{keys.Deduplication + 1}, func(_, _ []byte) bool { rows++; return true })
	if rows != 2 {
		t.Errorf("%d keys are left, want 2", rows)
	}
}
