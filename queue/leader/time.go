package leader

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxSkew is how far the newest timestamp may be ahead of the clock without a correction. Time
	// stands still for that long instead, which absorbs the usual differences between leaders.
	maxSkew = 2 * time.Second
	// clockCheckInterval is how often an idle leader compares its clock with the shard's timestamps.
	clockCheckInterval = time.Second
	// maxIdleWhileCatchingUp limits the time between two entries while timestamps are catching up.
	maxIdleWhileCatchingUp = time.Minute
	// timelineRetention is how long a timeline outlives the history that it converts. It covers
	// messages that stay queued.
	timelineRetention = 400 * day
)

// shardClock is the time of a shard as its leader keeps it (PROTOCOL 20).
type shardClock struct {
	// changedTimeline is the timeline once this leader has changed it, and nil before.
	changedTimeline atomic.Pointer[state.Timeline]

	mu       sync.Mutex // guards the rest
	timeline state.Timeline
	// unsaved is true if the timeline is not in the log yet.
	unsaved bool
	// lastTimestamp is the newest timestamp of an entry, or zero in a new shard.
	lastTimestamp time.Time
	// loadedAt is when the state was read, on the monotonic clock. resumed is the wall-clock time
	// of the newest entry at that moment.
	loadedAt, resumed time.Time
	// inheritedWallTime is the wall-clock time of the newest entry of earlier leaders, or zero.
	inheritedWallTime time.Time
}

// Now returns the shard's wall-clock time. All decisions about what is due must use it, because
// it agrees with the times that are read from the state even if this node's clock is wrong. It
// goes back when a clock that was ahead is corrected.
func (l *Leader) Now() time.Time {
	if l.IsReadOnly() {
		return l.opt.Clock.CorrectedTime()
	}
	l.clock.mu.Lock()
	defer l.clock.mu.Unlock()
	return l.nowLocked()
}

// Timeline returns the shard's timeline if this leader has changed it. It may be newer than the
// one in the state.
func (l *Leader) Timeline() *state.Timeline { return l.clock.changedTimeline.Load() }

// nextTimestamp returns the timestamp of the next entry, which is never below that of an earlier one,
// and the timeline that it belongs to.
func (l *Leader) nextTimestamp() (time.Time, state.Timeline) {
	c := &l.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	now := l.nowLocked()
	if stamp := c.timeline.ToStamp(now); stamp.After(c.lastTimestamp) {
		c.lastTimestamp = stamp
	}
	return c.lastTimestamp, c.timeline
}

// releaseTime returns the release time of the message that a group defers, which must not be
// converted to a timestamp. It returns the zero time if there is none, or nothing is converted.
func (l *Leader) releaseTime(g event.Group, now time.Time, timeline state.Timeline) time.Time {
	defers := func(e event.Event) bool { return e.Kind() == event.KindDeferred }
	if !now.Before(timeline.End()) || !slices.ContainsFunc(g.Events, defers) {
		return time.Time{}
	}
	if a, _, ok := l.Acceptance(g.ID); ok && a.Cause == "" {
		return a.Due
	}
	return time.Time{}
}

// nowLocked is Now for callers that hold l.clock.mu. It loads the timeline on first use and corrects it if
// necessary.
func (l *Leader) nowLocked() time.Time {
	c := &l.clock
	if c.loadedAt.IsZero() {
		l.view(func(r state.Reader) {
			c.lastTimestamp = state.LastTimestamp(r)
			c.timeline = state.TimelineOf(r)
		})
		c.loadedAt = time.Now()
		c.resumed = c.timeline.ToWall(c.lastTimestamp)
		c.inheritedWallTime = c.resumed
	}
	now, confidence := l.opt.Clock.NowWithConfidence()
	switch {
	case c.lastTimestamp.IsZero():
		c.loadedAt = time.Now()
		c.resumed = now
		return now
	case confidence == clock.Confirmed:
		l.correctLocked(now)
	default:
		// Nobody knows the time, so it continues from the newest entry. Before the first
		// comparison, which takes only a moment, that entry may itself be from the future.
		continued := c.resumed.Add(time.Since(c.loadedAt)).Truncate(time.Millisecond)
		if confidence == clock.Disputed || continued.Before(now) {
			now = continued
		}
	}
	if newest := c.timeline.ToWall(c.lastTimestamp); newest.After(now) && newest.Sub(now) <= maxSkew {
		return newest
	}
	return now
}

// correctLocked changes the timeline if it contradicts the clock.
func (l *Leader) correctLocked(now time.Time) {
	c := &l.clock
	idle := now.Sub(c.timeline.ToWall(c.lastTimestamp))
	switch _, step := c.timeline.LastCorrection(); {
	case idle < -maxSkew:
		c.timeline = c.timeline.WithCorrection(c.lastTimestamp, now)
		c.lastTimestamp = c.timeline.ToStamp(now)
		l.opt.Log.Warn("the shard's timestamps are in the future, because a clock was ahead or is now behind; "+
			"delivery follows the current clock; check time synchronization", "shard", l.shard, "ahead", -idle)
	case c.lastTimestamp.Before(c.timeline.End()) && idle >= step-step/10:
		// The clock has skipped about as far as it went back, so it was the clock that was behind.
		// Without the correction, times can only become later, and nothing expires early.
		c.timeline = c.timeline.WithoutLastCorrection()
		l.opt.Log.Info("the clock agrees with the shard's timestamps again", "shard", l.shard)
	default:
		return
	}
	timeline := c.timeline
	c.changedTimeline.Store(&timeline)
	c.unsaved = true
	l.Wake()
}

// saveTimeline writes the timeline to the log when it has changed, until ctx ends. While
// timestamps are catching up it also writes it whenever the shard is idle, so that an idle shard
// is not mistaken for a clock that has skipped ahead.
func (l *Leader) saveTimeline(ctx context.Context) {
	c := &l.clock
	for ok := true; ok; ok = timeutil.Sleep(ctx, clockCheckInterval) {
		c.mu.Lock()
		now := l.nowLocked()
		timeline := c.timeline
		_, step := timeline.LastCorrection()
		idle := !c.lastTimestamp.IsZero() && c.lastTimestamp.Before(timeline.End()) &&
			now.Sub(timeline.ToWall(c.lastTimestamp)) >= min(step/4, maxIdleWhileCatchingUp)
		write := c.unsaved || idle
		c.unsaved = false
		c.mu.Unlock()
		if write && !l.writeTimeline(ctx, timeline, now) {
			c.mu.Lock()
			c.unsaved = true
			c.mu.Unlock()
		}
	}
}

// writeTimeline proposes the shared entry that stores the timeline, or its deletion if the timeline is empty, and
// reports whether that succeeded. It is an ordinary entry, so replicas of every version apply it alike.
func (l *Leader) writeTimeline(ctx context.Context, timeline state.Timeline, now time.Time) bool {
	var e event.Event = &event.EntryDeleted{Key: state.TimelineKey(l.shard)}
	if value := timeline.Encode(); value != "" {
		until := timeline.End().Add(l.opt.HistoryRetention() + timelineRetention).Truncate(time.Millisecond)
		e = &event.EntrySet{Key: state.TimelineKey(l.shard), Value: value, Until: until, Budget: event.BudgetOwn}
	}
	var random [5]byte
	_, _ = rand.Read(random[:]) // never fails
	v := l.ProposeOne(ctx, event.Group{ID: mail.NewMessageID(now, l.shard, random), Events: []event.Event{e}})
	return v.Err == nil && (v.Result == state.Applied || v.Result == state.Stale)
}
