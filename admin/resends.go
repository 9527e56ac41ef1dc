package admin

import (
	"context"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// maxFollowedResends is the number of resent messages whose histories are read for one original. The outcomes of
// further ones are unknown.
const maxFollowedResends = 50

// resendsOf returns the messages that resulted from resending the one with the given visible history, and from
// resending those, oldest first.
func (s *messageReader) resendsOf(ctx context.Context, history []state.Record) (list []api.Resend) {
	for histories := [][]state.Record{history}; len(histories) > 0; histories = histories[1:] {
		for _, record := range histories[0] {
			e, ok := record.Event.(*event.Resent)
			if !ok {
				continue
			}
			resend := api.Resend{ID: e.CopyID, At: api.Time{Time: record.At}, By: e.By, Reason: e.Reason}
			var view search.View
			if len(list) < maxFollowedResends {
				m, records, _ := s.queue.Show(ctx, e.CopyID) // an error makes the outcome unknown
				view = s.messageView(ctx, records, m)
			}
			if len(view.History) > 0 {
				resend.Recipients = resentRecipients(&view)
				histories = append(histories, view.History)
			} else {
				resend.Recipients = unknownRecipients(histories[0], e.Recipients)
			}
			list = append(list, resend)
		}
	}
	slices.SortStableFunc(list, func(a, b api.Resend) int { return a.At.Compare(b.At.Time) })
	return list
}

// resentRecipients returns the outcome of each recipient of a resent message. An alias gets the worst outcome among its
// members.
func resentRecipients(v *search.View) []api.ResentRecipient {
	recipients := summary.At(v.History, v.Message, time.Now()).Recipients
	list := make([]api.ResentRecipient, len(recipients))
	for n, r := range slices.Backward(recipients) { // members follow their alias
		recipient := &list[n]
		recipient.Address = r.Name()
		recipient.Indirect = r.Copy || r.Source == summary.FromAlias || r.Source == summary.FromSandbox
		if recipient.Outcome == "" || r.IsFinal() {
			recipient.Outcome = resentOutcome(&r)
		}
		// Parent is the parent's index plus 1, or 0.
		if r.Parent == 0 || r.Copy {
			continue
		}
		parent := &list[r.Parent-1]
		switch {
		case r.Source == summary.FromEdit: // the replaced address has not got the message
			parent.Outcome = api.ResentFailed
		case parent.Outcome == "" || parent.Outcome.Better(recipient.Outcome) == parent.Outcome:
			parent.Outcome = recipient.Outcome
		}
	}
	return list
}

// resentOutcome classifies the state of a recipient that has no replacement.
func resentOutcome(r *summary.Recipient) api.ResentOutcome {
	switch {
	case r.State == summary.Delivered:
		return api.ResentDelivered
	case r.MayBeDelivered(), r.State == summary.Expanded:
		return api.ResentUnknown
	case r.State.IsQueued():
		return api.ResentQueued
	}
	return api.ResentFailed
}

// unknownRecipients returns the recipients of an original to which it was resent, each with an unknown outcome.
func unknownRecipients(original []state.Record, recipients []uint32) []api.ResentRecipient {
	to := summary.Names(original)
	list := []api.ResentRecipient{}
	for _, n := range recipients {
		list = append(list, api.ResentRecipient{Address: recipientAddress(to, n), Outcome: api.ResentUnknown})
	}
	return list
}

// addResends adds the resends of a message to out, and their outcomes to its recipients.
func (s *messageReader) addResends(ctx context.Context, out *api.ShowResponse, history []state.Record) {
	out.Resends = s.resendsOf(ctx, history)
	best := map[string]api.ResentOutcome{}
	for _, resend := range out.Resends {
		for _, to := range resend.Recipients {
			best[to.Address] = best[to.Address].Better(to.Outcome)
		}
	}
	for i := range out.Recipients {
		out.Recipients[i].Resent = best[out.Recipients[i].Address]
	}
}
