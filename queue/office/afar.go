package office

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// zonesTime bounds how long new mail waits for a second zone that answers, and does not
	// get it.
	zonesTime = 5 * time.Second
	// withdrawPause is between two tries to withdraw what no other zone has.
	withdrawPause = 20 * time.Millisecond
	// withdrawn is on record of it. Members of level 6 know no Recalled, and the reason
	// stands for it.
	withdrawn = "no other zone had it, and its client was told to send it again"
)

// Zones tell whether new mail is in two of them (PROTOCOL 49).
type Zones interface {
	// AwaitZones reports whether another zone has on disk what this node has applied by now,
	// as the leader of the term. It is called once for each entry with new mail, and waits for
	// as long as another zone keeps up. With an error nobody knows, since another node may lead.
	AwaitZones(ctx context.Context, shard uint16, term uint64) (bool, error)
}

// afar are new messages that are on record, or will be, and wait for a second zone. Nobody
// claims them meanwhile: where no other zone gets them their clients hear 451, and they are
// taken out of the queue. The methods are safe for concurrent use.
type afar struct {
	mu   sync.Mutex
	ids  map[mail.MessageID]*fate
	keys map[event.Key]mail.MessageID // of those that have one
}

// fate is what becomes of a message. It may be proposed again while it waits, and whoever
// decides first decides for all.
type fate struct {
	key                event.Key
	waiting            int // entries with the message
	taken, withdrawing bool
}

// enter notes a new message, before it is proposed. It reports false for one that repeats another
// that waits: that one is not taken yet.
func (a *afar) enter(id mail.MessageID, key event.Key) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ids == nil {
		a.ids, a.keys = map[mail.MessageID]*fate{}, map[event.Key]mail.MessageID{}
	}
	if first, known := a.keys[key]; known && first != id {
		if !a.ids[first].taken {
			return false
		}
		key = event.Key{} // the first one keeps it
	}
	f := a.ids[id]
	if f == nil {
		f = &fate{key: key}
		a.ids[id] = f
		if key != (event.Key{}) {
			a.keys[key] = id
		}
	}
	f.waiting++
	return true
}

// leave is called once for each group that has entered.
func (a *afar) leave(id mail.MessageID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f := a.ids[id]; f != nil {
		if f.waiting--; f.waiting == 0 {
			delete(a.ids, id)
			if f.key != (event.Key{}) {
				delete(a.keys, f.key)
			}
		}
	}
}

// has reports whether the message waits.
func (a *afar) has(id mail.MessageID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	f := a.ids[id]
	return f != nil && !f.taken
}

// decide says whether the message is taken, or else withdrawn, as it was decided first.
func (a *afar) decide(id mail.MessageID, take bool) (taken bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f := a.ids[id]
	if f == nil {
		return take
	}
	if !f.taken && !f.withdrawing {
		f.taken, f.withdrawing = take, !take
	}
	return f.taken
}

// isNew reports whether a client waits for the group to be accepted.
func isNew(g event.Group) bool {
	return len(g.Events) > 0 && g.Events[0].Kind() == event.KindAccepted
}

// awaited is a group on record that waits for a second zone.
type awaited struct {
	batch.Waiting
	verdict batch.Verdict
	at      time.Time // of its entry
}

// awaitZones settles groups of one entry when another zone has them, and withdraws those that
// none gets.
func (o *Office) awaitZones(groups []awaited) {
	wait := func() {
		ctx, cancel := context.WithTimeout(o.ctx, zonesTime)
		defer cancel()
		taken, err := o.opt.Zones.AwaitZones(ctx, o.shard, o.term)
		if err = errors.Join(err, o.ctx.Err()); err != nil {
			o.tellAll(groups, unknown("wait for replication to a second zone", err))
			return
		}
		var left []awaited
		for _, w := range groups {
			switch {
			case o.afar.decide(w.Group.ID, taken || o.wentOut(w)):
				o.notifySubmitter(w, w.verdict)
			case w.verdict.Result == state.Repeated: // nothing of this one is on record
				o.notifySubmitter(w, batch.Verdict{Err: batch.ErrRepeats})
			default:
				left = append(left, w)
			}
		}
		o.withdraw(left)
	}
	if len(groups) > 0 && !o.opt.Spawn(wait) {
		o.tellAll(groups, batch.Verdict{Err: errors.New("the queue is closed")})
	}
}

// wentOut reports whether a message that is proposed again was taken before, and its submitter has
// not heard so: it has ended, or somebody has tried it. Nobody claims one that waits.
func (o *Office) wentOut(w awaited) (did bool) {
	if w.verdict.Result != state.Duplicate {
		return false
	}
	o.view(func(r state.Reader) {
		m, open := state.Load(r, w.Group.ID)
		did = open && m.Attempts > 0 || !open && !recalled(r, w.Group.ID)
	})
	return did
}

func (o *Office) tellAll(groups []awaited, v batch.Verdict) {
	for _, w := range groups {
		o.notifySubmitter(w, v)
	}
}

// notifySubmitter gives its verdict to whoever waits for a group, and wakes those who deliver.
func (o *Office) notifySubmitter(w awaited, v batch.Verdict) {
	o.afar.leave(w.Group.ID)
	if o.announce(w.Group, w.at) || v.Err != nil {
		o.Wake()
	}
	w.Settled(v)
}

// withdraw takes messages out of the queue that no other zone has, and then says that the shard
// has abandoned them. One stays of which its client has been told, by another submission of the
// same, that we have it; then nobody can say more than that its outcome is not known.
func (o *Office) withdraw(groups []awaited) {
	for len(groups) > 0 {
		removals := make([]event.Group, len(groups))
		for i, w := range groups {
			removals[i] = event.Group{ID: w.Group.ID, Events: []event.Event{&event.Removed{
				By: "quorumta", Why: withdrawn, Recalled: true,
			}}}
		}
		var left []awaited
		for i, v := range o.Propose(o.ctx, removals) {
			switch {
			case v.Definite() && o.recalled(groups[i].Group.ID):
				o.notifySubmitter(groups[i], batch.Verdict{Result: state.Abandoned})
			case v.Definite() || o.ctx.Err() != nil:
				o.notifySubmitter(groups[i], unknown("the message did not reach a second zone and could not be withdrawn", v.Error()))
			default:
				left = append(left, groups[i])
			}
		}
		groups = left
		clock.Pause(o.ctx, withdrawPause)
	}
}

// unknown is the verdict on a group that is on record, and of which nobody knows what becomes. Only
// the text of err is in it: err may say that something else was not proposed, like a withdrawal.
func unknown(what string, err error) batch.Verdict {
	return batch.Verdict{Err: fmt.Errorf("%s: %v", what, err)}
}

// recalled reports whether it is on record that the message's client was told to send it
// again.
func (o *Office) recalled(id mail.MessageID) (is bool) {
	o.view(func(r state.Reader) { is = recalled(r, id) })
	return is
}

func recalled(r state.Reader, id mail.MessageID) bool {
	records, _ := state.History(r, id)
	return slices.ContainsFunc(records, func(record state.Record) bool {
		e, removed := record.Event.(*event.Removed)
		return removed && (e.Recalled || e.By == "quorumta" && e.Why == withdrawn)
	})
}
