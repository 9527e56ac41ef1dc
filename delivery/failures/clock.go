package failures

import "time"

// minClockJump is the smallest step that counts as a clock jump.
const minClockJump = time.Minute

// clock detects jumps in Options.Now, such as when a node's clock is corrected.
type clock struct {
	origin    time.Time     // origin of the monotonic clock
	monotonic time.Duration // monotonic time at the last reading
	now       time.Time     // wall time at the last reading; zero before the first
}

// measureJump records a clock reading and returns how far the wall clock has jumped since the previous one, or
// 0 if less than minClockJump.
func (c *clock) measureJump(now time.Time) time.Duration {
	steady := time.Since(c.origin)
	by := now.Sub(c.now) - (steady - c.monotonic)
	if c.now.IsZero() || by.Abs() < minClockJump {
		by = 0
	}
	c.monotonic = steady
	c.now = now
	return by
}

// nowLocked returns the current time. After a clock jump it shifts the entries recorded under the old time, so
// that a correction cannot block a host for days. Entries from other nodes that already use the new time are
// unchanged.
func (t *Table) nowLocked() time.Time {
	now := t.o.Now().Round(0)
	jump := t.clock.measureJump(now)
	if jump == 0 {
		return now
	}
	for key, e := range t.entries {
		moved := e.Shifted(jump)
		if (jump > 0 && !moved.Last.After(now)) || (jump < 0 && e.Last.After(now)) {
			e.shift(jump)
			t.entries[key] = e
		}
	}
	return now
}

// ClockLag returns how far the table's clock is behind a shard's time, which may be stalled or ahead. Shift a
// Failure by this amount before comparing it with the shard's times.
func (t *Table) ClockLag(shard time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return shard.Sub(t.nowLocked())
}

// Shifted returns f with its non-zero times shifted by d.
func (f Failure) Shifted(d time.Duration) Failure {
	for _, t := range []*time.Time{&f.First, &f.Last, &f.Next} {
		if !t.IsZero() {
			*t = t.Add(d)
		}
	}
	return f
}
