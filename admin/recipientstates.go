package admin

import (
	"time"

	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// RecipientStates returns the state of each recipient of a message at now. queued is nil if it has completed.
func RecipientStates(history []state.Record, queued *state.Message, now time.Time) (list []api.RecipientState) {
	m := summary.At(history, queued, now)
	if m == nil {
		return nil
	}
	for n := range uint32(len(m.Recipients)) {
		r := &m.Recipients[n]
		reply, remark := r.Last.Quote()
		out := api.RecipientState{
			Address: r.Name(), State: r.State, AfterDelivery: r.AfterDelivery, Reason: m.Reason(n),
			Tries: r.Tries, Replied: optionalTime(r.Last.At), Host: r.Last.Host(), Reply: reply.Describe(), Remark: remark, Error: r.Last.Error.String(),
			MayBeDelivered: r.MayBeDelivered(), MayBeDuplicate: r.MayBeDuplicate(), Doubt: r.DoubtCause(), Merged: m.Merged, Copy: r.Copy, Caught: r.Caught,
		}
		if r.Last.Attempt != nil {
			out.Transport = r.Last.Attempt.Transport
		}
		if r.Parent > 0 {
			out.Replaces = list[r.Parent-1].Address
		}
		if r.Replaced {
			out.ReplacedBy = m.Recipients[r.Children[len(r.Children)-1]].Name()
		}
		list = append(list, out)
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
