package waiting

import (
	"testing"
	"time"
)

func TestList(t *testing.T) {
	l := New()
	now := time.Unix(1_700_000_000, 0)
	host, x := Cause{Host: "mx.example"}, Example{ID: "m1"}
	look := func(want int) {
		t.Helper()
		if got := l.Take(10, now); len(got) != want {
			t.Fatalf("%v, want %d", got, want)
		}
	}
	l.Add(host, x, true, now)
	look(0)
	if rest := l.Rest(now); rest != firstCheckDelay {
		t.Errorf("nothing is due for %v", rest)
	}
	now = now.Add(firstCheckDelay)
	look(1)
	look(0) // somebody is at it
	l.Still(host, time.Second, 4*time.Second, now)
	now = now.Add(time.Second)
	look(1)
	l.Still(host, time.Second, 4*time.Second, now)
	now = now.Add(time.Second)
	look(0)
	l.CheckNow(map[string]bool{"mx.example": true}, now)
	if got := l.Take(10, now); len(got) != 1 || !got[0].Asked || got[0].Example != x {
		t.Fatalf("%+v", got)
	}
	l.Gone(host, now)
	now = now.Add(time.Minute)
	look(0)
	l.Add(host, x, true, now) // it was of no use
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
