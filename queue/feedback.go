package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/mail/feedback"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// feedbackTimeout limits RecordFeedback, because the client that submitted the report is waiting.
const feedbackTimeout = 10 * time.Second

// RecordFeedback adds a bounce or complaint to the history of the message that it refers to: the first of
// r.IDs that has one of its recipients (PROTOCOL 54). ip is the client that submitted it. RecordFeedback
// returns that message ("" if there is none) and the number of new events. It fails if a shard does not respond.
// It is idempotent and safe for concurrent use.
func (q *Queue) RecordFeedback(ctx context.Context, r *feedback.Report, ip string) (id mail.MessageID, added int, err error) {
	ctx, cancel := context.WithTimeout(ctx, feedbackTimeout)
	defer cancel()
	for _, id := range r.IDs {
		matches, added, err := q.recordFeedback(ctx, id, r, event.FeedbackSource{Reporter: r.Reporter, IP: ip})
		if err != nil {
			return "", 0, fmt.Errorf("cannot record a bounce or complaint for %s: %w", id, err)
		}
		if matches {
			return id, added, nil
		}
	}
	return "", 0, nil
}

// recordFeedback is RecordFeedback for one ID. It rereads the history if another report was recorded
// concurrently. It also retries until a leader responds, because a lagging replica cannot rule out a match.
func (q *Queue) recordFeedback(ctx context.Context, id mail.MessageID, r *feedback.Report, source event.FeedbackSource) (matches bool, added int, err error) {
	if q.checkShardExists(id) != nil {
		return false, 0, nil
	}
	backoff := batch.RetryBackoff()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		history, isStale, err := q.queries.History(ctx, id)
		if err != nil {
			return false, 0, err
		}
		known := state.NewFeedbackFilter(history)
		events := feedbackEvents(r, source, indexRecipients(history, known.Reached))
		g := event.Group{ID: id}
		for _, e := range events {
			if known.Accept(e) {
				g.Events = append(g.Events, e)
			}
		}
		if len(g.Events) == 0 && (len(events) > 0 || !isStale) {
			return len(events) > 0, 0, nil
		}
		if len(g.Events) > 0 {
			switch v := q.shards.Propose(ctx, id.Shard(), g); {
			case v.IsDefinite() && v.Result == state.Applied:
				return true, len(g.Events), nil
			case v.IsDefinite() && v.Result == state.Malformed:
				return false, 0, errors.New("internal error: the queue rejected the bounce or complaint as malformed")
			}
		}
		if !timeutil.Sleep(ctx, wait) {
			return false, 0, fmt.Errorf("%w: shard %d has no reachable leader", intake.ErrUnavailable, id.Shard())
		}
	}
}

// recipientIndex maps Address.Key to the recipients who received a message or may have received it.
type recipientIndex struct {
	byAddress map[string]uint32
	// byOriginal indexes recipients by their original address (ORCPT).
	byOriginal map[string][]uint32
}

// indexRecipients builds the address index of the reached recipients from a message's history.
func indexRecipients(history []state.Record, reached []uint32) recipientIndex {
	var all []summary.Recipient
	if m := summary.New(history); m != nil {
		all = m.Recipients
	}
	x := recipientIndex{byAddress: map[string]uint32{}, byOriginal: map[string][]uint32{}}
	for _, n := range reached {
		if int(n) >= len(all) {
			continue
		}
		key := all[n].Address.Key()
		if _, exists := x.byAddress[key]; !exists || all[n].Item == "" { // a pipe or file target has the address of its alias
			x.byAddress[key] = n
		}
		if a, ok := all[n].OriginalAddress(); ok {
			x.byOriginal[a.Key()] = append(x.byOriginal[a.Key()], n)
		}
	}
	return x
}

// find returns the index of the recipient that a report names. forwarded is true if the report is about
// another address, to which a later host forwarded that recipient's mail.
func (idx recipientIndex) find(r feedback.Recipient) (n uint32, forwarded, ok bool) {
	n, ok = idx.byAddress[r.Address.Key()]
	if ok || r.Original.IsNull() {
		return n, false, ok
	}
	n, ok = idx.byAddress[r.Original.Key()]
	if ok {
		return n, true, true
	}
	if list := idx.byOriginal[r.Original.Key()]; len(list) == 1 {
		return list[0], true, true
	}
	return 0, false, false
}

// hidesRecipient reports whether a complaint names no recipient, or only redacted ones.
func (idx recipientIndex) hidesRecipient(r *feedback.Report) bool {
	return !slices.ContainsFunc(r.Recipients, func(to feedback.Recipient) bool {
		_, _, known := idx.find(to)
		return known || !to.MayBeRedacted()
	})
}

// onlyCandidate returns the recipient who must have made a complaint that hides its author, or nil if several
// could have. A redacted address still has its domain.
func (idx recipientIndex) onlyCandidate(r *feedback.Report) []uint32 {
	var candidates []uint32
	for key, n := range idx.byAddress {
		if len(idx.byAddress) == 1 || (len(r.Recipients) == 1 && strings.HasSuffix(key, "@"+r.Recipients[0].Address.Domain)) {
			candidates = append(candidates, n)
		}
	}
	if len(candidates) != 1 {
		return nil
	}
	return candidates
}

// feedbackEvents converts a bounce or complaint report to events about the message's recipients.
func feedbackEvents(r *feedback.Report, source event.FeedbackSource, x recipientIndex) (events []event.Event) {
	if r.Complaint != "" && len(x.byAddress) > 0 && x.hidesRecipient(r) {
		return []event.Event{&event.ComplaintReceived{Recipients: x.onlyCandidate(r), Type: r.Complaint, Source: source}}
	}
	for _, to := range r.Recipients {
		n, forwarded, ok := x.find(to)
		if !ok {
			continue
		}
		switch {
		case r.Complaint != "":
			events = append(events, &event.ComplaintReceived{Recipients: []uint32{n}, Type: r.Complaint, Source: source})
		case forwarded:
			events = append(events, &event.BounceReceived{Recipient: n, Reply: to.Reply, FinalAddress: to.Address.String(), Source: source})
		default:
			events = append(events, &event.BounceReceived{Recipient: n, Reply: to.Reply, Source: source})
		}
	}
	return events
}
