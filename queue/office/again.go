package office

import (
	"context"
	"slices"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A message that its client submits again is answered with the first one's id. The fold notes that,
// and from then on the first one cannot be withdrawn (PROTOCOL 36). So where new mail waits for a
// second zone, the shard folds the repetition only when another zone has the first one.

// first is the message that a new one repeats, by its key; "" if it repeats none that is on record.
func (o *Office) first(g event.Group) (first mail.MessageID) {
	key := keyOf(g)
	if key == (event.Key{}) {
		return ""
	}
	o.view(func(r state.Reader) { first = state.First(r, key) })
	if first == g.ID {
		return "" // it is proposed once more
	}
	return first
}

// keyOf is by what a new message is known when its client submits it again.
func keyOf(g event.Group) event.Key {
	if !isNew(g) {
		return event.Key{}
	}
	return g.Events[0].(*event.Accepted).Key
}

// addRepeated is add for a message that repeats another one. It waits until another zone has that.
func (o *Office) addRepeated(w batch.Waiting, first mail.MessageID) {
	wait := func() {
		ctx, cancel := context.WithTimeout(o.ctx, zonesTime)
		defer cancel()
		has, err := o.opt.Zones.AwaitZones(ctx, o.shard, o.term)
		if err != nil || !has || o.afar.has(first) {
			w.Settled(batch.Verdict{Err: batch.ErrRepeats})
			return
		}
		if err := o.log.Enqueue(w); err != nil {
			w.Settled(batch.Verdict{Err: err})
		}
	}
	if !o.opt.Spawn(wait) {
		w.Settled(batch.Verdict{Err: batch.ErrNoOffice})
	}
}

// enterAfar notes the new mail among groups, before it is proposed. It refuses what repeats a
// message that still waits for a second zone, and returns the others.
func (o *Office) enterAfar(groups []batch.Waiting) []batch.Waiting {
	return slices.DeleteFunc(groups, func(w batch.Waiting) bool {
		repeats := isNew(w.Group) && !o.afar.enter(w.Group.ID, keyOf(w.Group))
		if repeats {
			w.Settled(batch.Verdict{Err: batch.ErrRepeats})
		}
		return repeats
	})
}
