package queue

import (
	"context"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// Bounces follows up to maxBounces bounces of a message, and searches for those of up to maxBounceSearches
// failures that name none. Each search examines up to maxBounceCandidates DSNs.
const maxBounces, maxBounceSearches, maxBounceCandidates = 100, 5, 5

// BounceStatus is the state of a bounce.
type BounceStatus struct {
	ID mail.MessageID
	To mail.Address
	// State is "queued", "delivered", "dropped", "failed", "removed" or "unknown".
	State string
	// Reply is the last reply for the addressee.
	Reply mail.Reply
}

// Bounces returns the bounces that report the failures in a message's history. complete is false if there may be
// others.
func (q *Queue) Bounces(ctx context.Context, history []state.Record) (list []BounceStatus, complete bool) {
	var ids []mail.MessageID
	var unlinked []time.Time // the times of the failures that do not name their DSNs
	for _, r := range history {
		link, isFailure := event.BounceLinkOf(r.Event)
		ids = append(ids, link.Bounces.IDs()...)
		if isFailure && link.Bounces == "" {
			unlinked = append(unlinked, r.At)
		}
	}
	unlinked = slices.CompactFunc(unlinked, time.Time.Equal)
	complete = len(unlinked) <= maxBounceSearches
	for _, at := range unlinked[:min(len(unlinked), maxBounceSearches)] {
		id, conclusive := q.searchBounce(ctx, history[0].Event.(*event.Accepted), at)
		complete = complete && conclusive
		if id != "" {
			ids = append(ids, id)
		}
	}
	ids = slices.Compact(ids)
	histories := map[mail.MessageID][]state.Record{}
	for _, id := range ids[:min(len(ids), maxBounces)] {
		b := followMergedBounce(id, func(id mail.MessageID) []state.Record {
			if histories[id] == nil {
				histories[id], _, _ = q.queries.History(ctx, id) // an error makes the state unknown
			}
			return histories[id]
		})
		if !slices.ContainsFunc(list, func(other BounceStatus) bool { return other.ID == b.ID }) {
			status := BounceStatus{ID: b.ID, To: b.To, State: string(b.State), Reply: b.Reply}
			if b.Withheld {
				status.State = string(summary.Dropped)
			}
			list = append(list, status)
		}
	}
	return list, complete && len(ids) <= maxBounces
}

// DelayWarningFailed reports whether the first delay warning about a message is known to have failed. This node must
// host the message's shard.
func (q *Queue) DelayWarningFailed(ctx context.Context, id mail.MessageID) bool {
	history := q.LocalHistory(id)
	i := slices.IndexFunc(history, func(r state.Record) bool { return r.Event.Kind() == event.KindWarned })
	if i < 0 {
		return false
	}
	warning, _ := q.searchBounce(ctx, history[0].Event.(*event.Accepted), history[i].At)
	if warning == "" {
		return false
	}
	result := followMergedBounce(warning, func(id mail.MessageID) []state.Record {
		records, _, _ := q.queries.History(ctx, id) // an error makes the state unknown
		return records
	})
	return result.State == bounceFailed
}

// searchBounce returns the ID of the DSN that was committed together with the event recorded for message a at the given
// time, or "". It has to search because delay warnings, and failures before format version 12, do not store the ID of
// their DSN. conclusive is false if a DSN may have been missed, because the search failed or was incomplete.
func (q *Queue) searchBounce(ctx context.Context, a *event.Accepted, eventTime time.Time) (id mail.MessageID, conclusive bool) {
	if a.Envelope.From.IsNull() { // the null sender gets no DSNs
		return "", true
	}
	// The DSN is addressed to the sender, and was accepted in the same millisecond as the event.
	found, err := q.queries.Search(ctx, syntax.Query{Terms: []syntax.Term{
		{Kind: syntax.To, Text: mail.Fold(a.Envelope.From.String())},
		{Kind: syntax.Accepted, From: eventTime, Until: eventTime.Add(time.Millisecond)},
	}}, "", maxBounceCandidates)
	if err != nil {
		return "", false
	}
	for i := range found.Messages {
		records, _, err := q.queries.History(ctx, found.Messages[i].ID)
		if err != nil || len(records) == 0 {
			return "", false
		}
		// A journal report also names the message as its cause, but is not a DSN.
		if dsn, ok := records[0].Event.(*event.Accepted); ok && dsn.Cause == a.ID && !dsn.Journal {
			return dsn.ID, true
		}
	}
	return "", found.Cursor == "" && len(found.Missing) == 0 // no further page, and every shard responded
}
