package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// zoneTimeout limits how long new mail waits for a responsive second zone to store it.
	zoneTimeout = 5 * time.Second
	// withdrawPause is the delay between attempts to withdraw a message that no other zone has.
	withdrawPause = 20 * time.Millisecond
	// withdrawnReason is recorded for such a message.
	withdrawnReason = "no other zone stored it in time"
	// legacyWithdrawnReason identifies a withdrawal that was recorded before format version 7.
	legacyWithdrawnReason = "no other zone had it, and its client was told to send it again"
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
	keys map[event.DedupKey]mail.MessageID // the waiting messages that have a deduplication key
}

// zoneDecision is the decision to accept or withdraw a waiting message. The message may be proposed several
// times, and the first decision applies to all proposals.
type zoneDecision struct {
	key                   event.DedupKey
	entryCount            int // log entries that contain the message
	accepted, withdrawing bool
}

// add registers a new message before it is proposed. It returns false for a resubmission of a message that
// is still waiting.
func (z *zoneWaitList) add(id mail.MessageID, key event.DedupKey) bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.ids == nil {
		z.ids = map[mail.MessageID]*zoneDecision{}
		z.keys = map[event.DedupKey]mail.MessageID{}
	}
	if first, known := z.keys[key]; known && first != id {
		if !z.ids[first].accepted {
			return false
		}
		key = event.DedupKey{} // the key stays with the first message
	}
	f := z.ids[id]
	if f == nil {
		f = &zoneDecision{key: key}
		z.ids[id] = f
		if key != (event.DedupKey{}) {
			z.keys[key] = id
		}
	}
	f.entryCount++
	return true
}

// remove undoes one successful call of enter.
func (z *zoneWaitList) remove(id mail.MessageID) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if f := z.ids[id]; f != nil {
		f.entryCount--
		if f.entryCount == 0 {
			delete(z.ids, id)
			if f.key != (event.DedupKey{}) {
				delete(z.keys, f.key)
			}
		}
	}
}

// has reports whether the message is waiting and has not been accepted.
func (z *zoneWaitList) has(id mail.MessageID) bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	f := z.ids[id]
	return f != nil && !f.accepted
}

// decide accepts or withdraws the message, unless that is already decided, and reports whether it is accepted.
func (z *zoneWaitList) decide(id mail.MessageID, accept bool) (confirmed bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	f := z.ids[id]
	if f == nil {
		return accept
	}
	if !f.accepted && !f.withdrawing {
		f.accepted = accept
		f.withdrawing = !accept
	}
	return f.accepted
}

// isNewMessage reports whether the group submits a new message, for which a client is waiting. Mail from a fallback
// queue has already been acknowledged, so it must never be withdrawn.
func isNewMessage(g event.Group) bool {
	if len(g.Events) == 0 {
		return false
	}
	a, ok := g.Events[0].(*event.Accepted)
	return ok && !slices.Contains(a.Rules, event.FallbackQueueMarker)
}

// zoneWaiter is a committed group that is waiting for a second zone.
type zoneWaiter struct {
	batch.PendingGroup
	verdict batch.Verdict
	at      time.Time // the time of its entry
}

// awaitZones waits in the background for a second zone to store the groups of one entry. It then acknowledges
// them, or withdraws them if no zone did.
func (l *Leader) awaitZones(groups []zoneWaiter) {
	wait := func() {
		ctx, cancel := context.WithTimeout(l.ctx, zoneTimeout)
		defer cancel()
		confirmed, err := l.opt.Zones.AwaitZones(ctx, l.shard, l.term)
		err = errors.Join(err, l.ctx.Err())
		if err != nil {
			l.notifySubmitters(groups, unknownVerdict("cannot confirm that the message was replicated to a second zone", err))
			return
		}
		var remaining []zoneWaiter
		for _, w := range groups {
			switch {
			case l.zoneWaits.decide(w.Group.ID, confirmed || l.alreadyAttempted(w)):
				l.notifySubmitter(w, w.verdict)
			case w.verdict.Result == state.Resubmitted: // this submission was not stored
				l.notifySubmitter(w, batch.Verdict{Err: batch.ErrDuplicatePending})
			default:
				remaining = append(remaining, w)
			}
		}
		l.withdraw(remaining)
	}
	if len(groups) > 0 && !l.opt.Spawn(wait) {
		l.notifySubmitters(groups, batch.Verdict{Err: errors.New("the queue shut down before the message was replicated to a second zone")})
	}
}

