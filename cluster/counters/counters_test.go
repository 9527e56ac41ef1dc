package counters

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func newStandalone(t *testing.T) *Counters {
	c, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A limit holds in every sliding window, and capacity returns afterward.
func TestALimitHoldsInEveryWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStandalone(t)
		k := Key{"accounts", "bob"}
		var accepted []time.Time
		for range 4000 {
			x, err := c.Add(t.Context(), k, 1, time.Hour, 100)
			if err != nil {
				t.Fatal(err)
			}
			if !x.Exceeded {
				accepted = append(accepted, time.Now())
			} else if time.Until(x.RetryAt) > time.Hour+time.Minute || !x.RetryAt.After(time.Now()) {
				t.Fatalf("Fits is %v from now, want within 61 minutes", time.Until(x.RetryAt))
			}
			time.Sleep(7 * time.Second)
		}
		if len(accepted) < 700 {
			t.Errorf("%d were accepted in nearly eight hours, want at least 700", len(accepted))
		}
		for i := 100; i < len(accepted); i++ {
			if accepted[i].Sub(accepted[i-100]) < time.Hour {
				t.Fatalf("message %d was accepted %v after the one 100 earlier, want at least 1h", i, accepted[i].Sub(accepted[i-100]))
			}
		}
	})
}

// A refund frees capacity, and Reset clears the count.
func TestRefundAndResetFreeCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newStandalone(t), t.Context()
		k := Key{"accounts", "bob"}
		add := func(n int64) Count {
			x, err := c.Add(ctx, k, n, time.Minute, 3)
			if err != nil {
				t.Fatal(err)
			}
			return x
		}
		if add(3).Exceeded || !add(1).Exceeded || add(-2).Used != 1 || add(2).Exceeded || !add(0).Exceeded {
			t.Error("Add() with refunds does not enforce a limit of 3")
		}
		if x := add(4); !x.Exceeded || !x.RetryAt.IsZero() {
			t.Errorf("Add(4) with a limit of 3 = %+v, want Over and a zero Fits", x)
		}
		if err := c.Reset(ctx, k); err != nil || add(3).Exceeded {
			t.Error("Reset() failed or did not clear the count")
		}
	})
}

// A seen key is known until it expires.
func TestSeenKeyIsKnownUntilExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newStandalone(t), t.Context()
		k, start := Key{"greylist", "192.0.2.0/24 a@b c@d"}, time.Now()
		if _, known, _ := c.Seen(ctx, k, time.Hour); known {
			t.Error("first Seen() reports the key as known, want unknown")
		}
		time.Sleep(59 * time.Minute)
		if first, known, _ := c.Seen(ctx, k, time.Hour); !known || !first.Equal(start) {
			t.Errorf("second Seen() = %v, %v, want the time of the first call and true", first, known)
		}
		time.Sleep(61 * time.Minute)
		if _, known, _ := c.Seen(ctx, k, time.Hour); known {
			t.Error("Seen() after the expiry reports the key as known, want unknown")
		}
	})
}

// Read restores what Write saved. It is idempotent and skips expired records.
func TestWriteAndReadRestoreUnexpiredCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newStandalone(t), t.Context()
		for i, per := range []time.Duration{time.Minute, time.Hour} {
			if _, err := c.Add(ctx, Key{"accounts", fmt.Sprint(i)}, 5, per, 10); err != nil {
				t.Fatal(err)
			}
		}
		var b bytes.Buffer
		if err := c.Write(&b); err != nil {
			t.Fatal(err)
		}
		text := b.String()
		time.Sleep(2 * time.Minute)
		c = newStandalone(t)
		for range 2 {
			if err := c.Read(strings.NewReader(text)); err != nil {
				t.Fatal(err)
			}
		}
		list, err := c.List(ctx, "", "", 10)
		if err != nil || len(list) != 1 || list[0].Name != "1" || list[0].Used != 5 {
			t.Errorf("List() after Read() = %+v, %v, want only key 1 with Used 5", list, err)
		}
		for _, bad := range []string{"", "x", text[:len(text)/2]} {
			if err := c.Read(strings.NewReader(bad)); err == nil {
				t.Errorf("Read(%q) succeeded, want an error", bad)
			}
		}
	})
}

// Counts from a clock that was ahead do not use up a limit after the correction, with or without a restart.
func TestCountsFromTheFutureAreDropped(t *testing.T) {
	now := time.Date(2026, 1, 1, 8, 0, 0, 0, time.UTC)
	start := func() *Counters {
		c, err := New(Options{Now: func() time.Time { return now }})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	overLimit := func(c *Counters) bool {
		x, err := c.Add(t.Context(), Key{"accounts", "bob"}, 1, time.Minute, 1)
		if err != nil {
			t.Fatal(err)
		}
		return x.Exceeded
	}
	running, restarted := start(), start()
	var saved bytes.Buffer
	if overLimit(running) || !overLimit(running) || running.Write(&saved) != nil {
		t.Fatal("the limit does not apply")
	}
	now = now.Add(-8 * time.Hour)
	if err := restarted.Read(&saved); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]*Counters{"running": running, "restarted": restarted} {
		if overLimit(c) || !overLimit(c) {
			t.Errorf("%s: want room for exactly one", name)
		}
	}
}
