package state

import (
	"fmt"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/event/codec"
	"quorumta/queue/state/keys"
)

// TestKeysAreBounded: a generation that is full makes room for the next one, which takes the
// place of the one before.
func TestKeysAreBounded(t *testing.T) {
	s, index := mapStore{}, uint64(0)
	accept := func(key string) Result {
		index++
		a := &event.Accepted{ID: mail.NewMessageID(epoch, 1, [5]byte{4: byte(index)}), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}}
		copy(a.Key[:], key)
		return Fold(s, s, index, 1, event.Entry{Term: 1, Groups: []event.Group{{ID: a.ID, At: epoch.Add(time.Duration(index) * time.Second), Events: []event.Event{a}}}})[0]
	}
	fill := func() {
		row := readShard(s)
		row.fingerprints.keys = maxKeys
		s.Set(keys.ShardKey(), codec.Append(nil, &row, describeShard))
	}
	for generation := range 4 {
		key := fmt.Sprint("key ", generation)
		if first, second := accept(key), accept(key); first != Applied || second != Repeated {
			t.Errorf("%s: %s, then %s", key, first, second)
		}
		fill()
	}
	if r := accept("key 3"); r != Repeated {
		t.Errorf("the newest key is %s", r)
	}
	if r := accept("key 1"); r != Applied {
		t.Errorf("a key that must have gone is %s", r)
	}
	rows := 0
	s.Scan([]byte{keys.Again}, []byte{keys.Again + 1}, func(_, _ []byte) bool { rows++; return true })
	if rows != 2 {
		t.Errorf("%d keys are left", rows)
	}
}
