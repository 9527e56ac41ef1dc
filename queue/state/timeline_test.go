package state

import (
	"math/rand/v2"
	"testing"
	"time"

	"quorumta/queue/event"
)

// Whatever the clock does, timestamps never decrease, each converts back to the time at which it was written,
// and a due time is never reached early.
func TestTimelineFollowsAnyClock(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		upTo := func(d time.Duration) time.Duration {
			return time.Duration(r.Int64N(int64(d))).Truncate(time.Millisecond)
		}
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		var timeline Timeline
		stamps := []time.Time{now}
		for range 60 {
			last := stamps[len(stamps)-1]
			if now = now.Add(upTo(3 * time.Hour)); r.IntN(5) == 0 {
				now = now.Add(-upTo(30 * time.Hour))
			}
			if timeline.ToWall(last).After(now) {
				timeline = ParseTimeline(timeline.WithCorrection(last, now).Encode())
			}
			stamp := timeline.ToStamp(now)
			if late := now.Sub(timeline.ToWall(stamp)); stamp.Before(last) || late < 0 || late > time.Millisecond {
				t.Fatalf("seed %d: at %v the timestamp is %v after %v, and is read as %v", seed, now, stamp, last, timeline.ToWall(stamp))
			}
			stamps = append(stamps, stamp)
			for i := 1; i < len(stamps); i++ {
				if wall := timeline.ToWall(stamps[i]); wall.After(now) || wall.Before(timeline.ToWall(stamps[i-1])) {
					t.Fatalf("seed %d: at %v, timestamp %d is read as %v", seed, now, i, wall)
				}
			}
			due := now.Add(upTo(40 * time.Hour))
			stored := timeline.dueToStampRoundedUp(due)
			if late := timeline.dueToWall(stored).Sub(due); late < 0 || late > time.Millisecond {
				t.Fatalf("seed %d: due at %v, read as %v", seed, due, timeline.dueToWall(stored))
			}
		}
		if end := timeline.End(); !timeline.ToStamp(end).Equal(end) && end.After(now) {
			t.Fatalf("seed %d: timestamps have not caught up at %v", seed, end)
		}
	}
}

// A due time that the wrong clock computed may be committed just after the correction.
func TestTimelineRebasesOutcomesInFlight(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	timeline, release := Timeline{}.WithCorrection(now.Add(8*time.Hour), now), now.Add(9*time.Hour)
	for name, c := range map[string]struct{ committed, due, want time.Duration }{
		"by the wrong clock": {0, 8*time.Hour + time.Minute, time.Minute},
		"by the right clock": {0, time.Minute, time.Minute},
		"a long interval":    {time.Hour, 12 * time.Hour, 12 * time.Hour},
		"the release time":   {0, 9 * time.Hour, 9 * time.Hour},
	} {
		g := event.Group{Events: []event.Event{&event.Deferred{Due: now.Add(c.due)}}}
		stored := timeline.StampGroup(g, timeline.ToStamp(now.Add(c.committed)), release).Events[0].(*event.Deferred).Due
		if got := timeline.recipientDue(stored, &event.Accepted{Due: release}).Sub(now); (got - c.want).Abs() > time.Second {
			t.Errorf("%s: due in %v, want %v", name, got, c.want)
		}
	}
}

func TestTimelineKeepsTheTTLOfNotes(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	wrong := now.Add(8 * time.Hour)
	timeline := Timeline{}.WithCorrection(wrong, now)
	later := now.Add(time.Minute)
	for name, c := range map[string]struct{ at, until, want time.Time }{
		"before the error":     {now.Add(-time.Hour), now.Add(time.Hour), now.Add(time.Hour)},
		"by the wrong clock":   {wrong, wrong.Add(time.Hour), now.Add(time.Hour)},
		"without an end":       {wrong, time.Time{}, time.Time{}},
		"after the correction": {timeline.ToStamp(later), later.Add(24 * time.Hour), later.Add(24 * time.Hour)},
	} {
		if n := timeline.ConvertEntry(Entry{At: c.at, Until: c.until}); !n.Until.Equal(c.want) || n.At.After(later) {
			t.Errorf("%s: written at %v, ends at %v, want %v", name, n.At, n.Until, c.want)
		}
	}
}

// A recipient that is handed to the next upstream must be due at once, or that upstream is never tried.
func TestTimelineDoesNotDelayReturnedRecipients(t *testing.T) {
	corrected := time.UnixMilli(1_700_000_000_000).UTC()
	timeline := Timeline{}.WithCorrection(corrected.Add(time.Hour), corrected)
	for ms := range 4 {
		now := corrected.Add(10*time.Minute + time.Duration(ms)*time.Millisecond)
		g := timeline.StampGroup(event.Group{Events: []event.Event{&event.Returned{Due: now}}}, timeline.ToStamp(now), time.Time{})
		if due := timeline.dueToWall(g.Events[0].(*event.Returned).Due); due.After(now) {
			t.Errorf("a recipient returned at %v is due at %v, want no later", now, due)
		}
	}
}
