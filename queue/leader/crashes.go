package leader

import (
	"fmt"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A message can kill the process that delivers it, for example by exhausting its memory. Crashes are counted
// from the message's history, so the count survives failovers and needs no format version (PROTOCOL 33).
const (
	// suspectAfterCrashes is the number of crashes after which a message is delayed and kept apart from other suspects.
	suspectAfterCrashes = 2
	// quarantineAfterCrashes is the number of crashes after which a message is held.
	quarantineAfterCrashes = 4
	// crashDelay gives a crashed node time to restart, so that the next crash does not cost the quorum.
	crashDelay = 15 * time.Second
	// crashReason is the reply text with which CrashEvents stores a boot ID. It is parsed and must not change.
	crashReason = "process %x stopped while it was handling the message"
)

// Suspicion is how strongly a message is suspected of crashing the processes that deliver it.
type Suspicion uint8

// The degrees of suspicion.
const (
	NotSuspect Suspicion = iota
	// Suspect means that the message was in flight during several crashes.
	Suspect
	// LastChance means that one more crash quarantines the message.
	LastChance
)

// Suspicion returns how strongly m is suspected of causing crashes. For ordinary mail it reads nothing.
func (l *Leader) Suspicion(m *state.Message) Suspicion {
	interrupted := func(r state.Recipient) bool { return r.InDoubtCount > 0 || r.Error == event.ErrorInternal }
	if !slices.ContainsFunc(m.Recipients, interrupted) {
		return NotSuspect
	}
	switch crashes := len(l.crashedProcesses(m.Accepted.ID)); {
	case crashes >= quarantineAfterCrashes-1:
		return LastChance
	case crashes >= suspectAfterCrashes:
		return Suspect
	}
	return NotSuspect
}

// CrashEvents returns the events that count the death of a process against a message which it was handling
// without a claim in its own name. The recipients must be pending when the events are applied, so an event that
// ends their claim must come first in the same group.
func (l *Leader) CrashEvents(id mail.MessageID, recipients []uint32, p event.Process) []event.Event {
	due, hold := l.crashPenalty(id, p)
	attempt := event.Attempt{Node: p.Node, Reply: mail.Reply{Text: fmt.Sprintf(crashReason, p.Boot)}}
	events := []event.Event{&event.Deferred{Recipients: recipients, Attempt: attempt, Error: event.ErrorInternal, Due: due}}
	if hold != nil {
		events = append(events, hold)
	}
	return events
}

// penalizeCrash delays or quarantines the messages that were in flight when p died. Each group holds the InDoubt
// event for one claim, and the groups of a message are adjacent.
func (l *Leader) penalizeCrash(groups []event.Group, p event.Process) {
	var due time.Time
	for i := range groups {
		g := &groups[i]
		var hold *event.Held
		if i == 0 || g.ID != groups[i-1].ID {
			due, hold = l.crashPenalty(g.ID, p)
		}
		doubted := g.Events[0].(*event.InDoubt)
		doubted.Due = due
		if hold != nil {
			doubted.Hold = false // a second hold would make the group stale
			g.Events = append(g.Events, hold)
		}
	}
}

// crashPenalty returns when a message is retried now that p has died while handling it, with zero meaning at once.
// It also returns the event that quarantines the message, or nil.
func (l *Leader) crashPenalty(id mail.MessageID, p event.Process) (due time.Time, hold *event.Held) {
	crashed := l.crashedProcesses(id)
	crashed[p] = true
	if len(crashed) < suspectAfterCrashes {
		return time.Time{}, nil
	}
	if m, ok := l.Message(id); ok && !m.Held && len(crashed) >= quarantineAfterCrashes {
		hold = &event.Held{By: quarantineHolder, Reason: fmt.Sprintf("%d processes crashed while they were delivering it", len(crashed))}
	}
	return l.Now().Add(crashDelay), hold
}

// crashedProcesses returns the processes that vanished while they were handling a message. A partition looks like
// a crash, so each process counts once, and not at all if it is known to have lived on.
func (l *Leader) crashedProcesses(id mail.MessageID) map[event.Process]bool {
	var history []state.Record
	l.view(func(r state.Reader) { history, _ = state.History(r, id) })
	crashed := map[event.Process]bool{}
	for i, record := range history {
		switch e := record.Event.(type) {
		case *event.Claimed:
			delete(crashed, e.By)
		case *event.InDoubt:
			if e.Number != 0 && record.Term > e.Term && !isSelfReportedDoubt(history[i:]) { // within its own term, a doubt is a broken connection
				crashed[e.By] = true
			}
		case *event.Deferred:
			if p, ok := parseCrash(e); ok {
				crashed[p] = true
			}
		}
	}
	delete(crashed, l.opt.Self)
	return crashed
}

// isSelfReportedDoubt reports whether the InDoubt event at the start of history comes from the process that made the attempt,
// as in a clean shutdown. Only that process commits the attempt's details with it.
func isSelfReportedDoubt(history []state.Record) bool {
	if len(history) < 2 || !history[1].At.Equal(history[0].At) {
		return false
	}
	deferred, ok := history[1].Event.(*event.Deferred)
	return ok && deferred.Attempt.Transport != ""
}

// parseCrash returns the process that an event from CrashEvents names. It returns false for other deferrals.
func parseCrash(e *event.Deferred) (event.Process, bool) {
	if e.Error != event.ErrorInternal || e.Attempt.Number != 0 {
		return event.Process{}, false
	}
	p := event.Process{Node: e.Attempt.Node}
	_, err := fmt.Sscanf(e.Attempt.Reply.Text, crashReason, &p.Boot)
	return p, err == nil
}
