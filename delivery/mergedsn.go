package delivery

import (
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/outcome"
	"quorumta/delivery/worker"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// DSNs about one message that are generated close together are merged, so that a forged sender does not
// receive thirty DSNs for one message to thirty recipients. Each DSN is still committed with its outcome,
// because no recipient may fail without one, and then waits while other recipients are being tried. All the
// state needed for this is in the queue, whichever node committed it: DSNs of the same period share a due
// time, which is derived from the acceptance time of the original message.
const (
	// A waiting DSN is checked again after 1/mergeBackoff of its age, but at least after mergeDelay and at most after
	// worker.DSNMergePeriod. A mailing has thousands.
	mergeDelay   = 250 * time.Millisecond
	mergeBackoff = 4
	// maxMergedDSNs is the maximum number of other DSNs merged into one, and maxSiblingRows that of the rows that are
	// searched for them in each period, siblingPage at a time.
	maxMergedDSNs  = 250
	maxSiblingRows = 4 * maxMergedDSNs
	siblingPage    = 16
)

// mergeKey identifies the DSNs that can be merged.
type mergeKey struct {
	cause mail.MessageID
	to    mail.Address
}

// mergeKeyOf returns the key of a DSN.
func mergeKeyOf(m *state.Message) mergeKey {
	return mergeKey{m.Accepted.Cause, m.Accepted.Envelope.Recipients[0].Address}
}

// gatherDSNs parks a mergeable DSN until its siblings are ready, or merges them. It reports whether m should
// be sent now, unchanged.
func (d *Deliverer) gatherDSNs(ctx context.Context, key activequeue.Key, q *leader.Leader, m *state.Message) bool {
	if !isMergeableDSN(m) {
		return true
	}
	age := q.Now().Sub(m.At)
	delay := min(max(mergeDelay, age/mergeBackoff), worker.DSNMergePeriod)
	if age < worker.DSNMergePeriod && d.isBeingTried(q, m.Accepted.Cause) {
		d.activeQueue.Park(key, nil, d.o.Now().Add(min(delay, worker.DSNMergePeriod-age)))
		return false
	}
	others, first := d.youngerSiblings(q, key, m)
	if !first {
		d.activeQueue.Park(key, nil, d.o.Now().Add(delay))
		return false
	}
	// Until a merge has removed all of its DSNs, the oldest remaining one would merge them again.
	if _, busy := d.merging.LoadOrStore(mergeKeyOf(m), true); busy {
		d.activeQueue.Park(key, nil, d.o.Now().Add(mergeDelay))
		return false
	}
	defer d.merging.Delete(mergeKeyOf(m))
	isGone := func(r *state.Message) bool {
		_, queued := q.Phase(r.Accepted.ID, 0)
		return !queued
	}
	if isGone(m) { // a merge has ended since the DSNs were read
		return false
	}
	others = slices.DeleteFunc(others, isGone)
	if len(others) == 0 {
		return true
	}
	merged := d.mergeDSNs(ctx, q, append([]*state.Message{m}, others...))
	for next := range d.siblingDSNs(q, key, m) { // the oldest one that is left has its turn
		d.activeQueue.Park(activeQueueKey(q, next.Accepted.ID), nil, d.o.Now())
		break
	}
	return !merged
}

// triedMessage is a message that was being tried at some time.
type triedMessage struct {
	id mail.MessageID
	at time.Time
}

// isBeingTried reports whether the message has, or has just had, a recipient that is in flight or due. The DSNs of a
// mailing that are checked together share one reading of its status.
func (d *Deliverer) isBeingTried(q *leader.Leader, id mail.MessageID) bool {
	now := d.o.Now()
	if last := d.lastTried.Load(); last != nil && last.id == id && now.Sub(last.at).Abs() < mergeDelay/2 {
		return true
	}
	if !q.IsBeingTried(id) {
		return false
	}
	d.lastTried.Store(&triedMessage{id, now})
	return true
}

// isMergeableDSN reports whether m is a DSN that may wait for others: it has not been tried and is not itself
// the result of a merge. One about blind copies stays apart, because it is hidden like them.
func isMergeableDSN(m *state.Message) bool {
	return m.Accepted.Cause != "" && !m.Accepted.Due.IsZero() && m.Attempts == 0 && m.Recipients[0].Tries == 0 && !m.Recipients[0].Copy
}

// youngerSiblings returns the DSNs to merge into m. first is false if an older one exists, which performs the merge.
func (d *Deliverer) youngerSiblings(q *leader.Leader, key activequeue.Key, m *state.Message) (others []*state.Message, first bool) {
	for other := range d.siblingDSNs(q, key, m) {
		if other.Accepted.ID < key.ID {
			return nil, false
		}
		others = append(others, other)
		if len(others) == maxMergedDSNs {
			break
		}
	}
	return others, true
}

// siblingDSNs yields the other waiting DSNs about the same message and to the same address, by period and ID.
func (d *Deliverer) siblingDSNs(q *leader.Leader, key activequeue.Key, m *state.Message) iter.Seq[*state.Message] {
	return func(yield func(*state.Message) bool) {
		now := q.Now()
		for due := m.Accepted.Due.Add(-worker.DSNMergePeriod); !due.After(now); due = due.Add(worker.DSNMergePeriod) {
			for id := range dueExactlyAt(q, due) {
				if id == key.ID {
					continue
				}
				if jobs, _ := d.activeQueue.Locate(activeQueueKey(q, id)); len(jobs) > 0 {
					continue // already being delivered
				}
				other, ok := q.Message(id)
				if ok && !other.Held && isMergeableDSN(other) && mergeKeyOf(other) == mergeKeyOf(m) && !yield(other) {
					return
				}
			}
		}
	}
}

// dueExactlyAt yields up to maxSiblingRows messages that are due in the given millisecond.
func dueExactlyAt(q *leader.Leader, due time.Time) iter.Seq[mail.MessageID] {
	return func(yield func(mail.MessageID) bool) {
		after := state.DueRow{Due: due, ID: "0"}
		for range maxSiblingRows / siblingPage {
			rows := q.Due(after, due, siblingPage)
			for _, row := range rows {
				if row.Due.Equal(due) && !yield(row.ID) {
					return
				}
			}
			if len(rows) < siblingPage {
				return
			}
			after = rows[len(rows)-1]
		}
	}
}

// mergeDSNs replaces the DSNs with a single merged one. It returns false if they cannot be merged and must be
// sent separately.
func (d *Deliverer) mergeDSNs(ctx context.Context, q *leader.Leader, reports []*state.Message) bool {
	first := &reports[0].Accepted
	slices.SortFunc(reports[1:], func(a, b *state.Message) int { return cmp.Compare(a.Accepted.ID, b.Accepted.ID) })
	accepted, at, ok := q.Acceptance(first.Cause)
	if !ok {
		d.o.Log.DebugContext(ctx, "DSNs were not merged, because the history of their message has expired", "id", first.ID)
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
	mergedDSN, n, err := d.rules.Load().DSN.Merge(accepted, at, first.Envelope.Recipients[0].Address, texts)
	if err != nil || mergedDSN == nil || n < 2 {
		d.o.Log.WarnContext(ctx, "failed to merge the DSNs for a message; sending them separately", "id", first.Cause, "error", err)
		return false
	}
	removalOutcome := func(r *state.Message, mergedDSN *event.Accepted) queue.Outcome {
		cause := "merged into a single DSN for " + string(first.Cause)
		// For the first DSN, the queue replaces MergedInto with the ID of mergedDSN.
		removed := &event.Removed{By: outcome.Holder, Reason: cause, MergedInto: first.ID}
		return queue.Outcome{ID: r.Accepted.ID, Events: []event.Event{removed}, Report: mergedDSN}
	}
	replaced, err := d.o.Queue.CommitReplacement(d.recordCtx, removalOutcome(reports[0], mergedDSN))
	if err != nil || !replaced { // the first DSN has completed in the meantime; the others stay queued
		d.o.Log.DebugContext(ctx, "DSNs were not merged", "id", first.ID, "error", err)
		return true
	}
	var removals errgroup.Group // concurrent events share a log entry
	for _, r := range reports[1:n] {
		removals.Go(func() error { return d.o.Queue.CommitOutcome(d.recordCtx, removalOutcome(r, nil)) })
	}
	if err := removals.Wait(); err != nil {
		d.o.Log.WarnContext(ctx, "failed to remove a DSN after merging it; the sender may receive it twice", "id", first.Cause, "error", err)
	}
	return true
}

// readDSNContent reads the content of a DSN, which always fits in one event.
func readDSNContent(q *leader.Leader, a *event.Accepted) ([]byte, error) {
	r, err := q.OpenContent(a)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	return io.ReadAll(io.LimitReader(r, event.MaxPartBytes))
}
