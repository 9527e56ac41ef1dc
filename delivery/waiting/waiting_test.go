package waiting

import (
	"testing"
	"time"
)

func TestListSchedulesChecksWithBackoff(t *testing.T) {
	l := New()
	now := time.Unix(1_700_000_000, 0)
	host, x := Cause{Host: "mx.example"}, Example{ID: "m1"}
	look := func(want int) {
		t.Helper()
		if got := l.Take(10, now); len(got) != want {
			t.Fatalf("Take() = %v, want %d causes", got, want)
		}
	}
	l.Add(host, x, true, now)
	look(0)
	if rest := l.Rest(now); rest != firstCheckDelay {
		t.Errorf("Rest() = %v, want firstCheckDelay", rest)
	}
	now = now.Add(firstCheckDelay)
	look(1)
	look(0) // a check is in progress
	l.Still(host, time.Second, 4*time.Second, now)
	now = now.Add(time.Second)
	look(1)
	l.Still(host, time.Second, 4*time.Second, now)
	now = now.Add(time.Second)
	look(0)
	l.CheckNow(map[string]bool{"mx.example": true}, now)
	if got := l.Take(10, now); len(got) != 1 || !got[0].Asked || got[0].Example != x {
		t.Fatalf("Take() after CheckNow = %+v, want the cause with Asked set", got)
	}
	l.Gone(host, now)
	now = now.Add(time.Minute)
	look(0)
	l.Add(host, x, true, now) // it failed again
	now = now.Add(minBackoff - time.Second)
	look(0)
	now = now.Add(time.Second)
	look(1)
	l.Forget(Due{Cause: host, Example: Example{ID: "another"}})
	look(1)
	l.Forget(Due{Cause: host, Example: x})
	now = now.Add(time.Hour)
	look(0)
}
