package delivery

import (
	"log/slog"

	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/worker"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/resend"
	"quorumta/queue/state"
)

// maxExpansionBatch limits both the expanded and the resulting recipients in one batch. A larger expansion is
// committed separately.
const maxExpansionBatch = 250

// expansionBatch batches the alias expansions of one message so that they are committed together.
type expansionBatch struct {
	d       *Deliverer
	leader  *leader.Leader
	m       *state.Message
	list    []expandedRecipient
	events  []event.Event
	targets int
	// reroute is set if the message should be routed again.
	reroute bool
}

// expandedRecipient is an expanded recipient and the number of recipients that replace it.
type expandedRecipient struct {
	*recipient.Routed
	targets int
}

// outcomeName returns the name of the expansion in logs and metrics.
func (e expandedRecipient) outcomeName() string {
	switch {
	case e.Decision.Router == event.SandboxStep:
		return "sandboxed"
	case len(e.Decision.Children) == 0:
		return "dropped"
	}
	return "expanded"
}

// expandAll commits the alias expansions of the listed recipients. It reports whether the message should be
// routed again.
func (d *Deliverer) expandAll(q *leader.Leader, m *state.Message, list []recipient.Routed) (reroute bool) {
	if len(list) == 0 {
		return false
	}
	tracker := recipient.NewExpansionIndex(m)
	if m.Accepted.Resent.OriginalID != "" {
		tracker.Exclude(resend.Excluded(d.o.Queue.LocalHistory(m.Accepted.ID), d.o.Queue.LocalHistory))
	}
	batch := expansionBatch{d: d, leader: q, m: m}
	for i := range list {
		e := &list[i]
		a := d.workers.NewAttempt(q, m, nil)
		a.Router = e.Decision.Router
		a.Handling = m.Handling(e.N)
		events, err := tracker.Expand(e.N, &e.Decision)
		var eventGroups []outcome.EventGroup
		if err == nil {
			eventGroups, err = d.rules.Load().outcomes().Expand(&a.Attempt, e.N, events, q.Now())
		}
		if err != nil {
			d.deferExpansion(a, e, err)
			continue
		}
		tracker.Apply(events.Parts) // later expansions must see the new recipients
		committed := true
		// Small expansions without a DSN are batched. Others are committed separately, after the pending batch.
		if targetCount := events.Count(); len(eventGroups) == 1 && eventGroups[0].DSN == nil && targetCount <= maxExpansionBatch {
			if len(batch.list) == maxExpansionBatch || batch.targets+targetCount > maxExpansionBatch {
				committed = batch.commitBatch()
			}
			batch.list = append(batch.list, expandedRecipient{e, targetCount})
			batch.events = append(batch.events, eventGroups[0].Events...)
			batch.targets += targetCount
		} else {
			committed = batch.commitBatch() && batch.commitSingle(a, expandedRecipient{e, targetCount}, eventGroups)
		}
		if !committed {
			return batch.reroute // another leader is expanding the message, or we are shutting down
		}
	}
	batch.commitBatch()
	return batch.reroute
}

// commitBatch commits the batched expansions. It returns false if the caller should stop expanding.
func (ex *expansionBatch) commitBatch() bool {
	if len(ex.list) == 0 {
		return true
	}
	list := ex.list
	events := ex.events
	ex.list = nil
	ex.events = nil
	ex.targets = 0
	return ex.commitPart(ex.d.workers.NewAttempt(ex.leader, ex.m, nil), list, outcome.EventGroup{Events: events}, true)
}

// commitSingle commits the parts of one expansion. It returns false if the caller should stop expanding.
func (ex *expansionBatch) commitSingle(a *worker.Attempt, e expandedRecipient, all []outcome.EventGroup) bool {
	for i, part := range all {
		if !ex.commitPart(a, []expandedRecipient{e}, part, i == len(all)-1) {
			return false
		}
	}
	return true
}

// commitPart commits events for the listed expansions; last marks the part that completes them. It returns
// false if the caller should stop expanding.
func (ex *expansionBatch) commitPart(a *worker.Attempt, list []expandedRecipient, events outcome.EventGroup, last bool) bool {
	d := ex.d
	id := ex.m.Accepted.ID
	err := a.Resolve(events)
	switch {
	case err != nil:
		d.o.Log.ErrorContext(d.recordCtx, "failed to record alias expansion; it will be retried", "id", id, "error", err)
		return false
	case !last:
		return true
	}
	ex.reroute = true
	if phase, open := ex.leader.Phase(id, list[len(list)-1].N); open && phase != state.Expanded {
		return false // an earlier leader committed parts first; the next pass adds the rest
	}
	for _, e := range list {
		d.meters.CountOutcome(d.recordCtx, worker.OutcomeLabels{Outcome: e.outcomeName()})
		d.o.Log.LogAttrs(d.recordCtx, slog.LevelInfo, e.outcomeName(),
			slog.String("id", string(id)),
			slog.String("from", ex.m.Accepted.Envelope.From.String()),
			slog.String("to", ex.m.Recipients[e.N].Address.String()),
			slog.String("router", e.Decision.Router),
			slog.String("found", e.Decision.Reply.Text),
			slog.Int("into", e.targets),
			slog.Uint64("shard", uint64(ex.leader.Shard())),
		)
	}
	return true
}

// deferExpansion defers a recipient whose expansion failed.
func (d *Deliverer) deferExpansion(a *worker.Attempt, e *recipient.Routed, cause error) {
	reply := mail.Reply{Code: 451, Enhanced: "4.3.5", Text: cause.Error()}
	a.Record([]outcome.Verdict{{
		Recipient: e.N, Outcome: outcome.Deferred, Kind: event.ErrorRouting, Reply: reply, Router: e.Decision.Router,
	}})
}
