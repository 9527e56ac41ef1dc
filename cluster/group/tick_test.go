package group

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsThatStartApartTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		for i, offset := range []time.Duration{0, 1, watchInterval / 3, watchInterval - 1} {
			time.Sleep(offset)
			time.Sleep(untilTick(watchInterval))
			if got, want := time.Since(start), time.Duration(i+1)*watchInterval; got != want {
				t.Errorf("a wait that started %v after a tick ended at %v, want %v", offset, got, want)
			}
		}
	})
}
