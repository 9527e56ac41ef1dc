package query

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/state/keys"
)

// countingReader is a state with only sorted keys. It counts those that it visits.
type countingReader struct {
	keys    [][]byte
	visited int
}

func (*countingReader) Get([]byte) ([]byte, bool) { return nil, false }

func (r *countingReader) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	first, _ := slices.BinarySearchFunc(r.keys, lo, bytes.Compare)
	for _, key := range r.keys[first:] {
		r.visited++
		if bytes.Compare(key, hi) >= 0 || !f(key, nil) {
			return
		}
	}
}

// Whatever the bursts and pauses in the traffic, the search finds the newest IDs without reading the history.
func TestNewestIDs(t *testing.T) {
	const count = 50
	end := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		var ids []mail.MessageID
		at := end
		for range random.IntN(5) {
			at = at.Add(-time.Millisecond << random.IntN(32))
			perMillisecond := []int{1, 3, 3 * count}[random.IntN(3)]
			for i := range []int{1, count - 1, count, 20_000}[random.IntN(4)] {
				if i%perMillisecond == 0 {
					at = at.Add(-time.Millisecond)
				}
				ids = append(ids, mail.NewMessageID(at, 1, [5]byte{byte(i)}))
			}
		}
		slices.Sort(ids)
		r := &countingReader{}
		for _, id := range append(slices.Clone(ids), mail.NewMessageID(end.Add(time.Second), 1, [5]byte{})) {
			r.keys = append(r.keys, keys.IDKey(keys.Status, id))
		}
		if got, want := newestIDs(r, end, count), ids[max(0, len(ids)-count):]; !slices.Equal(got, want) {
			t.Errorf("seed %d: newestIDs() = %v, want %v", seed, got, want)
		}
		if r.visited > 100*count {
			t.Errorf("seed %d: visited %d of %d keys to find %d", seed, r.visited, len(ids), count)
		}
	}
}
