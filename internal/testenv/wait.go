package testenv

import (
	"testing"
	"time"
)

// maxPollInterval is the longest pause between two checks of a condition.
const maxPollInterval = 50 * time.Millisecond

// WaitFor polls condition until it is true, and fails the test if that takes longer than timeout. The pauses
// grow with the time already spent, so short waits end promptly and long ones use little CPU time. In a synctest
// bubble, it uses virtual time.
func WaitFor(t testing.TB, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	pause := func(elapsed time.Duration) time.Duration { return min(time.Millisecond+elapsed/10, maxPollInterval) }
	poll(t, pause, timeout, description, condition)
}

// PollEvery is like WaitFor with a fixed interval, for tests that measure the wait or must see a brief state.
func PollEvery(t testing.TB, interval, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	poll(t, func(time.Duration) time.Duration { return interval }, timeout, description, condition)
}

// poll calls condition until it returns true, and fails the test after timeout. pause returns how long to sleep between
// calls, given the elapsed time.
func poll(t testing.TB, pause func(elapsed time.Duration) time.Duration, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	start := time.Now()
	for !condition() {
		elapsed := time.Since(start)
		if elapsed > timeout {
			t.Fatal("timed out after " + timeout.String() + " waiting for: " + description)
		}
		time.Sleep(pause(elapsed))
	}
}
