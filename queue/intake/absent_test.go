package intake

import (
	"testing"
	"time"
)

// A lookup stands in for the next one only briefly, and not after the shards have changed.
func TestAbsenceOfKeyIsKnownBriefly(t *testing.T) {
	f, now, shards := IdempotencyKeyFingerprint("shop", "k"), time.Now(), []uint16{1, 2}
	if f.IsKnownAbsent(shards, now) || f.IsKnownAbsent(nil, now) {
		t.Error("the key is known to be absent without a lookup")
	}
	f.RecordAbsent(shards, now)
	if !f.IsKnownAbsent(shards, now.Add(time.Millisecond)) {
		t.Error("a recent lookup does not count")
	}
	if f.IsKnownAbsent(shards, now.Add(maxLookupAge)) || f.IsKnownAbsent([]uint16{1, 2, 3}, now) {
		t.Error("a lookup counts although it is old, or a shard has been added")
	}
}
