package timeutil

import (
	"testing"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	for b, delays := range map[Backoff][]time.Duration{
		{Min: 2, Max: 17}:            {2, 4, 8, 16, 17, 17},
		{Min: 2, Max: 8}:             {2, 4, 8, 8},
		{Min: 5, Max: 3}:             {3, 3},
		{Min: 1 << 61, Max: NoLimit}: {1 << 61, 1 << 62, NoLimit, NoLimit},
	} {
		var previous time.Duration
		for n, want := range delays {
			if got := b.Delay(n); got != want {
				t.Errorf("%v.Delay(%d) = %v, want %v", b, n, got, want)
			}
			if got := b.Next(previous); got != want {
				t.Errorf("%v.Next(%v) = %v, want %v", b, previous, got, want)
			}
			previous = want
		}
		if got := b.Delay(1000); got != b.Max {
			t.Errorf("%v.Delay(1000) = %v, want the limit", b, got)
		}
	}
}
