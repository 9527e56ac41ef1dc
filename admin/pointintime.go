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
	"quorumta/queue/summary"
)

// This file reconstructs past states of the queue from the history.

// checkInHistory returns an error if at is in the future or before the start of the history.
func (s *messageReader) checkInHistory(at time.Time) error {
	if at.After(s.queue.Now().Add(maxClockSkew)) {
		return invalidArgumentf("%s is in the future; specify a time in the past", at.UTC().Format(time.RFC3339))
	}
	if historyStart := s.queue.HistoryStart(); at.Before(historyStart) {
		return failedPreconditionf("that time is before the start of the history (%s); keep.history sets how long the history is retained",
			historyStart.UTC().Format(time.RFC3339))
	}
	return nil
}

// listAt returns one page of the messages that were queued at the requested time.
func (s *messageReader) listAt(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	at := q.At.Time
	if err := s.checkInHistory(at); err != nil {
		return nil, err
	}
	if q.Restored {
		return nil, invalidArgumentf("the state \"restored\" cannot be selected for a past time, because the history does not record it; omit either the state or the time")
	}
	if _, err := mail.ParseMessageID(q.Cursor); q.Cursor != "" && err != nil {
		return nil, invalidArgumentf("invalid cursor %q; use the cursor returned with the previous page", q.Cursor)
	}
	selected, err := scopedSelection(ctx, q.Selection)
	if err != nil {
		return nil, err
	}
	list, page, err := s.queue.ListAt(ctx, at, selected, q.Cursor, q.Limit)
	if err != nil {
		return nil, err
	}
	out := &api.ListResponse{Messages: []api.Message{}, Cursor: page.Cursor, Stale: page.Stale}
	for _, previous := range list {
		view := s.messageView(ctx, previous.Records, previous.Message)
		out.Messages = append(out.Messages, messageAt(query.PastState{Message: view.Message, Records: view.History}, at))
	}
	return out, nil
}

// showAt returns a message's state at a past time and its history up to then.
func (s *messageReader) showAt(ctx context.Context, id mail.MessageID, records []state.Record, at time.Time) (*api.ShowResponse, error) {
	if len(records) == 0 {
		return nil, failedPreconditionf("no history found for %s: the ID does not belong to this cluster, or the message is older than keep.history", id)
	}
	if at.After(s.queue.Now().Add(maxClockSkew)) {
		return nil, s.checkInHistory(at)
	}
	if records[0].At.After(at) {
		return nil, failedPreconditionf("message %s did not exist at that time; it was accepted at %s", id, records[0].At.Format(time.RFC3339))
	}
	out := &api.ShowResponse{History: []api.Event{}}
	m, _ := state.MessageAt(records, at)
	view := s.messageView(ctx, records, m)
	records = view.History
	m = view.Message
	out.Recipients = RecipientStates(recordsUntil(records, at), m, at)
	if m != nil {
		out.Message = new(messageAt(query.PastState{Message: m, Records: records}, at))
	}
	to := summary.Names(records)
	for _, r := range records {
		if !r.At.After(at) {
			out.History = append(out.History, visibleEvents(ctx, r, to)...)
		}
	}
	return out, nil
}

// recordsUntil returns the part of a history that existed at a time.
func recordsUntil(records []state.Record, at time.Time) []state.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r state.Record) bool { return r.At.After(at) })
}

// messageAt converts a past state of a message to its API form, with the reason why each recipient was
// waiting.
func messageAt(previous query.PastState, at time.Time) api.Message {
	out := ToAPIMessage(previous.Message, at)
	past := summary.New(recordsUntil(previous.Records, at))
	for i := range previous.Recipients {
		r := &previous.Recipients[i]
		// The kinds are "answer" (being delivered), "date" (scheduled by the sender), "time" (waiting for a retry) and
		// "sweep" (due, but not yet attempted).
		w := &api.WaitReason{}
		switch {
		case r.Phase == state.InFlight:
			w.Kind = "answer"
		case r.Phase != state.Pending || previous.Held:
			continue
		case r.Due.After(at) && r.Tries == 0 && r.Due.Equal(previous.Accepted.Due):
			w.Kind = "date"
			w.Until = optionalTime(r.Due)
		case r.Due.After(at):
			w.Kind = "time"
			w.Until = optionalTime(r.Due)
			w.Reason = past.Recipients[i].PostponementReason()
		default:
			w.Kind = "sweep"
			w.Reason = describeNextAttempt(previous.Records, uint32(i), at)
		}
		out.Recipients[i].WaitReason = w
	}
	return out
}

// describeNextAttempt describes the first attempt for recipient n after the given time. The history does not
// record why a due recipient had to wait for it.
func describeNextAttempt(records []state.Record, n uint32, at time.Time) string {
	for _, r := range records {
		if !r.At.After(at) {
			continue
		}
		switch e := r.Event.(type) {
		case *event.Claimed:
			if slices.Contains(e.Recipients, n) {
				return "delivery was attempted " + r.At.Sub(at).Round(time.Second/10).String() + " later"
			}
		case *event.Deferred:
			if slices.Contains(e.Recipients, n) {
				return "it was deferred " + r.At.Sub(at).Round(time.Second/10).String() + " later: " + e.Attempt.Reply.Describe()
			}
		}
	}
	return "no attempt has been made since; the destination may be suspended or at a limit"
}
