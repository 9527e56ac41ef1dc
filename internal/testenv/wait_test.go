package testenv

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitEndsWithConditionOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ready := func() bool { return time.Since(start) >= time.Minute }
		got := outcomeOf(t, func(t testing.TB) { PollEvery(t, 2*time.Second, 5*time.Second, "readiness", ready) })
		if got.failed != "timed out after 5s waiting for: readiness" || time.Since(start) != 6*time.Second {
			t.Errorf("PollEvery failed with %q after %s, want a timeout after 6s", got.failed, time.Since(start))
		}
		WaitFor(t, time.Hour, "readiness", ready)
		if delay := time.Since(start) - time.Minute; delay < 0 || delay > maxPollInterval {
			t.Errorf("WaitFor returned %s after the condition became true, want 0 to %s", delay, maxPollInterval)
		}
	})
}
