package login

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHashingFollowsTheMemoryLimit(t *testing.T) {
	for memoryBytes, want := range map[int64]int64{0: 90, 16: 12, 64: 3, 1024: 1} {
		synctest.Test(t, func(t *testing.T) {
			l := newHashLimiter(96, 192)
			var started atomic.Int64
			for range 90 {
				go func() {
					_ = l.Do(t.Context(), memoryBytes, func() {
						started.Add(1)
						time.Sleep(time.Minute)
					})
				}()
			}
			synctest.Wait()
			if got := started.Load(); got != want {
				t.Errorf("%d hashes of %d bytes run at once, want %d", got, memoryBytes, want)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := l.Do(ctx, 0, func() {}); err != nil {
				t.Errorf("a cheap hash has waited for memory: %v", err)
			}
			if err := l.Do(ctx, 64, func() {}); errors.Is(err, errTooManyChecks) != (memoryBytes > 0) {
				t.Errorf("Do() = %v while hashes of %d bytes run", err, memoryBytes)
			}
			time.Sleep(2 * time.Hour)
			if got := started.Load(); got != 90 {
				t.Errorf("%d of 90 hashes have run", got)
			}
		})
	}
}

func TestHashesDeclareTheMemoryThatTheyAllocate(t *testing.T) {
	sum := strings.Repeat("A", 43)
	for _, text := range []string{
		"{ARGON2ID}$argon2id$v=19$m=16384,t=1,p=2$c2FsdHNhbHQ$" + sum,
		"$y$j9T$saltsaltsaltsalt$" + sum,
		"$7$C6..../....salt$" + sum,
	} {
		stored, err := ParseHash(text, false)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		stored.Matches("password")
		runtime.ReadMemStats(&after)
		allocated := int64(after.TotalAlloc - before.TotalAlloc)
		if declared := stored.MemoryBytes(); declared > allocated || declared < allocated*3/4 {
			t.Errorf("%s: MemoryBytes() = %d, but %d were allocated", text, declared, allocated)
		}
	}
}
