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
	switch c.Action {
	case ActionHold:
		return []event.Event{&event.Held{By: c.By, Reason: c.Reason}}, nil
	case ActionRelease:
		return []event.Event{&event.Released{By: c.By, Reason: c.Reason}}, nil
	case ActionRetry:
		return []event.Event{&event.Retried{By: c.By}}, nil
	case ActionRemove:
		return []event.Event{&event.Removed{By: c.By, Reason: c.Reason}}, nil
	case ActionResume:
		return []event.Event{&event.Resumed{By: c.By, Reason: c.Reason}}, nil
	case ActionReroute:
		return []event.Event{&event.Rerouted{By: c.By, Hosts: c.Hosts, Reason: c.Reason}}, nil
	}
	return nil, fmt.Errorf("unknown queue operation %q", c.Action)
}

// noEffectReasons gives the usual reason why an operation leaves a message as it is.
var noEffectReasons = map[Action]string{
	ActionHold: "already held", ActionRelease: "not held", ActionRetry: "a delivery is in progress", ActionRemove: SkippedGone,
	ActionResume: "not restored from a backup", ActionReroute: "already routed this way",
}

// planChange returns the expected effect of a valid change on a target and, unless it skips the message, the group that
// records it.
func (q *Queue) planChange(c Change, t query.Target) (Effect, event.Group) {
	e := Effect{ID: t.Message.Accepted.ID, Message: t.Message}
	g := event.Group{ID: e.ID}
	if t.Inseparable {
		e.SkipReason = SkippedInseparable
		return e, g
	}
	if len(t.Recipients) == 0 {
		e.SkipReason = SkippedUnmatched
		return e, g
	}
	p := changePlanner{Change: c, Target: t, isWholeMessage: t.IsWhole(), now: q.clock.Now()}
	step := p.plan()
	e.SkipReason = step.skipReason
	if t.Partial {
		e.Recipients = step.changed
	}
	if e.SkipReason == "" {
		g.Events = step.events
	}
	return e, g
}

// changePlanner decides which events apply a change to the recipients of a target, and to no others. It prefers the events
// for a whole message.
type changePlanner struct {
	Change
	query.Target
	// isWholeMessage is the result of Target.IsWhole.
	isWholeMessage bool
	now            time.Time
}

// plannedChange is a planned change of one message, or the reason for skipping it.
type plannedChange struct {
	events     []event.Event
	changed    []uint32
	skipReason string
}

// plan plans the change.
func (p *changePlanner) plan() plannedChange {
	switch p.Action {
	case ActionHold:
		return p.planHold()
	case ActionRelease:
		return p.planRelease()
	case ActionRetry:
		return p.planRetry()
	case ActionRemove:
		return p.planRemoval()
	case ActionResume:
		return p.planResume()
	}
	return p.planReroute()
}

// selectedRecipients returns the target's recipients that match.
func (p *changePlanner) selectedRecipients(match func(*state.Recipient) bool) []uint32 {
	return slices.DeleteFunc(slices.Clone(p.Recipients), func(n uint32) bool { return !match(&p.Message.Recipients[n]) })
}

// unselectedRecipients returns the recipients outside the target that match.
func (p *changePlanner) unselectedRecipients(match func(*state.Recipient) bool) (list []uint32) {
	for n := range uint32(len(p.Message.Recipients)) {
		if _, selected := slices.BinarySearch(p.Recipients, n); !selected && match(&p.Message.Recipients[n]) {
			list = append(list, n)
		}
	}
	return list
}

