package queue

import (
	"context"
	"errors"
	"time"

	"quorumta/cluster"
	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// failedSweepInterval is part of the documented time in which expired content is erased.
	failedSweepInterval = 5 * time.Second
	// While disks are nearly full, each sweep evicts the oldest 1/evictionDivisor of the period for which failed mail is
	// stored. Freed space takes up to a minute to show, so larger steps would evict more than is needed.
	evictionDivisor = 10
)

// discardFailedLoop deletes the failed mail of our own clients when it expires or its space is needed, until ctx ends.
func (q *Queue) discardFailedLoop(ctx context.Context, l *leader.Leader) {
	for timeutil.Sleep(ctx, failedSweepInterval) {
		q.discardFailed(ctx, l)
	}
}

// discardFailed is one sweep of discardFailedLoop. It commits one batch at a time, so that mail can flow in between.
func (q *Queue) discardFailed(ctx context.Context, l *leader.Leader) {
	now := l.Now() // first, so that IsTrustedClient detects any jump that affected it
	var oldest time.Time
	var timeline state.Timeline
	_ = q.shards.View(l.Shard(), func(r state.Reader) { // a replica that is gone retains nothing
		oldest = state.OldestFailed(r)
		timeline = state.TimelineOf(r)
	})
	if oldest.IsZero() {
		return
	}
	period, evicting := q.failedRetention(l.Shard(), now.Sub(timeline.ToWall(oldest)))
	before := timeline.ToStamp(now.Add(-period)).UTC().Truncate(time.Millisecond)
	if !oldest.Before(before) || (!evicting && !q.clock.IsTrusted()) {
		return
	}
	if evicting {
		q.o.Log.Warn("disk space is low, so failed mail is deleted before keep.failed has passed; dead letters are kept",
			"shard", l.Shard(), "completed_before", now.Add(-period))
	}
	for {
		v := l.ProposeOne(ctx, event.Group{Events: []event.Event{&event.Discarded{Before: before, Failed: true}}})
		if v.Err != nil || v.Result != state.Applied {
			return
		}
	}
}

// failedRetention returns how long a shard can retain failed mail, given the age of the oldest, and whether a lack of
// disk space has shortened that. Failed mail never goes before the delivered mail that keep.content retains.
// The period shrinks, so that the oldest mail goes first, once a majority of the replicas are close to
// keep.free_disk.
func (q *Queue) failedRetention(shard uint16, oldest time.Duration) (period time.Duration, evicting bool) {
	switch {
	case errors.Is(q.members.CheckAccepting(shard), cluster.ErrDiskFull):
		return 0, true
	case q.node.NearlyFull(shard):
		return max(q.retention().Content, min(q.expiryAges().Failed, oldest-oldest/evictionDivisor)), true
	}
	periods := q.expiryAges()
	return max(periods.Content, periods.Failed), false
}
