package leader

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// ErrTooNew means that an event needs a format version that the cluster does not allow yet. Nothing was
// proposed.
var ErrTooNew = fmt.Errorf("%w: the cluster's format version does not support this operation yet; upgrade every node, then finish the upgrade with 'quorumta cluster upgrade finish'", batch.ErrNotProposed)

// CheckFormatVersion returns ErrTooNew if an event in the group needs a format version above formatVersion.
func CheckFormatVersion(formatVersion int, g event.Group) error {
	for _, ev := range g.Events {
		if event.RequiredVersion(ev) > formatVersion {
			return ErrTooNew
		}
	}
	return nil
}

// Propose appends the event groups to the Raft log and returns one verdict per group. The groups may be split
// across entries. It is safe for concurrent use.
func (l *Leader) Propose(ctx context.Context, groups []event.Group) []batch.Verdict {
	all := make([]batch.Verdict, len(groups))
	waiting := make([]<-chan batch.Verdict, len(groups))
	for i, g := range groups {
		waiting[i] = l.enqueue(ctx, g)
	}
	for i, verdictCh := range waiting {
		all[i] = awaitVerdict(ctx, verdictCh)
	}
	return all
}

// ProposeOne is Propose for one group.
func (l *Leader) ProposeOne(ctx context.Context, g event.Group) batch.Verdict {
	return awaitVerdict(ctx, l.enqueue(ctx, g))
}

// enqueue passes a group to the log writer and returns the channel that will receive its verdict.
func (l *Leader) enqueue(ctx context.Context, g event.Group) <-chan batch.Verdict {
	verdictCh := make(chan batch.Verdict, 1)
	formatVersion := l.opt.FormatVersion()
	if err := CheckFormatVersion(formatVersion, g); err != nil {
		verdictCh <- batch.Verdict{Err: err}
		return verdictCh
	}
	if l.opt.AwaitExclusive != nil && slices.ContainsFunc(g.Events, stopsDelivery) {
		if err := l.opt.AwaitExclusive(ctx, l.shard, l.term); err != nil {
			verdictCh <- batch.Verdict{Err: fmt.Errorf("%w: %w", batch.ErrNoLeader, err)}
			return verdictCh
		}
	}
	if l.isRetryOfScheduled(g) {
		verdictCh <- batch.Verdict{Result: state.Stale}
		return verdictCh
	}
	g, err := l.encrypt(g)
	if err != nil {
		verdictCh <- batch.Verdict{Err: err}
		return verdictCh
	}
	w := batch.PendingGroup{
		Group: event.Downgrade(formatVersion, l.adaptToImport(g)), OnVerdict: func(v batch.Verdict) { verdictCh <- v }, Span: trace.SpanContextFromContext(ctx),
	}
	if l.opt.Admits != nil && !l.opt.Admits(w.Group) {
		verdictCh <- batch.Verdict{Result: state.Malformed}
		return verdictCh
	}
	if l.opt.Zones != nil {
		if first := l.findOriginal(w.Group); first != "" {
			l.enqueueResubmission(w, first)
			return verdictCh
		}
	}
	if err := l.writer.Enqueue(w); err != nil {
		verdictCh <- batch.Verdict{Err: err}
	}
	return verdictCh
}

// stopsDelivery reports whether an event promises that mail is not sent. An earlier leader whose lease is
// still valid would not see it (PROTOCOL 25).
func stopsDelivery(ev event.Event) bool {
	switch ev.Kind() {
	case event.KindHeld, event.KindRemoved, event.KindBounced, event.KindEdited, event.KindSuspended:
		return true
	}
	return false
}

// awaitVerdict returns the verdict from verdictCh, or one with an error if ctx ends first.
func awaitVerdict(ctx context.Context, verdictCh <-chan batch.Verdict) batch.Verdict {
	select {
	case v := <-verdictCh:
		return v
	case <-ctx.Done():
		return batch.Verdict{Err: fmt.Errorf("stopped waiting for the shard to commit the change: %w", ctx.Err())}
	}
}

// commit timestamps the groups, commits them as one entry in this leader's term, and delivers their verdicts.
// The log writer calls it.
func (l *Leader) commit(groups []batch.PendingGroup) {
	if l.opt.Zones != nil {
		groups = l.registerZoneWaits(groups)
		if len(groups) == 0 {
			return
		}
	}
	entry := event.Entry{Term: l.term, Groups: make([]event.Group, len(groups))}
	stamp, timeline := l.nextTimestamp()
	at := timeline.ToWall(stamp)
	entry.Wall = at
	entry.Measured = true
	for i, w := range groups {
		entry.Groups[i] = timeline.StampGroup(w.Group, stamp, l.releaseTime(w.Group, at, timeline))
		l.retries.recordProposal(w.Group, l.opt.Clock.Now())
	}
	ctx, cancel := context.WithTimeout(tracing.WithBatch(l.ctx, sampledSpans(groups)), l.opt.SubmitTimeout)
	results, err := l.opt.Shards.Commit(ctx, l.shard, l.term, event.Encode(entry))
	cancel()
	if err == nil && len(results) != len(groups) {
		err = fmt.Errorf("internal error: the shard returned %d results for a batch of %d queue updates", len(results), len(groups))
	}
	shouldWake := err != nil
	var zoneWaiters []zoneWaiter
	for i, w := range groups {
		v := batch.Verdict{Err: err}
		if err == nil {
			v.Result = l.resultFor(w.Group, results[i])
			l.logApplied(entry.Groups[i], v.Result)
		}
		if l.opt.Zones != nil && isNewMessage(w.Group) {
			if err == nil && (v.Result.OK() || v.Result == state.Resubmitted) {
				zoneWaiters = append(zoneWaiters, zoneWaiter{w, v, at})
				continue
			}
			l.zoneWaits.remove(w.Group.ID)
		}
		if err == nil {
			shouldWake = l.announceArrivals(w.Group, at) || shouldWake
		}
		w.OnVerdict(v)
	}
	l.awaitZones(zoneWaiters)
	if shouldWake {
		l.Wake()
	}
}

