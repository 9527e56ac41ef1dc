package testenv

import (
	"testing"
	"time"
)

// Retry calls try until it succeeds, and fails the test with the last error after timeout. It pauses for at least
// interval, and longer after a slow attempt, so that polls that start a process do not starve the servers under
// test. For a condition that is cheap to check, use WaitFor.
func Retry(t testing.TB, timeout, interval time.Duration, try func() error) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for {
		start := time.Now()
		err := try()
		if err == nil {
			return
		}
		backoff := min(3*time.Since(start), 250*time.Millisecond)
		time.Sleep(max(interval, backoff))
		if time.Now().After(deadline) {
			t.Fatalf("timed out after %v: %v", timeout, err)
		}
	}
}
