package state

import (
	"maps"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// An application that exceeds its budget and then fills the shared table evicts only its own excess keys.
func TestApplicationCannotEvictKeysOfAnother(t *testing.T) {
	const retention = 7 * 24 * time.Hour
	f, now := &appShard{t: t, s: mapStore{}}, epoch
	send := func(application, key string, want Result) {
		t.Helper()
		now = now.Add(time.Second)
		a := &event.Accepted{
			ID: mail.NewMessageID(now, 1, [5]byte{}), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)},
			Application: event.Application{Name: application, KeyRetention: retention, Budgeted: true},
		}
		copy(a.DedupKey[:], key)
		if got := f.apply(now, a.ID, a); got != want || (FindByDeduplicationKey(f.s, a.DedupKey) == a.ID) != (want == Applied) {
			t.Fatalf("key %q of %s: %s, first message %q, want %s", key, application, got, FindByDeduplicationKey(f.s, a.DedupKey), want)
		}
	}
	f.accept(now, "shop", "before upgrade")
	send("shop", "before upgrade", Resubmitted)
	send("shop", "invoice", Applied)
	f.s.Set(keys.ChargedKey(0, applicationHash("news")), codec.Append(nil, &chargedRow{"news", KeyBudget/KeyCost - 1}, describeChargedRow))
	for _, key := range []string{"last in budget", "excess 1", "excess 2", "excess 3"} {
		send("news", key, Applied)
		send("news", key, Resubmitted)
		row := readShard(f.s)
		row.idempotencyKeys.keyCount = maxIdempotencyKeys
		f.s.Set(keys.ShardKey(), codec.Append(nil, &row, describeShard))
	}
	if got, want := ChargedKeys(f.s), (map[string]uint64{"shop": 1, "news": KeyBudget / KeyCost}); !maps.Equal(got, want) {
		t.Errorf("ChargedKeys() = %v, want %v", got, want)
	}
	send("shop", "invoice", Resubmitted)
	send("news", "last in budget", Resubmitted)
	send("news", "excess 1", Applied)

	// Budgets are renewed, and the keys of both tables expire.
	for _, key := range []string{"excess 1", "later"} {
		now = now.Add(retention)
		send("news", key, Applied)
		send("news", key, Resubmitted)
	}
	rows := 0
	f.s.Scan([]byte{keys.Deduplication}, []byte{keys.Deduplication + 1}, func(_, _ []byte) bool { rows++; return true })
	if got := ChargedKeys(f.s); rows != 2 || !maps.Equal(got, map[string]uint64{"news": 1}) {
		t.Errorf("%d keys are stored and %v are charged, want 2 and one of news", rows, got)
	}
}
