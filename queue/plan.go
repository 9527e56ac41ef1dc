package queue

import (
	"fmt"
	"slices"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// events returns the events that record the change for a whole message.
func (c Change) events() ([]event.Event, error) {
	switch c.Act {
	case ActionHold:
		return []event.Event{&event.Held{By: c.By, Why: c.Reason}}, nil
	case ActionRelease:
		return []event.Event{&event.Released{By: c.By, Why: c.Reason}}, nil
	case ActionRetry:
		return []event.Event{&event.Retried{By: c.By}}, nil
	case ActionRemove:
		return []event.Event{&event.Removed{By: c.By, Why: c.Reason}}, nil
	case ActionResume:
		return []event.Event{&event.Resumed{By: c.By, Why: c.Reason}}, nil
	case ActionReroute:
		return []event.Event{&event.Rerouted{By: c.By, Hosts: c.Hosts, Why: c.Reason}}, nil
	}
	return nil, fmt.Errorf("unknown queue operation %q", c.Act)
}

// noEffectReasons gives the usual reason why an operation leaves a message as it is.
var noEffectReasons = map[Action]string{
	ActionHold: "already held", ActionRelease: "not held", ActionRetry: "a delivery is in progress", ActionRemove: SkippedGone,
	ActionResume: "not restored from a backup", ActionReroute: "already routed this way",
}

// plan returns the expected effect of a valid change on a target and, unless it skips the message, the group that
// records it.
func (q *Queue) plan(c Change, t query.Target) (Effect, event.Group) {
	e := Effect{ID: t.Message.Accepted.ID, Message: t.Message}
	g := event.Group{ID: e.ID}
	if t.Inseparable {
		e.Skipped = SkippedInseparable
		return e, g
	}
	if len(t.Recipients) == 0 {
		e.Skipped = SkippedUnmatched
		return e, g
	}
	p := changePlanner{Change: c, Target: t, whole: t.IsWhole(), canRestrict: q.AllowsRecipientActions(), now: q.clock.Now()}
	step := p.planStep()
	e.Skipped = step.skipped
	if t.Partial {
		e.Recipients = step.changed
	}
	if q.checkFormatVersion(event.Group{Events: step.events}) != nil {
		e.Skipped = SkippedUntilUpgrade
	}
	if e.Skipped == "" {
		g.Events = step.events
	}
	return e, g
}

// changePlanner decides which events apply a change to the recipients of a target, and to no others. It prefers the events
// for a whole message, which every format version has.
type changePlanner struct {
	Change
	query.Target
	// whole is the result of Target.IsWhole, and canRestrict that of Queue.AllowsRecipientActions.
	whole, canRestrict bool
	now                time.Time
}

// plannedChange is a planned change of one message, or the reason for skipping it.
type plannedChange struct {
	events  []event.Event
	changed []uint32
	skipped string
}

// planStep plans the change.
func (p *changePlanner) planStep() plannedChange {
	switch p.Act {
	case ActionHold:
		return p.hold()
	case ActionRelease:
		return p.release()
	case ActionRetry:
		return p.retry()
	case ActionRemove:
		return p.remove()
	case ActionResume:
		return p.resume()
	}
	return p.reroute()
}

// selected returns the target's recipients that match.
func (p *changePlanner) selected(match func(*state.Recipient) bool) []uint32 {
	return slices.DeleteFunc(slices.Clone(p.Recipients), func(n uint32) bool { return !match(&p.Message.Recipients[n]) })
}

// others returns the recipients outside the target that match.
func (p *changePlanner) others(match func(*state.Recipient) bool) (list []uint32) {
	for n := range uint32(len(p.Message.Recipients)) {
		if _, selected := slices.BinarySearch(p.Recipients, n); !selected && match(&p.Message.Recipients[n]) {
			list = append(list, n)
		}
	}
	return list
}

// changing returns the step that changes recipients: with the event for the whole message if whole is set, and
// otherwise with restricted. It skips the message if there are none.
func (p *changePlanner) changing(recipients []uint32, whole bool, restricted event.Event) plannedChange {
	if len(recipients) == 0 {
		return plannedChange{skipped: noEffectReasons[p.Act]}
	}
	events := []event.Event{restricted}
	if whole {
		events, _ = p.events() // the action is valid
	}
	return plannedChange{events: events, changed: recipients}
}

// isPending reports whether a recipient waits for its next attempt.
func isPending(r *state.Recipient) bool { return r.Phase == state.Pending }

// isQueuedWithoutHold reports whether a recipient is queued and has no hold of its own.
func isQueuedWithoutHold(r *state.Recipient) bool {
	return r.Phase.IsQueued() && r.Phase != state.Held && r.Hold == nil
}

// hold plans a hold. That of a whole message adds to the holds of policy rules.
func (p *changePlanner) hold() plannedChange {
	if p.Message.IsHeldAsWhole() {
		return plannedChange{skipped: noEffectReasons[p.Act]}
	}
	list := p.selected(func(r *state.Recipient) bool { return isQueuedWithoutHold(r) || (p.whole && r.IsQuarantined()) })
	return p.changing(list, p.whole, &event.Held{By: p.By, Why: p.Reason, Recipients: list})
}

// release plans a release, which leaves restored recipients paused.
func (p *changePlanner) release() plannedChange {
	heldAsWhole := p.Message.IsHeldAsWhole()
	keepsQuarantine := p.KeepQuarantine != nil && p.KeepQuarantine(p.Message)
	stays := func(r *state.Recipient) bool { return state.IsPaused(r) || (keepsQuarantine && r.IsQuarantined()) }
	staying := p.selected(stays)
	list := p.selected(func(r *state.Recipient) bool { return !stays(r) && (heldAsWhole || !isQueuedWithoutHold(r)) })
	switch {
	case p.whole && heldAsWhole && len(staying) > 0 && len(list) == len(p.selected(isQueuedWithoutHold)):
		return plannedChange{events: []event.Event{&event.Released{By: p.By, Why: p.Reason, Own: true}}, changed: list}
	case len(list) > 0:
		return p.changing(list, p.whole && len(staying) == 0, &event.Released{By: p.By, Why: p.Reason, Recipients: list, Exempt: heldAsWhole})
	case len(p.selected((*state.Recipient).IsQuarantined)) > 0:
		return plannedChange{skipped: SkippedQuarantined}
	case p.Message.Suspended || len(staying) > 0:
		return plannedChange{skipped: "restored from a backup; use quorumta queue release --restored"}
	}
	return plannedChange{skipped: noEffectReasons[p.Act]}
}

// retry plans a retry.
func (p *changePlanner) retry() plannedChange {
	switch m := p.Message; {
	case m.Held || m.Suspended || len(p.selected(isQueuedWithoutHold)) == 0:
		return plannedChange{skipped: "held; release it first"}
	case m.Accepted.NotBefore().After(p.now):
		return plannedChange{skipped: "scheduled for later by its sender"}
	}
	list := p.selected(isPending)
	whole := p.whole || (!p.canRestrict && len(p.others(isPending)) == 0)
	return p.changing(list, whole, &event.Retried{By: p.By, Recipients: list})
}

// remove plans a removal. That of a whole message also deletes the content that is retained for its completed
// recipients, which a filter on recipients must not do.
func (p *changePlanner) remove() plannedChange {
	mayBeResent := func(r *state.Recipient) bool {
		failed := r.Phase == state.Failed || r.Phase == state.Expired || r.Phase == state.Bounced
		return failed || (r.Phase == state.Delivered && p.Message.Accepted.Keep)
	}
	whole := p.whole && (!p.Filtered || len(p.others(mayBeResent)) == 0)
	drop := &event.Edited{By: p.By, Why: p.Reason, Drop: p.Recipients, Count: uint32(len(p.Message.Recipients)), Removal: p.canRestrict}
	return p.changing(p.Recipients, whole, drop)
}

// resume plans the end of the pause after a restore or an import. Recipients outside the target stay paused.
func (p *changePlanner) resume() plannedChange {
	if !p.Message.Suspended {
		list := p.selected(state.IsPaused)
		return p.changing(list, false, &event.Released{By: p.By, Why: p.Reason, Recipients: list})
	}
	s := p.changing(p.Recipients, true, nil)
	pause := state.ImportHold("", "")
	pause.Recipients = p.others(isQueuedWithoutHold)
	if len(pause.Recipients) > 0 {
		s.events = slices.Insert(s.events, 0, event.Event(pause))
	}
	return s
}

// reroute plans a routing override, or its end.
func (p *changePlanner) reroute() plannedChange {
	list := slices.DeleteFunc(slices.Clone(p.Recipients), func(n uint32) bool { return slices.Equal(p.Message.HostsOf(n), p.Hosts) })
	if len(list) == 0 && len(p.Hosts) == 0 {
		return plannedChange{skipped: "not rerouted"}
	}
	return p.changing(list, p.whole, &event.Rerouted{By: p.By, Hosts: p.Hosts, Why: p.Reason, Recipients: list})
}