// resultFor returns the result to report to the submitter. A repeated proposal of a withdrawn message is
// applied as Duplicate, but must be reported as Abandoned.
func (l *Leader) resultFor(g event.Group, r state.Result) state.Result {
	if r == state.Duplicate && isNewMessage(g) && l.wasWithdrawn(g.ID) {
		return state.Abandoned
	}
	return r
}

// sampledSpans returns the distinct sampled spans of the groups. Those of new messages come first, because
// clients wait for them. Parts of large messages are not traced, since there can be hundreds.
func sampledSpans(groups []batch.PendingGroup) []trace.SpanContext {
	var messages, others []trace.SpanContext
	for _, w := range groups {
		if !w.Span.IsSampled() || len(w.Group.Events) == 0 {
			continue
		}
		switch w.Group.Events[0].Kind() {
		case event.KindBodyPart: // not traced
		case event.KindAccepted:
			messages = append(messages, w.Span)
		default:
			others = append(others, w.Span)
		}
	}
	return slices.CompactFunc(append(messages, others...), trace.SpanContext.Equal)
}

// announceArrivals adds the group's new messages, accepted at the given time, to TakeArrivals. It reports whether
// the group may have added other rows to the due index.
func (l *Leader) announceArrivals(g event.Group, at time.Time) (others bool) {
	for _, ev := range g.Events {
		switch ev := ev.(type) {
		case *event.BodyPart, *event.Renewed, *event.Claimed, *event.Delivered,
			*event.Held, *event.Removed, *event.Pruned, *event.Swept, *event.Abandoned, *event.Suspended,
			*event.EntrySet, *event.EntryDeleted, *event.EntriesFenced,
			*event.Audited, *event.BounceReceived, *event.ComplaintReceived: // these add no rows to the due index
		case *event.Accepted:
			// Clone the ID, which shares memory with the rest of the decoded entry.
			id := mail.MessageID(strings.Clone(string(cmp.Or(ev.ID, g.ID))))
			due := at
			if !ev.Due.IsZero() {
				due = ev.Due
			}
			if due.After(at) || !l.arrivals.add(state.DueRow{Due: due, ID: id}) {
				others = true
			}
		default:
			others = true
		}
	}
	return others
}

// logApplied logs and counts the events of an applied group that matter to operators, and signals operator
// actions to the delivery scheduler.
func (l *Leader) logApplied(g event.Group, r state.Result) {
	if r != state.Applied {
		return
	}
	// Most groups log nothing, so create the logger lazily.
	log := func() *slog.Logger { return l.opt.Log.With("id", g.ID, "shard", l.shard) }
	for _, ev := range g.Events {
		l.signalOperation(ev)
		switch ev := ev.(type) {
		case *event.InDoubt:
			recipients := l.recipientsInDoubt(g.ID, ev)
			l.opt.Counters.InDoubt.Add(l.ctx, int64(len(recipients)))
			log().Warn("in doubt", "recipients", recipients, "attempt", ev.Number, "claimed_by", ev.By.Node, "term", ev.Term, "held", ev.Hold)
		case *event.Held:
			log().Info("held", "by", ev.By, "why", ev.Reason)
			l.quarantine.add(g.ID, ev.By)
		case *event.Released:
			log().Info("released", "by", ev.By)
		case *event.Resumed:
			log().Info("resumed", "by", ev.By)
		case *event.EntrySet:
			if ev.By != "" {
				log().Info("noted", "key", ev.Key, "value", ev.Value, "until", ev.Until, "by", ev.By, "why", ev.Reason)
			}
		case *event.EntryDeleted:
			if ev.By != "" {
				log().Info("unnoted", "key", ev.Key, "by", ev.By, "why", ev.Reason)
			}
		case *event.Retried:
			log().Info("retried", "by", ev.By)
			l.retries.add(g.ID)
		case *event.Rerouted: // its recipients may be waiting for the old next hop
			l.retries.add(g.ID)
		case *event.Removed:
			log().Info("removed", "by", ev.By, "why", ev.Reason)
		case *event.Edited:
			log().Info("edited", "dropped", len(ev.Drop), "added", len(ev.Add), "by", ev.By, "why", ev.Reason)
		case *event.Swept:
			log().Info("swept", "uploads", ev.IDs)
		case *event.Pruned:
			log().Info("pruned", "day", time.Unix(int64(ev.Day)*86400, 0).UTC().Format(time.DateOnly))
		}
	}
}

// recipientsInDoubt returns the recipients of an applied InDoubt event. With Recalled they are determined when
// the event is applied, so they are read from the history.
func (l *Leader) recipientsInDoubt(id mail.MessageID, e *event.InDoubt) (recipients []uint32) {
	if !e.Withdrawn {
		return e.Recipients
	}
	l.view(func(r state.Reader) {
		history, _ := state.History(r, id)
		for _, record := range history {
			if e, ok := record.Event.(*event.InDoubt); ok && e.Withdrawn {
				recipients = e.Recipients
			}
		}
	})
	return recipients
}