// changeFor returns the step that changes recipients: with the event for the whole message if wholeMessage is set, and
// otherwise with restricted. It skips the message if there are none.
func (p *changePlanner) changeFor(recipients []uint32, wholeMessage bool, restricted event.Event) plannedChange {
	if len(recipients) == 0 {
		return plannedChange{skipReason: noEffectReasons[p.Action]}
	}
	events := []event.Event{restricted}
	if wholeMessage {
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

// planHold plans a hold of the selected recipients. A hold of a whole message also covers the recipients that policy
// rules have already quarantined.
func (p *changePlanner) planHold() plannedChange {
	if p.Message.IsHeldAsWhole() {
		return plannedChange{skipReason: noEffectReasons[p.Action]}
	}
	list := p.selectedRecipients(func(r *state.Recipient) bool {
		return isQueuedWithoutHold(r) || (p.isWholeMessage && r.IsQuarantined())
	})
	return p.changeFor(list, p.isWholeMessage, &event.Held{By: p.By, Reason: p.Reason, Recipients: list})
}

// planRelease plans a release, which leaves restored recipients paused.
func (p *changePlanner) planRelease() plannedChange {
	heldAsWhole := p.Message.IsHeldAsWhole()
	keepsQuarantine := p.KeepQuarantine != nil && p.KeepQuarantine(p.Message)
	staysHeld := func(r *state.Recipient) bool { return state.IsPaused(r) || (keepsQuarantine && isQuarantined(r)) }
	stillHeld := p.selectedRecipients(staysHeld)
	released := p.selectedRecipients(func(r *state.Recipient) bool { return !staysHeld(r) && (heldAsWhole || !isQueuedWithoutHold(r)) })
	switch {
	case p.isWholeMessage && heldAsWhole && len(stillHeld) > 0 && len(released) == len(p.selectedRecipients(isQueuedWithoutHold)):
		return plannedChange{events: []event.Event{&event.Released{By: p.By, Reason: p.Reason, KeepRecipientHolds: true}}, changed: released}
	case len(released) > 0:
		return p.changeFor(released, p.isWholeMessage && len(stillHeld) == 0,
			&event.Released{By: p.By, Reason: p.Reason, Recipients: released, Exempt: heldAsWhole})
	case len(p.selectedRecipients(isQuarantined)) > 0:
		return plannedChange{skipReason: SkippedQuarantined}
	case p.Message.Suspended || len(stillHeld) > 0:
		return plannedChange{skipReason: "restored from a backup; use quorumta queue release --restored"}
	}
	return plannedChange{skipReason: noEffectReasons[p.Action]}
}

// planRetry plans an immediate retry of the selected pending recipients. It skips held and scheduled messages.
func (p *changePlanner) planRetry() plannedChange {
	switch m := p.Message; {
	case m.Held || m.Suspended || len(p.selectedRecipients(isQueuedWithoutHold)) == 0:
		return plannedChange{skipReason: "held; release it first"}
	case m.Accepted.NotBefore().After(p.now):
		return plannedChange{skipReason: "scheduled for later by its sender"}
	}
	list := p.selectedRecipients(isPending)
	return p.changeFor(list, p.isWholeMessage, &event.Retried{By: p.By, Recipients: list})
}

// planRemoval plans a removal. That of a whole message also deletes the content that is retained for its completed
// recipients, which a filter on recipients must not do.
func (p *changePlanner) planRemoval() plannedChange {
	mayBeResent := func(r *state.Recipient) bool {
		failed := r.Phase == state.Failed || r.Phase == state.Expired || r.Phase == state.Bounced
		return failed || (r.Phase == state.Delivered && p.Message.Accepted.RetainContent)
	}
	whole := p.isWholeMessage && (!p.Filtered || len(p.unselectedRecipients(mayBeResent)) == 0)
	drop := &event.Edited{By: p.By, Reason: p.Reason, Drop: p.Recipients, ExpectedCount: uint32(len(p.Message.Recipients)), Removal: true}
	return p.changeFor(p.Recipients, whole, drop)
}

// planResume plans the end of the pause after a restore or an import. Recipients outside the target stay paused.
func (p *changePlanner) planResume() plannedChange {
	if !p.Message.Suspended {
		list := p.selectedRecipients(state.IsPaused)
		return p.changeFor(list, false, &event.Released{By: p.By, Reason: p.Reason, Recipients: list})
	}
	s := p.changeFor(p.Recipients, true, nil)
	pause := state.ImportHold("", "")
	pause.Recipients = p.unselectedRecipients(isQueuedWithoutHold)
	if len(pause.Recipients) > 0 {
		s.events = slices.Insert(s.events, 0, event.Event(pause))
	}
	return s
}

// planReroute plans a routing override, or its end.
func (p *changePlanner) planReroute() plannedChange {
	if len(p.Hosts) > 0 && len(p.selectedRecipients(func(r *state.Recipient) bool { return r.Item == "" })) == 0 {
		return plannedChange{skipReason: "only a command, a file or a router's own copy is queued, which cannot be rerouted"}
	}
	list := slices.DeleteFunc(slices.Clone(p.Recipients), func(n uint32) bool { return slices.Equal(p.Message.HostsOf(n), p.Hosts) })
	if len(list) == 0 && len(p.Hosts) == 0 {
		return plannedChange{skipReason: "not rerouted"}
	}
	return p.changeFor(list, p.isWholeMessage, &event.Rerouted{By: p.By, Hosts: p.Hosts, Reason: p.Reason, Recipients: list})
}
