package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"quorumta/queue/state"
)

// read returns the row at lo, and up to limit rows of a scan.
func read(r state.Reader, lo, hi []byte, limit int) []string {
	rows := []string{fmt.Sprint(r.Get(lo))}
	r.Scan(lo, hi, func(key, value []byte) bool {
		rows = append(rows, fmt.Sprint(key, value))
		return len(rows) <= limit
	})
	return rows
}

func TestRowsBehaveLikeACopy(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	key := func() []byte { return []byte{byte(random.IntN(8)), byte(random.IntN(2))}[:1+random.IntN(2)] }
	for range 200 {
		base := &state.MemoryRows{}
		for range 12 {
			base.Set(key(), key())
		}
		rows := newDryRunRows(base)
		model := base.Clone()
		for range 20 {
			a, b := key(), key()
			operation := random.IntN(4)
			for _, w := range []state.Writer{rows, model} {
				switch operation {
				case 0:
					w.Delete(a)
				case 1:
					w.DeleteRange(a, b)
				default:
					w.Set(a, b)
				}
			}
			lo, hi := key(), key()
			limit := 1 + random.IntN(10)
			if got, want := read(rows, lo, hi, limit), read(model, lo, hi, limit); !slices.Equal(got, want) {
				t.Fatalf("rows from %v to %v = %v, want %v", lo, hi, got, want)
			}
		}
	}
}
