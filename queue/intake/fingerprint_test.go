package intake

import (
	"slices"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// keyed returns the fingerprint of a message with the given envelope and content.
func keyed(submitter, from, id, content string, to ...string) *Fingerprint {
	e := mail.Envelope{From: mail.Address{Local: from, Domain: "a.example"}}
	for _, name := range to {
		e.Recipients = append(e.Recipients, mail.Recipient{Address: mail.Address{Local: name, Domain: "b.example"}})
	}
	m := NewFingerprint(submitter, &e, id)
	for _, c := range []byte(content) { // the size of the writes must not matter
		_, _ = m.Write([]byte{c})
	}
	return m
}

func TestFingerprints(t *testing.T) {
	m := keyed("ann", "x", "<1>", "text", "a", "b")
	for desc, same := range map[string]*Fingerprint{
		"as it was": keyed("ann", "x", "<1>", "text", "a", "b"), "in another order": keyed("ann", "x", "<1>", "text", "b", "a", "b"),
	} {
		if same.Key() != m.Key() || same.ownerHash != m.ownerHash {
			t.Errorf("%s: the fingerprint differs, want the same", desc)
		}
	}
	for desc, other := range map[string]*Fingerprint{
		"login": keyed("bob", "x", "<1>", "text", "a", "b"), "sender": keyed("ann", "y", "<1>", "text", "a", "b"),
		"id": keyed("ann", "x", "<2>", "text", "a", "b"), "content": keyed("ann", "x", "<1>", "Text", "a", "b"),
		"recipients": keyed("ann", "x", "<1>", "text", "a"), "name": IdempotencyKeyFingerprint("ann", "x"), "nothing": nil,
	} {
		if other.Key() == m.Key() {
			t.Errorf("a different %s gives the same fingerprint", desc)
		}
	}
	if keyed("ann", "x", "", "text", "a") != nil {
		t.Error("a message without a Message-ID has a fingerprint")
	}
	named := IdempotencyKeyFingerprint("ann", "x")
	_, _ = named.Write([]byte("text"))
	if named.Key() != IdempotencyKeyFingerprint("ann", "x").Key() ||
		named.Key() == IdempotencyKeyFingerprint("bob", "x").Key() || named.Key() == (event.DedupKey{}) {
		t.Error("a named fingerprint must be nonzero and depend only on the client and key")
	}
}

// Fingerprints spread evenly over the shards, and adding a shard moves only its share.
func TestFingerprintsSpreadOverShards(t *testing.T) {
	const fingerprints = 3000
	led, moved := map[uint16]int{}, 0
	for i := range uint64(fingerprints) {
		m := &Fingerprint{ownerHash: i}
		before, after := m.RankOwners([]uint16{1, 2, 3}), m.RankOwners([]uint16{4, 3, 2, 1})
		led[before[0]]++
		if before[0] != after[0] {
			moved++
		}
		if rest := slices.DeleteFunc(after, func(s uint16) bool { return s == 4 }); !slices.Equal(rest, before) {
			t.Fatalf("adding a shard changed the order of the others from %v to %v", before, rest)
		}
	}
	for shard, n := range led {
		if n < fingerprints/3-200 || n > fingerprints/3+200 {
			t.Errorf("shard %d owns %d fingerprints, want about a third", shard, n)
		}
	}
	if moved < fingerprints/4-200 || moved > fingerprints/4+200 {
		t.Errorf("%d fingerprints moved, want about a quarter", moved)
	}
}
