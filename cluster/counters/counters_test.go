package counters

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func alone(t *testing.T) *Counters {
	c, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A limit holds in every window of its length, and then there is room again.
func TestALimitHoldsInEveryWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := alone(t)
		k := Key{"accounts", "bob"}
		var taken []time.Time
		for range 4000 {
			x, err := c.Add(t.Context(), k, 1, time.Hour, 100)
			if err != nil {
				t.Fatal(err)
			}
			if !x.Over {
				taken = append(taken, time.Now())
			} else if time.Until(x.Fits) > time.Hour+time.Minute || !x.Fits.After(time.Now()) {
				t.Fatalf("fits in %v", time.Until(x.Fits))
			}
			time.Sleep(7 * time.Second)
		}
		if len(taken) < 700 {
			t.Errorf("%d in nearly eight hours", len(taken))
		}
		for i := 100; i < len(taken); i++ {
			if taken[i].Sub(taken[i-100]) < time.Hour {
				t.Fatalf("the %dth came %v after the one a hundred before", i, taken[i].Sub(taken[i-100]))
			}
		}
	})
}

// What was given back has room again, and what was reset is as if it had never been.
func TestGivenBackAndReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := alone(t), t.Context()
		k := Key{"accounts", "bob"}
		add := func(n int64) Count {
			x, err := c.Add(ctx, k, n, time.Minute, 3)
			if err != nil {
				t.Fatal(err)
			}
			return x
		}
		if add(3).Over || !add(1).Over || add(-2).Used != 1 || add(2).Over || !add(0).Over {
			t.Error("the limit is not 3")
		}
		if x := add(4); !x.Over || !x.Fits.IsZero() {
			t.Errorf("four never fit: %+v", x)
		}
		if err := c.Reset(ctx, k); err != nil || add(3).Over {
			t.Error("not reset")
		}
	})
}

// What was seen is known until its time is over.
func TestSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := alone(t), t.Context()
		k, began := Key{"greylist", "192.0.2.0/24 a@b c@d"}, time.Now()
		if _, known, _ := c.Seen(ctx, k, time.Hour); known {
			t.Error("known at once")
		}
		time.Sleep(59 * time.Minute)
		if first, known, _ := c.Seen(ctx, k, time.Hour); !known || !first.Equal(began) {
			t.Errorf("first seen at %v, known: %v", first, known)
		}
		time.Sleep(61 * time.Minute)
		if _, known, _ := c.Seen(ctx, k, time.Hour); known {
			t.Error("not forgotten")
		}
	})
}

// What is written is read again, once, and what is over by then is not.
func TestKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := alone(t), t.Context()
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
		c = alone(t)
		for range 2 {
			if err := c.Read(strings.NewReader(text)); err != nil {
				t.Fatal(err)
			}
		}
		list, err := c.List(ctx, "", "", 10)
		if err != nil || len(list) != 1 || list[0].Name != "1" || list[0].Used != 5 {
			t.Errorf("%+v, %v", list, err)
		}
		for _, bad := range []string{"", "x", text[:len(text)/2]} {
			if err := c.Read(strings.NewReader(bad)); err == nil {
				t.Errorf("%q is read", bad)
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
	over := func(c *Counters) bool {
		x, err := c.Add(t.Context(), Key{"accounts", "bob"}, 1, time.Minute, 1)
		if err != nil {
			t.Fatal(err)
		}
		return x.Over
	}
	running, restarted := start(), start()
	var saved bytes.Buffer
	if over(running) || !over(running) || running.Write(&saved) != nil {
		t.Fatal("the limit does not apply")
	}
	now = now.Add(-8 * time.Hour)
	if err := restarted.Read(&saved); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]*Counters{"running": running, "restarted": restarted} {
		if over(c) || !over(c) {
			t.Errorf("%s: want room for exactly one", name)
		}
	}
}
