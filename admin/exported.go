package admin

import (
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/search"
	"quorumta/queue/state"
)

// HistoryRecipients returns a message's recipients by index, given its whole history.
func HistoryRecipients(history []state.Record) []string { return historyRecipients(history) }

// RecipientStates returns the state of each recipient of a message at now. queued is nil if it has completed.
func RecipientStates(history []state.Record, queued *state.Message, now time.Time) (list []api.RecipientState) {
	to := historyRecipients(history)
	merged := slices.ContainsFunc(history, func(r state.Record) bool {
		removed, ok := r.Event.(*event.Removed)
		return ok && removed.MergedInto != ""
	})
	for n, r := range search.Recipients(history, queued, now) {
		recipientState := api.RecipientState{
			Address: recipientAddress(to, uint32(n)), State: r.State, AfterDelivery: r.AfterDelivery,
			Tries: r.Tries, Host: r.Last.Host, Reply: formatReply(r.Last.Reply), Error: r.Error.String(),
			MayBeDelivered: r.MayBeDelivered, Merged: merged, Copy: r.Copy,
		}
		if r.Parent > 0 {
			recipientState.Replaces = recipientAddress(to, r.Parent-1)
		}
		if r.Parent > 0 && r.Edited {
			list[r.Parent-1].ReplacedBy = recipientState.Address
		}
		list = append(list, recipientState)
	}
	return list
}

// ToAPIEvents converts a record to one API event, or to one per recipient that it concerns. to is the result of
// Recipients.
func ToAPIEvents(r state.Record, to []string) []api.Event { return toAPIEvents(r, to) }

// ToAPIMessage converts a queued message to its API form, with its state as of now.
func ToAPIMessage(m *state.Message, now time.Time) api.Message { return toAPIMessage(m, now) }

// MessageTags returns the tags that an application attached to its message, or nil if there are none.
func MessageTags(a *event.Accepted) map[string]string {
	if len(a.Application.Tags) == 0 {
		return nil
	}
	tags := map[string]string{}
	for _, v := range a.Application.Tags {
		tags[v.Name] = v.Text
	}
	return tags
}
