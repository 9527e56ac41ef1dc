package sendapi

import (
	"fmt"
	"sync"

	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// visibleHistory is a message's history as its application sees it. The events of one history share it, because each
// part takes time in proportion to all recipients. The parts are computed on first use.
type visibleHistory struct {
	stored []state.Record
	// view omits the blind copies.
	view       func() *search.View
	recipients func() []string
	repeated   func() map[deferral]bool
}

// deferral identifies the k-th recipient of a visible record.
type deferral struct{ record, k int }

// newVisibleHistory returns the visible form of a stored history.
func newVisibleHistory(stored []state.Record) *visibleHistory {
	h := &visibleHistory{stored: stored}
	h.view = sync.OnceValue(func() *search.View {
		view := search.NewView(stored, nil, true)
		return &view
	})
	h.recipients = sync.OnceValue(func() []string { return summary.Names(h.view().History) })
	h.repeated = sync.OnceValue(func() map[deferral]bool { return findRepeatedDeferrals(h.view().History) })
	return h
}

// findRepeatedDeferrals returns the deferrals whose recipient got the same reply in its previous deferral.
func findRepeatedDeferrals(history []state.Record) map[deferral]bool {
	repeated := map[deferral]bool{}
	last := map[uint32]*event.Deferred{}
	for i, r := range history {
		now, ok := r.Event.(*event.Deferred)
		if !ok {
			continue
		}
		for k, n := range now.Recipients {
			if before := last[n]; before != nil && before.Attempt.Reply == now.Attempt.Reply && before.Error == now.Error {
				repeated[deferral{i, k}] = true
			}
			last[n] = now
		}
	}
	return repeated
}

// appEvent is a stored event with the visible form of its history.
type appEvent struct {
	*query.ApplicationEvent
	visible *visibleHistory
}

// newAppEvent pairs t with its visible history. It reuses known, which may be nil, if that was made from the same slice.
func newAppEvent(t *query.ApplicationEvent, known *visibleHistory) appEvent {
	if known == nil || len(known.stored) != len(t.History) || &known.stored[0] != &t.History[0] {
		known = newVisibleHistory(t.History)
	}
	return appEvent{t, known}
}

// apiEvents converts the record to API events, one for each visible recipient that it concerns.
func (t appEvent) apiEvents() []Event {
	view := t.visible.view()
	record, ok := view.RecordIndex(t.Record)
	if !ok {
		return nil
	}
	id := fmt.Sprintf("%d.%d.%d.%d", t.Shard, t.Day, t.Index, t.N)
	return recordEvents(id, view.History[record], view.History, t.visible.recipients())
}

// isRepeatedDeferral reports whether the record is a deferral whose k-th visible recipient got the same reply in its
// previous deferral.
func (t appEvent) isRepeatedDeferral(k int) bool {
	record, ok := t.visible.view().RecordIndex(t.Record)
	return ok && t.Event().Event.Kind() == event.KindDeferred && t.visible.repeated()[deferral{record, k}]
}
