package state

import (
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// counting is a store whose rows are all cached. It counts uncached reads, each of which would open a snapshot
// of the whole state.
type counting struct {
	mapStore
	read int
}

func (r *counting) Get(key []byte) ([]byte, bool) {
	r.read++
	return r.mapStore.Get(key)
}

func (r *counting) GetCached(keys ...[]byte) ([][]byte, bool) {
	rows := make([][]byte, len(keys))
	for i, key := range keys {
		rows[i], _ = r.mapStore.Get(key)
	}
	return rows, true
}

func (*counting) SetDecoded([]byte, []byte, any) {}
func (*counting) Decoded([]byte, []byte) any     { return nil }

// Every message is claimed, and most have few recipients, whose state is in one cached row. Larger messages
// have several rows that must come from one snapshot.
func TestSmallMessagesAreServedFromCache(t *testing.T) {
	for recipients, read := range map[int]bool{1: false, 16: false, 17: true} {
		s, id := mapStore{}, messageOf(3)
		accepted := &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, recipients)}}
		entry := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: epoch, Events: []event.Event{accepted}}}}
		if r := Apply(s, s, 1, 1, entry); r[0] != Applied {
			t.Fatalf("Apply() = %v, want Applied", r)
		}
		m, _ := Load(s, id)
		memory := &counting{mapStore: s}
		free, ok := LoadClaimable(memory, id, []uint32{0})
		phase, open := PhaseOf(memory, id, 0)
		if !ok || free.HasOtherPending != (recipients > 1) || !open || phase != Pending || !IsUnchanged(memory, m, []uint32{0}) {
			t.Errorf("%d recipients: LoadClaimable() = %+v, %v, PhaseOf() = %v, %v, want a claimable, pending and unchanged recipient", recipients, free, ok, phase, open)
		}
		if (memory.read > 0) != read {
			t.Errorf("%d recipients: the store was read %d times, want reads only above 16 recipients", recipients, memory.read)
		}
	}
}