// alreadyAttempted reports whether a repeated proposal is for a message that has been tried or has completed.
// A waiting message cannot be claimed, so it must have been accepted earlier without its submitter learning
// that.
func (l *Leader) alreadyAttempted(w zoneWaiter) (attempted bool) {
	if w.verdict.Result != state.Duplicate {
		return false
	}
	l.view(func(r state.Reader) {
		m, queued := state.Load(r, w.Group.ID)
		attempted = (queued && m.Attempts > 0) || (!queued && !wasWithdrawn(r, w.Group.ID))
	})
	return attempted
}

// notifySubmitters passes the same verdict to the submitters of all groups.
func (l *Leader) notifySubmitters(groups []zoneWaiter, v batch.Verdict) {
	for _, w := range groups {
		l.notifySubmitter(w, v)
	}
}

// notifySubmitter passes the verdict to the group's submitter and wakes the delivery scheduler.
func (l *Leader) notifySubmitter(w zoneWaiter, v batch.Verdict) {
	l.zoneWaits.remove(w.Group.ID)
	if l.announceArrivals(w.Group, w.at) || v.Err != nil {
		l.Wake()
	}
	w.OnVerdict(v)
}

// withdraw removes messages that no other zone has, and reports them as Abandoned. A message stays if a
// resubmission of it has been acknowledged; its outcome is then reported as unknown.
func (l *Leader) withdraw(groups []zoneWaiter) {
	for len(groups) > 0 {
		removals := make([]event.Group, len(groups))
		for i, w := range groups {
			removals[i] = event.Group{ID: w.Group.ID, Events: []event.Event{&event.Removed{
				By: "quorumta", Reason: withdrawnReason, Withdrawn: true,
			}}}
		}
		var remaining []zoneWaiter
		for i, v := range l.Propose(l.ctx, removals) {
			switch {
			case v.IsDefinite() && l.wasWithdrawn(groups[i].Group.ID):
				l.notifySubmitter(groups[i], batch.Verdict{Result: state.Abandoned})
			case v.IsDefinite() || l.ctx.Err() != nil:
				l.notifySubmitter(groups[i], unknownVerdict("the message did not reach a second zone and could not be withdrawn", v.Error()))
			default:
				remaining = append(remaining, groups[i])
			}
		}
		groups = remaining
		timeutil.Sleep(l.ctx, withdrawPause)
	}
}

// unknownVerdict returns the verdict for a committed group whose fate is unknown. It does not wrap err, which
// may be an ErrNotProposed about something else, such as the withdrawal.
func unknownVerdict(msg string, err error) batch.Verdict {
	return batch.Verdict{Err: fmt.Errorf("%s: %v", msg, err)}
}

// wasWithdrawn reports whether the history shows that the message was withdrawn.
func (l *Leader) wasWithdrawn(id mail.MessageID) (withdrawn bool) {
	l.view(func(r state.Reader) { withdrawn = wasWithdrawn(r, id) })
	return withdrawn
}

// wasWithdrawn reports whether the message's history in r contains a withdrawal.
func wasWithdrawn(r state.Reader, id mail.MessageID) bool {
	records, _ := state.History(r, id)
	return slices.ContainsFunc(records, func(record state.Record) bool {
		e, removed := record.Event.(*event.Removed)
		return removed && (e.Withdrawn || (e.By == "quorumta" && e.Reason == legacyWithdrawnReason))
	})
}
