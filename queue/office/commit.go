package office

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// ErrTooNew: an event is of a level of the format that the cluster may not use
// yet. Nothing was proposed.
var ErrTooNew = fmt.Errorf("%w: not all members support this yet; upgrade every node, then finish the upgrade with 'quorumta cluster upgrade finish'", batch.ErrNotProposed)

// Known fails with ErrTooNew for a group with events above the level.
func Known(level int, g event.Group) error {
	for _, ev := range g.Events {
		if event.LevelOf(ev) > level {
			return ErrTooNew
		}
	}
	return nil
}

// Propose has groups put on record, together or in several entries, and waits for a verdict on
// each. It may be called from any number of goroutines.
func (o *Office) Propose(ctx context.Context, groups []event.Group) []batch.Verdict {
	all := make([]batch.Verdict, len(groups))
	waiting := make([]<-chan batch.Verdict, len(groups))
	for i, g := range groups {
		waiting[i] = o.add(ctx, g)
	}
	for i, settled := range waiting {
		all[i] = await(ctx, settled)
	}
	return all
}

// ProposeOne is Propose for one group.
func (o *Office) ProposeOne(ctx context.Context, g event.Group) batch.Verdict {
	return await(ctx, o.add(ctx, g))
}

// add hands a group to the writer, which calls commit with all that share an entry. The
// verdict will be sent.
func (o *Office) add(ctx context.Context, g event.Group) <-chan batch.Verdict {
	settled := make(chan batch.Verdict, 1)
	level := o.opt.Level()
	if err := Known(level, g); err != nil {
		settled <- batch.Verdict{Err: err}
		return settled
	}
	if o.retriesScheduled(g) {
		settled <- batch.Verdict{Result: state.Stale}
		return settled
	}
	w := batch.Waiting{
		Group: event.AtLevel(level, g), Settled: func(v batch.Verdict) { settled <- v }, Span: trace.SpanContextFromContext(ctx),
	}
	if o.opt.Zones != nil {
		if first := o.first(w.Group); first != "" {
			o.addRepeated(w, first)
			return settled
		}
	}
	if err := o.log.Enqueue(w); err != nil {
		settled <- batch.Verdict{Err: err}
	}
	return settled
}

func await(ctx context.Context, settled <-chan batch.Verdict) batch.Verdict {
	select {
	case v := <-settled:
		return v
	case <-ctx.Done():
		return batch.Verdict{Err: fmt.Errorf("wait for the shard: %w", ctx.Err())}
	}
}

// commit makes one entry of the groups, has it committed in the term of the office, and tells
// each of them its verdict. The writer calls it.
func (o *Office) commit(groups []batch.Waiting) {
	if o.opt.Zones != nil {
		if groups = o.enterAfar(groups); len(groups) == 0 {
			return
		}
	}
	entry := event.Entry{Term: o.term, Groups: make([]event.Group, len(groups))}
	stamp, timeline := o.stamp()
	at := timeline.Wall(stamp)
	for i, w := range groups {
		entry.Groups[i] = timeline.Group(w.Group, stamp, o.releaseTime(w.Group, at, timeline))
		o.retried.expect(w.Group, o.opt.Clock.Now())
	}
	ctx, cancel := context.WithTimeout(traced(o.ctx, groups), o.opt.SubmitWait)
	results, err := o.opt.Shards.Commit(ctx, o.shard, o.term, event.Encode(entry))
	cancel()
	if err == nil && len(results) != len(groups) {
		err = fmt.Errorf("got %d results for %d event groups", len(results), len(groups))
	}
	due := err != nil
	var far []awaited
	for i, w := range groups {
		v := batch.Verdict{Err: err}
		if err == nil {
			v.Result = o.resultFor(w.Group, results[i])
			o.note(entry.Groups[i], v.Result)
		}
		if o.opt.Zones != nil && isNew(w.Group) {
			if err == nil && (v.Result.OK() || v.Result == state.Repeated) {
				far = append(far, awaited{w, v, at})
				continue
			}
			o.afar.leave(w.Group.ID)
		}
		if err == nil {
			due = o.announce(w.Group, at) || due
		}
		w.Settled(v)
	}
	o.awaitZones(far)
	if due {
		o.Wake()
	}
}

