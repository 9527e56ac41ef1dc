package search

import (
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// envelopeCounter counts the envelopes that are looked up, and those that are scanned.
type envelopeCounter struct {
	state.Reader
	lookups, scanned int
}

func (c *envelopeCounter) Get(key []byte) ([]byte, bool) {
	if key[0] == keys.Message {
		c.lookups++
	}
	return c.Reader.Get(key)
}

func (c *envelopeCounter) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	c.Reader.Scan(lo, hi, func(key, value []byte) bool {
		if key[0] == keys.Message {
			c.scanned++
		}
		return f(key, value)
	})
}

// A search loads neither many more messages than its page has, nor those whose status rules them out.
func TestSearchLoadsFewMessages(t *testing.T) {
	rows := &state.MemoryRows{}
	now := time.Now().UTC().Truncate(time.Millisecond)
	apply := func(id mail.MessageID, e event.Event) {
		t.Helper()
		g := event.Group{ID: id, At: now, Events: []event.Event{e}}
		if r := state.Apply(rows, rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != state.Applied {
			t.Fatalf("applying %T = %v, want Applied", e, r)
		}
	}
	var ids []mail.MessageID
	for range 2000 {
		now = now.Add(time.Millisecond)
		id := mail.NewMessageID(now, 1, [5]byte{})
		to := []mail.Recipient{{Address: mail.Address{Local: "a", Domain: "x.example"}}, {Address: mail.Address{Local: "b", Domain: "x.example"}}}
		apply(id, &event.Accepted{ID: id, Size: 1, Content: []byte("x"), Envelope: mail.Envelope{Recipients: to}})
		ids = append(ids, id)
	}
	apply(ids[5], &event.Held{By: "op"})
	apply(ids[7], &event.Held{By: "op", Recipients: []uint32{1}})
	apply(ids[9], &event.Claimed{Number: 1, Recipients: []uint32{0}, By: event.Process{Node: "n1", Boot: 1}})
	apply(ids[9], &event.InDoubt{Number: 1, Recipients: []uint32{0}})
	newest := slices.Clone(ids[1975:])
	slices.Reverse(newest)
	for typed, want := range map[string][]mail.MessageID{"": newest, "-is:held": newest, "is:held": {ids[7], ids[5]}, "is:in-doubt": {ids[9]}} {
		q, err := syntax.Parse(typed, now)
		if err != nil {
			t.Fatal(err)
		}
		counter := &envelopeCounter{Reader: rows}
		shard := Shard{View: func(f func(state.Reader)) error {
			f(counter)
			return nil
		}}
		p, err := shard.Find(t.Context(), Request{Query: q, Limit: 25}, now)
		var got []mail.MessageID
		for _, m := range p.Messages {
			got = append(got, m.ID)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q finds %v, %v, want %v", typed, got, err, want)
		}
		if read := counter.lookups + counter.scanned; read == 0 || read > 3*len(want) {
			t.Errorf("%q has read %d envelopes for %d matches", typed, read, len(want))
		}
		if requiredTraits(q) == (state.Traits{}) && counter.lookups > 0 {
			t.Errorf("%q has looked up %d envelopes, want them scanned", typed, counter.lookups)
		}
	}
}
