package timeutil

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsThatStartApartTickTogether(t *testing.T) {
	const interval = 250 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		for i, offset := range []time.Duration{0, 1, interval / 3, interval - 1} {
			time.Sleep(offset)
			time.Sleep(UntilAlignedTick(interval))
			if got, want := time.Since(start), time.Duration(i+1)*interval; got != want {
				t.Errorf("a wait that started %v after a tick ended at %v, want %v", offset, got, want)
			}
		}
	})
}
