package admin

import (
	"context"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// addNotification adds the state of a message's bounces to out, if the history has a failure. It also adds whether, and
// until when, the failed message is retained.
func (s *messageReader) addNotification(ctx context.Context, out *api.ShowResponse, history []state.Record) error {
	if !slices.ContainsFunc(history, func(r state.Record) bool { _, failure := event.BounceLinkOf(r.Event); return failure }) {
		return nil
	}
	bounces, complete := s.queue.Bounces(ctx, history)
	n := &api.Notification{Bounces: []api.Bounce{}, Incomplete: !complete}
	out.Notification = n
	for _, b := range bounces {
		out.Bounces = append(out.Bounces, b.ID)
		n.Bounces = append(n.Bounces, api.Bounce{ID: b.ID, To: b.To.String(), State: api.BounceState(b.State), Reply: b.Reply.Describe()})
	}
	undelivered, err := s.queue.Undelivered(ctx, history[0].ID)
	if err != nil {
		return err
	}
	if undelivered == nil {
		s.confirmRetention(ctx, out, history[0].ID)
		return nil
	}
	n.Retained = true
	n.DeadLetter = undelivered.IsDeadLetter()
	if until := s.queue.DeadLetterExpiry(undelivered); out.Message == nil && (out.RetainedUntil == nil || until.After(out.RetainedUntil.Time)) {
		out.RetainedUntil = optionalTime(until)
	}
	return nil
}

// confirmRetention clears out.RetainedUntil if a failed message has been dismissed or evicted, which its history does
// not record.
func (s *messageReader) confirmRetention(ctx context.Context, out *api.ShowResponse, id mail.MessageID) {
	if out.RetainedUntil == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the history is shown even without a leader
	defer cancel()
	_ = s.queue.EachRetained(ctx, query.RetainedQuery{ID: id}, func(page []query.Retained) error {
		if len(page) == 0 {
			out.RetainedUntil = nil
		}
		return nil
	})
}
