package timeutil

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTickersShareTheirTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		first := NewAlignedTicker(time.Second)
		defer first.Stop()
		time.Sleep(300 * time.Millisecond)
		second := NewAlignedTicker(time.Second)
		for i := range time.Duration(3) {
			want := start.Add((i + 1) * time.Second)
			if a, b := <-first.C, <-second.C; !a.Equal(want) || !b.Equal(want) {
				t.Errorf("ticks at %v and %v, want both at %v", a, b, want)
			}
		}
		second.Stop()
		time.Sleep(time.Minute)
		if len(first.C) != 1 || len(second.C) != 0 {
			t.Errorf("%d ticks are pending on a running ticker and %d on a stopped one, want 1 and 0", len(first.C), len(second.C))
		}
	})
}
