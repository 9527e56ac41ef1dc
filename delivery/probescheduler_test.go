package delivery

import (
	"testing"
	"time"
)

func TestListSchedulesChecksWithBackoff(t *testing.T) {
	l := NewProbeScheduler()
	now := time.Unix(1_700_000_000, 0)
	host, x := WaitCause{Host: "mx.example"}, SampleRecipient{ID: "m1"}
	check := func(want int) {
		t.Helper()
		if got := l.TakeDue(10, now); len(got) != want {
			t.Fatalf("TakeDue() = %v, want %d causes", got, want)
		}
	}
	l.Add(host, x, true, now)
	check(0)
	if pause := l.UntilNextCheck(now); pause != firstCheckDelay {
		t.Errorf("UntilNextCheck() = %v, want firstCheckDelay", pause)
	}
	now = now.Add(firstCheckDelay)
	check(1)
	check(0) // a check is in progress
	l.MarkBlocked(host, time.Second, 4*time.Second, now)
	now = now.Add(time.Second)
	check(1)
	l.MarkBlocked(host, time.Second, 4*time.Second, now)
	now = now.Add(time.Second)
	check(0)
	l.CheckNow(map[string]bool{"mx.example": true}, now)
	if got := l.TakeDue(10, now); len(got) != 1 || !got[0].Requested || got[0].SampleRecipient != x {
		t.Fatalf("TakeDue() after CheckNow = %+v, want the cause with Asked set", got)
	}
	l.MarkResolved(host, now)
	now = now.Add(time.Minute)
	check(0)
	l.Add(host, x, true, now) // it failed again
	now = now.Add(minProbeBackoff - time.Second)
	check(0)
	now = now.Add(time.Second)
	check(1)
	l.Remove(DueProbe{WaitCause: host, ID: "another"})
	check(1)
	l.Remove(DueProbe{WaitCause: host, SampleRecipient: x})
	now = now.Add(time.Hour)
	check(0)
}
