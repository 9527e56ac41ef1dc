package state

import (
	"maps"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/event/codec"
)

// recalled puts on record who has a message that has ended, or may have it, though its client was
// told that we do not have it: the client sends it again. There is nothing to say if a client has
// heard since that we do, for then no second one comes.
func (f *folding) recalled(id mail.MessageID, e *event.Doubted, at time.Time) Result {
	day, closed, ok := f.ended(id)
	if !ok {
		return Unknown
	}
	history := make([]event.Event, len(closed.rows))
	for i, row := range closed.rows {
		history[i] = parse([]byte(id), row, describeRecord).Event
	}
	a, born := history[0].(*event.Accepted)
	if !born || f.heardOf(id, a) || slices.ContainsFunc(history, isRecalledDoubt) {
		return Stale
	}
	if e.Recipients = reached(history); len(e.Recipients) == 0 {
		return Stale
	}
	closed.rows = append(closed.rows, f.record(at, e))
	f.w.Set(f.key.Closed(day, id), codec.Put(&f.out, closed, describeRecords))
	return Applied
}

func isRecalledDoubt(e event.Event) bool {
	d, ok := e.(*event.Doubted)
	return ok && d.Recalled
}

// heardOf reports whether a client that submitted the message again was told that we have it.
func (f *folding) heardOf(id mail.MessageID, a *event.Accepted) bool {
	s, _, ok := f.shard.book(a).find(f.r, &f.key, a.Key)
	return ok && s.id == id && s.told
}

// reached are the recipients, ascending, who have got a message by its history or may have: those
// with a delivery, with a doubt, or with an attempt of which nothing else is known.
func reached(history []event.Event) []uint32 {
	const flying, has = 1, 2
	fate := map[uint32]int{}
	land := func(list []uint32) {
		for _, n := range list {
			if fate[n] == flying {
				delete(fate, n)
			}
		}
	}
	for _, e := range history {
		switch e := e.(type) {
		case *event.Claimed:
			for _, n := range e.Recipients {
				fate[n] = max(fate[n], flying)
			}
		case *event.Doubted:
			for _, n := range e.Recipients {
				fate[n] = has
			}
		case *event.Delivered:
			for _, n := range e.Recipients {
				fate[n] = has
			}
		case *event.Returned:
			land(e.Recipients)
		case *event.Deferred:
			land(e.Recipients)
		case *event.Failed:
			land(e.Recipients)
		case *event.Expired:
			land(e.Recipients)
		}
	}
	return slices.Sorted(maps.Keys(fate))
}
