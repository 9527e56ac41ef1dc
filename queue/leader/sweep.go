package leader

import (
	"context"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxSwept limits the uploads that one sweep deletes.
	maxSwept = 500
	day      = 24 * time.Hour
	// sweepInterval is part of the documented time in which expired content is erased.
	sweepInterval = 5 * time.Second
)

// sweepLoop periodically deletes expired uploads, retained content and history until ctx ends. It deletes
// nothing while the clock is untrusted.
func (l *Leader) sweepLoop(ctx context.Context) {
	interval := min(l.opt.UploadTimeout/4, sweepInterval)
	for {
		// Read the time first, so that Trusted detects any jump that affected it.
		if now := l.Now(); l.opt.Clock.IsTrusted() && l.hasLease() {
			for _, ev := range l.ExpiryEvents(now) {
				l.writer.Add(event.Group{Events: []event.Event{ev}}, func(batch.Verdict) {})
			}
			l.discardExpiredContent(ctx, now)
		}
		if !timeutil.Sleep(ctx, interval) {
			return
		}
	}
}

// discardExpiredContent deletes the retained content that has expired at now. It commits one batch at a time,
// so that mail can flow in between.
func (l *Leader) discardExpiredContent(ctx context.Context, now time.Time) {
	for {
		var cutoff time.Time
		l.view(func(r state.Reader) {
			if timeline := state.TimelineOf(r); state.HasRetained(r, timeline.ToStamp(now)) {
				if end := timeline.ToStamp(now.Add(-l.opt.ContentRetention(l.shard))); state.HasRetained(r, end) {
					cutoff = end.UTC().Truncate(time.Millisecond)
				}
			}
		})
		if cutoff.IsZero() {
			return
		}
		done := make(chan batch.Verdict, 1)
		l.writer.Add(event.Group{Events: []event.Event{&event.Discarded{Before: cutoff}}}, func(v batch.Verdict) { done <- v })
		select {
		case v := <-done:
			if v.Err != nil || v.Result != state.Applied {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// ExpiryEvents returns the events that delete the uploads and days of history that have expired at now.
func (l *Leader) ExpiryEvents(now time.Time) []event.Event {
	var events []event.Event
	l.view(func(r state.Reader) {
		var ids []mail.MessageID
		state.EachUpload(r, func(u state.Upload) bool {
			if now.Sub(u.RenewedAt) > l.opt.UploadTimeout {
				ids = append(ids, u.ID)
			}
			return len(ids) < maxSwept
		})
		// Use one event per upload. In a shared event, one upload that has finished meanwhile would cause all
		// to be rejected.
		for _, id := range ids {
			events = append(events, &event.Swept{IDs: []mail.MessageID{id}})
		}
		timeline := state.TimelineOf(r)
		for _, d := range state.HistoryDays(r) {
			end := time.Unix(0, 0).Add(time.Duration(d+1) * day)
			// The state refuses to prune a day that ended less than an hour ago by its timestamps.
			if now.Sub(timeline.ToWall(end)) > l.opt.HistoryRetention() && timeline.ToStamp(now).Sub(end) > time.Hour {
				events = append(events, &event.Pruned{Day: d})
			}
		}
	})
	return events
}
