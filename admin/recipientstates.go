package admin

import (
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/search"
	"quorumta/queue/state"
)

// RecipientStates returns the state of each recipient of a message at now. queued is nil if it has completed.
func RecipientStates(history []state.Record, queued *state.Message, now time.Time) (list []api.RecipientState) {
	to := HistoryRecipients(history)
	merged := slices.ContainsFunc(history, func(r state.Record) bool {
		removed, ok := r.Event.(*event.Removed)
		return ok && removed.MergedInto != ""
	})
	for n, r := range search.Recipients(history, queued, now) {
		recipientState := api.RecipientState{
			Address: recipientAddress(to, uint32(n)), State: r.State, AfterDelivery: r.AfterDelivery,
			Tries: r.Tries, Host: r.Last.Host, Reply: r.Last.Reply.Describe(), Error: r.Error.String(),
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