// resultFor is the result on a group as its submitter may hear it. A message that was withdrawn is
// on record as accepted all the same, and is not when it is proposed again.
func (o *Office) resultFor(g event.Group, r state.Result) state.Result {
	if r == state.Duplicate && isNew(g) && o.recalled(g.ID) {
		return state.Abandoned
	}
	return r
}

// traced adds to ctx the first sampled span that waits for one of the groups. It is
// marked as remote, for the proposal is for many and has no span of its own. Parts of
// large messages are in no trace: there are hundreds.
func traced(ctx context.Context, groups []batch.Waiting) context.Context {
	for _, w := range groups {
		if !w.Span.IsSampled() || len(w.Group.Events) == 0 || w.Group.Events[0].Kind() == event.KindBodyPart {
			continue
		}
		return trace.ContextWithRemoteSpanContext(ctx, w.Span)
	}
	return ctx
}

// announce tells those who deliver of new messages by name. It reports whether
// other rows of the due index may come of the group, stamped at.
func (o *Office) announce(g event.Group, at time.Time) (others bool) {
	for _, ev := range g.Events {
		switch ev := ev.(type) {
		case *event.BodyPart, *event.Renewed, *event.Claimed, *event.Delivered,
			*event.Held, *event.Removed, *event.Pruned, *event.Swept, *event.Abandoned, *event.Suspended,
			*event.Noted, *event.Unnoted, *event.BounceReceived, *event.ComplaintReceived:
		case *event.Accepted:
			// What was decoded shares its memory with more than the id.
			id := mail.MessageID(strings.Clone(string(cmp.Or(ev.ID, g.ID))))
			due := at
			if !ev.Due.IsZero() {
				due = ev.Due
			}
			if due.After(at) || !o.arrivals.add(state.DueRow{Due: due, ID: id}) {
				others = true
			}
		default:
			others = true
		}
	}
	return others
}

// note logs and counts, at the leader, what an applied group says that an
// operator will look for.
func (o *Office) note(g event.Group, r state.Result) {
	if r != state.Applied {
		return
	}
	// Most groups say nothing of the kind.
	log := func() *slog.Logger { return o.opt.Log.With("id", g.ID, "shard", o.shard) }
	for _, ev := range g.Events {
		o.noteOperation(ev)
		switch ev := ev.(type) {
		case *event.Doubted:
			recipients := o.doubted(g.ID, ev)
			o.opt.Counters.Doubted.Add(o.ctx, int64(len(recipients)))
			log().Warn("in doubt", "recipients", recipients, "attempt", ev.Number, "claimed_by", ev.By.Node, "term", ev.Term, "held", ev.Hold)
		case *event.Held:
			log().Info("held", "by", ev.By, "why", ev.Why)
		case *event.Released:
			log().Info("released", "by", ev.By)
		case *event.Resumed:
			log().Info("resumed", "by", ev.By)
		case *event.Noted:
			if ev.By != "" {
				log().Info("noted", "key", ev.Key, "value", ev.Value, "until", ev.Until, "by", ev.By, "why", ev.Why)
			}
		case *event.Unnoted:
			if ev.By != "" {
				log().Info("unnoted", "key", ev.Key, "by", ev.By, "why", ev.Why)
			}
		case *event.Retried:
			log().Info("retried", "by", ev.By)
			o.retried.add(g.ID)
		case *event.Removed:
			log().Info("removed", "by", ev.By, "why", ev.Why)
		case *event.Edited:
			log().Info("edited", "dropped", len(ev.Drop), "added", len(ev.Add), "by", ev.By, "why", ev.Why)
		case *event.Swept:
			log().Info("swept", "uploads", ev.IDs)
		case *event.Pruned:
			log().Info("pruned", "day", time.Unix(int64(ev.Day)*86400, 0).UTC().Format(time.DateOnly))
		}
	}
}

// doubted are the recipients of a doubt that was applied. Those of a message that had gone out before
// its client was told 451 are named by the fold: they are in the history.
func (o *Office) doubted(id mail.MessageID, e *event.Doubted) (recipients []uint32) {
	if !e.Recalled {
		return e.Recipients
	}
	o.view(func(r state.Reader) {
		history, _ := state.History(r, id)
		for _, record := range history {
			if e, ok := record.Event.(*event.Doubted); ok && e.Recalled {
				recipients = e.Recipients
			}
		}
	})
	return recipients
}
