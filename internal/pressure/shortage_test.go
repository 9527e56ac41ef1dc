package pressure

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAnUninterruptedShortageIsExhaustion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used int64
		log := slog.New(slog.DiscardHandler)
		memory, err := NewMemoryMonitor(MemoryOptions{Limit: 100, Used: func() int64 { return used }, Collect: func() {}, Log: log})
		if err != nil {
			t.Fatal(err)
		}
		files := &FileMonitor{limit: 100, log: log, started: time.Now(), count: func() (int64, error) { return used, nil }}
		for i, step := range []struct {
			after time.Duration
			used  int64
			want  bool
		}{
			{time.Hour, 95, false},
			{maxPeakDuration - time.Second, 95, false},
			{time.Second, 10, false},
			{time.Hour, 95, false},
			{maxPeakDuration, 95, true},
			{time.Second, 10, false},
		} {
			time.Sleep(step.after)
			used = step.used
			if m, f := memory.Exhausted(), files.Exhausted(); m != step.want || f != step.want {
				t.Errorf("step %d: Exhausted() = %t for memory and %t for files, want %t", i, m, f, step.want)
			}
		}
	})
}
