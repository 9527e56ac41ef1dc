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
	// zoneTimeout limits how long new mail waits for a responsive second zone to store it.
	zoneTimeout = 5 * time.Second
	// withdrawPause is the delay between attempts to withdraw a message that no other zone has.
	withdrawPause = 20 * time.Millisecond
	// withdrawnReason is recorded for such a message. Format version 6 has no Recalled field, so this text
	// identifies the withdrawal.
	withdrawnReason = "no other zone had it, and its client was told to send it again"
)

// Zones reports whether new mail has been replicated to a second zone (PROTOCOL 49).
type Zones interface {
	// AwaitZones reports whether another zone has on disk everything that this node has applied as the leader
	// of the term. It is called once per entry with new mail, and waits as long as another zone is making
	// progress. After an error the result is unknown, because another node may be the leader.
	AwaitZones(ctx context.Context, shard uint16, term uint64) (bool, error)
}

// zoneWaitList tracks new messages that are waiting for a second zone. They cannot be claimed meanwhile: if no
// other zone stores them, they are withdrawn and their clients receive 451. It is safe for concurrent use.
type zoneWaitList struct {
	mu   sync.Mutex
	ids  map[mail.MessageID]*zoneDecision
	keys map[event.Key]mail.MessageID // the waiting messages that have a deduplication key
}

// zoneDecision is the decision to accept or withdraw a waiting message. The message may be proposed several
// times, and the first decision applies to all proposals.
type zoneDecision struct {
	key                event.Key
	waiting            int // log entries that contain the message
	taken, withdrawing bool
}

// enter registers a new message before it is proposed. It returns false for a resubmission of a message that
// is still waiting.
func (a *zoneWaitList) enter(id mail.MessageID, key event.Key) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ids == nil {
		a.ids, a.keys = map[mail.MessageID]*zoneDecision{}, map[event.Key]mail.MessageID{}
	}
	if first, known := a.keys[key]; known && first != id {
		if !a.ids[first].taken {
			return false
		}
		key = event.Key{} // the key stays with the first message
	}
	f := a.ids[id]
	if f == nil {
		f = &zoneDecision{key: key}
		a.ids[id] = f
		if key != (event.Key{}) {
			a.keys[key] = id
		}
	}
	f.waiting++
	return true
}

// leave undoes one successful call of enter.
func (a *zoneWaitList) leave(id mail.MessageID) {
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

// has reports whether the message is waiting and has not been accepted.
func (a *zoneWaitList) has(id mail.MessageID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	f := a.ids[id]
	return f != nil && !f.taken
}

// decide accepts or withdraws the message, unless that is already decided, and reports whether it is accepted.
func (a *zoneWaitList) decide(id mail.MessageID, take bool) (taken bool) {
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

// isNewMessage reports whether the group submits a new message, for which a client is waiting.
func isNewMessage(g event.Group) bool {
	return len(g.Events) > 0 && g.Events[0].Kind() == event.KindAccepted
}

// zoneWaiter is a committed group that is waiting for a second zone.
type zoneWaiter struct {
	batch.Waiting
	verdict batch.Verdict
	at      time.Time // the time of its entry
}

// awaitZones waits in the background for a second zone to store the groups of one entry. It then acknowledges
// them, or withdraws them if no zone did.
func (o *Leader) awaitZones(groups []zoneWaiter) {
	wait := func() {
		ctx, cancel := context.WithTimeout(o.ctx, zoneTimeout)
		defer cancel()
		taken, err := o.opt.Zones.AwaitZones(ctx, o.shard, o.term)
		if err = errors.Join(err, o.ctx.Err()); err != nil {
			o.notifySubmitters(groups, unknownVerdict("cannot confirm that the message was replicated to a second zone", err))
			return
		}
		var left []zoneWaiter
		for _, w := range groups {
			switch {
			case o.zoneWaits.decide(w.Group.ID, taken || o.alreadyAttempted(w)):
				o.notifySubmitter(w, w.verdict)
			case w.verdict.Result == state.Repeated: // this submission was not stored
				o.notifySubmitter(w, batch.Verdict{Err: batch.ErrRepeats})
			default:
				left = append(left, w)
			}
		}
		o.withdraw(left)
	}
	if len(groups) > 0 && !o.opt.Spawn(wait) {
		o.notifySubmitters(groups, batch.Verdict{Err: errors.New("the queue shut down before the message was replicated to a second zone")})
	}
}

// alreadyAttempted reports whether a repeated proposal is for a message that has been tried or has completed.
// A waiting message cannot be claimed, so it must have been accepted earlier without its submitter learning
// that.
func (o *Leader) alreadyAttempted(w zoneWaiter) (did bool) {
	if w.verdict.Result != state.Duplicate {
		return false
	}
	o.view(func(r state.Reader) {
		m, open := state.Load(r, w.Group.ID)
		did = open && m.Attempts > 0 || !open && !wasWithdrawn(r, w.Group.ID)
	})
	return did
}

// notifySubmitters passes the same verdict to the submitters of all groups.
func (o *Leader) notifySubmitters(groups []zoneWaiter, v batch.Verdict) {
	for _, w := range groups {
		o.notifySubmitter(w, v)
	}
}

// notifySubmitter passes the verdict to the group's submitter and wakes the delivery scheduler.
func (o *Leader) notifySubmitter(w zoneWaiter, v batch.Verdict) {
	o.zoneWaits.leave(w.Group.ID)
	if o.announceArrivals(w.Group, w.at) || v.Err != nil {
		o.Wake()
	}
	w.Settled(v)
}

// withdraw removes messages that no other zone has, and reports them as Abandoned. A message stays if a
// resubmission of it has been acknowledged; its outcome is then reported as unknown.
func (o *Leader) withdraw(groups []zoneWaiter) {
	for len(groups) > 0 {
		removals := make([]event.Group, len(groups))
		for i, w := range groups {
			removals[i] = event.Group{ID: w.Group.ID, Events: []event.Event{&event.Removed{
				By: "quorumta", Why: withdrawnReason, Recalled: true,
			}}}
		}
		var left []zoneWaiter
		for i, v := range o.Propose(o.ctx, removals) {
			switch {
			case v.Definite() && o.wasWithdrawn(groups[i].Group.ID):
				o.notifySubmitter(groups[i], batch.Verdict{Result: state.Abandoned})
			case v.Definite() || o.ctx.Err() != nil:
				o.notifySubmitter(groups[i], unknownVerdict("the message did not reach a second zone and could not be withdrawn", v.Error()))
			default:
				left = append(left, groups[i])
			}
		}
		groups = left
		clock.Pause(o.ctx, withdrawPause)
	}
}

// unknownVerdict returns the verdict for a committed group whose fate is unknown. It does not wrap err, which
// may be an ErrNotProposed about something else, such as the withdrawal.
func unknownVerdict(what string, err error) batch.Verdict {
	return batch.Verdict{Err: fmt.Errorf("%s: %v", what, err)}
}

// wasWithdrawn reports whether the history shows that the message was withdrawn and its client told to retry.
func (o *Leader) wasWithdrawn(id mail.MessageID) (is bool) {
	o.view(func(r state.Reader) { is = wasWithdrawn(r, id) })
	return is
}

// wasWithdrawn reports whether the message's history in r contains a withdrawal.
func wasWithdrawn(r state.Reader, id mail.MessageID) bool {
	records, _ := state.History(r, id)
	return slices.ContainsFunc(records, func(record state.Record) bool {
		e, removed := record.Event.(*event.Removed)
		return removed && (e.Recalled || e.By == "quorumta" && e.Why == withdrawnReason)
	})
}
