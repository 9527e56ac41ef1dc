package sink

import (
	"slices"
	"testing"
	"time"
)

func TestRateWindows(t *testing.T) {
	attempts := []time.Duration{0, 8, 8, 10, 10, 13, 18}
	for window, want := range map[Window][]time.Duration{
		Sliding: {0, 8, 10, 18}, Fixed: {0, 8, 10, 10}, Bucket: {0, 8, 8, 13, 18},
	} {
		var a admission
		var got []time.Duration
		for _, at := range attempts {
			if a.allowMessage(Rate{Messages: 2, Per: Duration(10 * time.Second), Window: window}, time.Unix(int64(at), 0)) {
				got = append(got, at)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s window allowed the messages at %d s, want %d", window, got, want)
		}
	}
}

// A client that tries all the time needs the time that MinDuration returns.
func TestFastestIsReachable(t *testing.T) {
	for _, window := range []Window{Sliding, Fixed, Bucket} {
		r := Rate{Messages: 4, Per: Duration(time.Second), Window: window}
		var a admission
		var elapsed time.Duration
		for sent := 0; sent < 10; {
			if a.allowMessage(r, time.Unix(0, 0).Add(elapsed)) {
				sent++
			} else {
				elapsed += 10 * time.Millisecond
			}
		}
		if got := r.MinDuration(10); got != elapsed {
			t.Errorf("%s window: Fastest(10) = %s, want %s", window, got, elapsed)
		}
	}
}

func TestGreylistingEndsForEachPair(t *testing.T) {
	var a admission
	for _, c := range []struct {
		recipient string
		at        int64
		want      bool
	}{{"a", 0, true}, {"a", 59, true}, {"a", 60, false}, {"b", 60, true}} {
		if got := a.applyGreylisting("sender", c.recipient, time.Minute, time.Unix(c.at, 0)); got != c.want {
			t.Errorf("%s at %d s: greylisted = %t, want %t", c.recipient, c.at, got, c.want)
		}
	}
}

func TestHabitsAreRefusals(t *testing.T) {
	s := start(t, Options{Mode: Mode{MaxConnections: 1, Rate: Rate{Messages: 1, Per: Duration(time.Hour), Window: Sliding}}})
	nc, r := dial(t, s)
	const message = pipelined + "text\r\n.\r\n"
	if got, want := exchange(t, nc, r, message+message, 11), "220 250 250 250 354 250 250 250 250 354 454"; got != want {
		t.Errorf("replies = %s, want %s", got, want)
	}
	second, secondReader := dial(t, s)
	if got := exchange(t, second, secondReader, "", 1); got != "421" {
		t.Errorf("second greeting = %s, want 421", got)
	}
	if err := s.SetMode(Mode{Greylist: Duration(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	if got := exchange(t, nc, r, pipelined, 4); got != "250 450 450 503" {
		t.Errorf("replies with greylisting = %s, want 250 450 450 503", got)
	}
	if got := s.Stats(); got.Deferred != 4 || got.Open != 1 {
		t.Errorf("%d deferrals and %d open connections, want 4 and 1", got.Deferred, got.Open)
	}
}
