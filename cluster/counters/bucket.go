package counters

import (
	"hash/fnv"
	"sync"
)

// buckets is into how many the keys are divided. All members must have the same number.
const buckets = 256

// bucketOf is the bucket of a key.
func bucketOf(k Key) int {
	h := fnv.New32a()
	var room [128]byte
	_, _ = h.Write(append(append(append(room[:0], k.Set...), 0), k.Name...))
	sum := h.Sum32()
	return int((sum ^ sum>>16) % buckets)
}

// bucket has the records of some keys.
type bucket struct {
	mu      sync.Mutex // of all that follows
	records map[Key]*record
	// size is about how much memory the records take, and sets how much those of each set.
	size int
	sets map[string]int
	// told are members that have all that is here, and heard are those that have handed over
	// all that they had: by name, the run of each.
	told, heard map[string]uint64
	dropped     int64
}

func newBucket() *bucket {
	return &bucket{records: map[Key]*record{}, sets: map[string]int{}, told: map[string]uint64{}, heard: map[string]uint64{}}
}

// changeLocked changes the record of a key, which is made where there is none.
func (b *bucket) changeLocked(k Key, change func(*record)) {
	r, before := b.records[k], 0
	if r == nil {
		r = &record{Key: k}
		b.records[k] = r
	} else {
		before = r.size()
	}
	change(r)
	b.growLocked(k.Set, r.size()-before)
}

func (b *bucket) growLocked(set string, by int) {
	b.size += by
	if b.sets[set] += by; b.sets[set] <= 0 {
		delete(b.sets, set)
	}
}

func (b *bucket) dropLocked(r *record) {
	delete(b.records, r.Key)
	b.growLocked(r.Set, -r.size())
}

// expireLocked drops what can be forgotten.
func (b *bucket) expireLocked(now int64) {
	for _, r := range b.records {
		if r.Until <= now {
			b.dropLocked(r)
		}
	}
}

// sample is among how many records the one to give up is looked for.
const sample = 16

// trimLocked gives up records until the bucket takes no more than most.
func (b *bucket) trimLocked(most int, now int64) {
	for b.size > most && len(b.records) > 1 {
		var least *record
		seen := 0
		for _, r := range b.records { // the order is random
			if least == nil || b.lessLocked(r, least, now) {
				least = r
			}
			if seen++; seen == sample {
				break
			}
		}
		b.dropLocked(least)
		b.dropped++
	}
}

// lessLocked reports whether x is given up before y: what is over, then the records of the
// larger set, then what has used less, then what ends sooner.
func (b *bucket) lessLocked(x, y *record, now int64) bool {
	if gone := x.Until <= now; gone != (y.Until <= now) {
		return gone
	}
	if x.Set != y.Set {
		return b.sets[x.Set] > b.sets[y.Set]
	}
	if a, b := x.worth(now), y.worth(now); a != b {
		return a < b
	}
	return x.Until < y.Until
}
