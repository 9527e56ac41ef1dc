package delivery

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"quorumta/delivery/thaw"
	"quorumta/delivery/window"
	"quorumta/delivery/worker"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// DSNs about one message that are generated close together are merged, so that a forged sender does not
// receive thirty DSNs for one message to thirty recipients. Each DSN is still committed with its outcome,
// because no recipient may fail without one, and then waits while other recipients are being tried. All the
// state needed for this is in the queue, whichever node committed it: DSNs of the same period share a due
// time, which is derived from the acceptance time of the original message.
const (
	// mergeDelay is the interval between checks for recipients that are still being tried.
	mergeDelay = 250 * time.Millisecond
	// maxMergedDSNs is the maximum number of other DSNs merged into one.
	maxMergedDSNs = 250
)

// gatherDSNs parks a mergeable DSN until its siblings are ready, or merges them. It reports whether m should
// be sent now, unchanged.
func (d *Deliverer) gatherDSNs(ctx context.Context, key window.Key, q *queue.Leader, m *state.Message) bool {
	if !isMergeableDSN(m) {
		return true
	}
	first, others := d.siblingDSNs(q, key, m)
	busy := q.Now().Sub(m.At) < worker.ReportWait && isBeingTried(q, m.Accepted.Cause)
	switch {
	case !first || busy:
		d.window.Park(key, nil, d.o.Now().Add(mergeDelay))
		return false
	case len(others) == 0:
		return true
	}
	return !d.mergeDSNs(ctx, q, append([]*state.Message{m}, others...))
}

// isMergeableDSN reports whether m is a DSN that may wait for others: it has not been tried and is not itself
// the result of a merge. One about blind copies stays apart, because it is hidden like them.
func isMergeableDSN(m *state.Message) bool {
	return m.Accepted.Cause != "" && !m.Accepted.Due.IsZero() && m.Attempts == 0 && m.Recipients[0].Tries == 0 && !m.Recipients[0].Copy
}

// isBeingTried reports whether the message has a recipient that is in flight or due.
func isBeingTried(q *queue.Leader, id mail.MessageID) bool {
	m, ok := q.Message(id)
	return ok && !m.Held && slices.ContainsFunc(m.Recipients, func(r state.Recipient) bool {
		return r.Phase == state.InFlight || (r.Phase == state.Pending && !r.Due.After(q.Now()))
	})
}

// siblingDSNs returns the other waiting DSNs about the same message and to the same address. first reports
// whether m is the oldest, which is the one that performs the merge.
func (d *Deliverer) siblingDSNs(q *queue.Leader, key window.Key, m *state.Message) (first bool, others []*state.Message) {
	now := q.Now()
	for due := m.Accepted.Due.Add(-worker.ReportWait); !due.After(now) && len(others) < maxMergedDSNs; due = due.Add(worker.ReportWait) {
		// Read the rows that are due in exactly this millisecond.
		for _, row := range q.Due(state.DueRow{Due: due, ID: "0"}, due, 4*maxMergedDSNs) {
			if row.ID == key.ID || !row.Due.Equal(due) {
				continue
			}
			other, ok := q.Message(row.ID)
			if !ok || other.Held || !isMergeableDSN(other) || other.Accepted.Cause != m.Accepted.Cause ||
				other.Accepted.Envelope.Recipients[0].Address != m.Accepted.Envelope.Recipients[0].Address {
				continue
			}
			if jobs, _ := d.window.Locate(window.Key{Office: key.Office, ID: row.ID}); len(jobs) > 0 {
				continue // already being delivered
			}
			if row.ID < key.ID {
				return false, nil
			}
			if len(others) < maxMergedDSNs {
				others = append(others, other)
			}
		}
	}
	return true, others
}

// mergeDSNs replaces the DSNs with a single merged one. It returns false if they cannot be merged and must be
// sent separately.
func (d *Deliverer) mergeDSNs(ctx context.Context, q *queue.Leader, reports []*state.Message) bool {
	first := &reports[0].Accepted
	slices.SortFunc(reports[1:], func(a, b *state.Message) int { return cmp.Compare(a.Accepted.ID, b.Accepted.ID) })
	original, history, err := d.o.Queue.Show(ctx, first.Cause)
	if err != nil || (original == nil && len(history) == 0) {
		d.o.Log.DebugContext(ctx, "DSNs were not merged", "id", first.ID, "error", err)
		return false
	}
	accepted := (*event.Accepted)(nil)
	at := time.Time{}
	if original != nil {
		accepted = &original.Accepted
		at = original.At
	} else if acceptance, ok := history[0].Event.(*event.Accepted); ok {
		accepted = acceptance
		at = history[0].At
	} else {
		return false
	}
	texts := make([][]byte, 0, len(reports))
	for _, r := range reports {
		text, err := readDSNContent(q, &r.Accepted)
		if err != nil { // the DSN has completed, or leadership has ended
			d.o.Log.DebugContext(ctx, "DSN was left out of the merged DSN", "id", r.Accepted.ID, "error", err)
			break
		}
		texts = append(texts, text)
	}
	if len(texts) < 2 {
		return false
	}
	joint, n, err := d.rules.Load().DSN.Join(accepted, at, first.Envelope.Recipients[0].Address, texts)
	if err != nil || joint == nil || n < 2 {
		d.o.Log.WarnContext(ctx, "failed to merge the DSNs for a message; sending them separately", "id", first.Cause, "error", err)
		return false
	}
	end := func(r *state.Message, joint *event.Accepted) queue.Outcome {
		cause := "merged into a single DSN for " + string(first.Cause)
		// For the first DSN, the queue replaces MergedInto with the ID of joint.
		removed := &event.Removed{By: thaw.Holder, Why: cause, MergedInto: first.ID}
		return queue.Outcome{ID: r.Accepted.ID, Events: []event.Event{removed}, Report: joint}
	}
	replaced, err := d.o.Queue.Replace(d.records, end(reports[0], joint))
	if err != nil || !replaced { // the first DSN has completed in the meantime; the others stay queued
		d.o.Log.DebugContext(ctx, "DSNs were not merged", "id", first.ID, "error", err)
		return true
	}
	for _, r := range reports[1:n] {
		if err := d.o.Queue.Resolve(d.records, end(r, nil)); err != nil {
			d.o.Log.WarnContext(ctx, "failed to remove a DSN after merging it; the sender may receive it twice", "id", r.Accepted.ID, "error", err)
			return true
		}
	}
	return true
}

// readDSNContent reads the content of a DSN, which always fits in one event.
func readDSNContent(q *queue.Leader, a *event.Accepted) ([]byte, error) {
	r, err := q.Open(a)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	return io.ReadAll(io.LimitReader(r, event.MaxPart))
}
