package delivery

import (
	"errors"
	"log/slog"

	"quorumta/delivery/expand"
	"quorumta/delivery/meters"
	"quorumta/delivery/outcome"
	"quorumta/delivery/sorting"
	"quorumta/delivery/worker"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// maxExpansionBatch limits both the expanded and the resulting recipients in one batch. A larger expansion is
// committed separately.
const maxExpansionBatch = 250

// expansions batches the alias expansions of one message so that they are committed together.
type expansions struct {
	d      *Deliverer
	office *queue.Leader
	m      *state.Message
	list   []expanded
	events []event.Event
	into   int
	// again is set if the message should be routed again.
	again bool
}

// expanded is an expanded recipient and the number of recipients that replace it.
type expanded struct {
	*sorting.One
	into int
}

// expandAll commits the alias expansions of the listed recipients. It reports whether the message should be
// routed again.
func (d *Deliverer) expandAll(q *queue.Leader, m *state.Message, list []sorting.One) (again bool) {
	if len(list) == 0 {
		return false
	}
	book, x := expand.NewBook(m), expansions{d: d, office: q, m: m}
	for i := range list {
		e := &list[i]
		a := d.workers.NewAttempt(q, m, nil)
		a.Router = e.Decision.Router
		a.Handling = m.Handling(e.N)
		facts, err := book.Of(e.N, &e.Decision)
		var all []outcome.Facts
		if err == nil {
			all, err = d.rules.Load().outcomes().Expand(&a.Attempt, e.N, facts, q.Now())
		}
		if err != nil {
			d.deferExpansion(a, e, err)
			continue
		}
		book.Take(facts.Parts) // later expansions must see the new recipients
		done := true
		if into := facts.Count(); len(all) == 1 && all[0].Report == nil && into <= maxExpansionBatch {
			if len(x.list) == maxExpansionBatch || x.into+into > maxExpansionBatch {
				done = x.commitBatch()
			}
			x.list, x.events, x.into = append(x.list, expanded{e, into}), append(x.events, all[0].Events...), x.into+into
		} else {
			done = x.commitBatch() && x.commitSingle(a, expanded{e, into}, all)
		}
		if !done {
			return x.again // another leader is expanding the message, or we are shutting down
		}
	}
	x.commitBatch()
	return x.again
}

// commitBatch commits the batched expansions. It returns false if the caller should stop expanding.
func (x *expansions) commitBatch() bool {
	if len(x.list) == 0 {
		return true
	}
	list, events := x.list, x.events
	x.list, x.events, x.into = nil, nil, 0
	return x.commitPart(x.d.workers.NewAttempt(x.office, x.m, nil), list, outcome.Facts{Events: events}, true)
}

// commitSingle commits the parts of one expansion. It returns false if the caller should stop expanding.
func (x *expansions) commitSingle(a *worker.Attempt, e expanded, all []outcome.Facts) bool {
	for i, part := range all {
		if !x.commitPart(a, []expanded{e}, part, i == len(all)-1) {
			return false
		}
	}
	return true
}

// commitPart commits facts for the listed expansions; last marks the part that completes them. It returns
// false if the caller should stop expanding.
func (x *expansions) commitPart(a *worker.Attempt, list []expanded, facts outcome.Facts, last bool) bool {
	d, id := x.d, x.m.Accepted.ID
	err := a.Resolve(facts)
	switch {
	case errors.Is(err, queue.ErrTooNew):
		for _, e := range list {
			d.deferExpansion(a, e.One, err)
		}
		return false
	case err != nil:
		d.o.Log.ErrorContext(d.records, "failed to record alias expansion; it will be retried", "id", id, "error", err)
		return false
	case !last:
		return true
	}
	x.again = true
	if phase, open := x.office.Phase(id, list[len(list)-1].N); open && phase != state.Expanded {
		return false // an earlier leader committed parts first; the next pass adds the rest
	}
	for _, e := range list {
		d.meters.Settled(d.records, meters.By{Outcome: "expanded"})
		d.o.Log.LogAttrs(d.records, slog.LevelInfo, "expanded",
			slog.String("id", string(id)),
			slog.String("from", x.m.Accepted.Envelope.From.String()),
			slog.String("to", x.m.Recipients[e.N].Address.String()),
			slog.String("router", e.Decision.Router),
			slog.String("found", e.Decision.Reply.Text),
			slog.Int("into", e.into),
			slog.Uint64("shard", uint64(x.office.Shard())),
		)
	}
	return true
}

// deferExpansion defers a recipient whose expansion failed.
func (d *Deliverer) deferExpansion(a *worker.Attempt, e *sorting.One, why error) {
	reply := mail.Reply{Code: 451, Enhanced: "4.3.5", Text: why.Error()}
	a.Record([]outcome.Verdict{{
		Recipient: e.N, What: outcome.Deferred, Kind: event.ErrorRouting, Reply: reply, Router: e.Decision.Router,
	}})
}
