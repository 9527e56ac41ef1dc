package mailimport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// errUnfinished means that a message has parts but no envelope. Unless data is damaged, no client got 250 for it.
var errUnfinished = errors.New("its envelope is missing; the client may not have finished sending it")

// message is a queued message or dead letter whose content matches its digest.
type message struct {
	// accepted includes the content, unless that is in parts.
	accepted event.Accepted
	// changes lead from the envelope to the recipients that are still queued, and their route.
	changes []event.Event
	// hold is empty unless the message is on hold.
	hold []event.Event
	// status has the recipients that result from changes.
	status *state.Message
	// deadRecipients lists the recipients for which it is a dead letter.
	deadRecipients []uint32
}

// merge drops the recipients that have completed in other copies of the message, and holds it if it is then only a
// dead letter.
func (m *message) merge(copies []messageCopy) {
	for _, c := range copies {
		m.changes = append(m.changes, MergeOutcomes(m.status, c.outcomes)...)
	}
	if queued, dead := m.countQueued(); dead == queued && len(m.hold) == 0 {
		m.hold = []event.Event{&event.Held{By: importActor, Reason: deadLetterReason}}
	}
}

// countQueued returns the number of recipients that are left, and for how many of them the message is a dead letter.
func (m *message) countQueued() (all, dead int) {
	for i := range m.status.Recipients {
		if m.status.Recipients[i].Phase.IsQueued() {
			all++
		}
	}
	for _, n := range m.deadRecipients {
		if m.status.Recipients[n].Phase.IsQueued() {
			dead++
		}
	}
	return all, dead
}

// readMessage reads and verifies a message. The error says why it is incomplete. If only its content is
// unreadable, the message is returned too.
func (r *replica) readMessage(id mail.MessageID) (*message, error) {
	history, err := r.history(id)
	switch {
	case err != nil:
		return nil, err
	case len(history) == 0 && r.partial[id]:
		return nil, errors.New("part of its content is missing")
	case len(history) == 0 && r.isUnfinished(id):
		return nil, errUnfinished
	case len(history) == 0 || history[0].Event.Kind() != event.KindAccepted:
		return nil, errors.New("its envelope is missing")
	}
	m := &message{accepted: *history[0].Event.(*event.Accepted)}
	contentErr := r.verifyContent(&m.accepted)
	dead, _ := r.unreportedRecipients(id)
	status, err := r.status(id, history, dead)
	if err != nil { // start from the original recipients
		r.shard.addProblem(fmt.Errorf("message %s: %w", id, err))
		m.status = &state.Message{Accepted: m.accepted}
		for _, recipient := range m.accepted.Envelope.Recipients {
			m.status.Recipients = append(m.status.Recipients, state.Recipient{Recipient: recipient})
		}
		return m, contentErr
	}
	m.status = status
	m.deadRecipients = dead
	m.changes = recipientChanges(history, status)
	if len(status.Hosts) > 0 {
		m.changes = append(m.changes, &event.Rerouted{By: importActor, Hosts: status.Hosts})
	}
	m.changes = append(m.changes, recipientOverrides(status)...)
	// A policy hold that an added recipient inherited cannot be recreated for that recipient alone.
	added := status.Recipients[len(m.accepted.Envelope.Recipients):]
	if status.IsHeldAsWhole() || slices.ContainsFunc(added, isHeld) {
		m.hold = []event.Event{&event.Held{By: cmp.Or(status.HeldBy, importActor), Reason: status.HoldReason}}
	}
	return m, contentErr
}

// isHeld reports whether a policy rule holds the recipient.
func isHeld(r state.Recipient) bool { return r.IsQuarantined() }

// recipientOverrides returns the events that repeat an operator's holds and reroutes of single recipients.
func recipientOverrides(m *state.Message) (changes []event.Event) {
	holds := map[state.Hold]*event.Held{}
	reroutes := map[string]*event.Rerouted{}
	for _, n := range m.QueuedAmong(nil) {
		r := &m.Recipients[n]
		if r.Hold != nil {
			if holds[*r.Hold] == nil {
				holds[*r.Hold] = &event.Held{By: r.Hold.By, Reason: r.Hold.Reason}
				changes = append(changes, holds[*r.Hold])
			}
			holds[*r.Hold].Recipients = append(holds[*r.Hold].Recipients, n)
		}
		if r.Reroute != nil {
			key := fmt.Sprint(r.Reroute.Hosts)
			if reroutes[key] == nil {
				reroutes[key] = &event.Rerouted{By: importActor, Hosts: r.Reroute.Hosts}
				changes = append(changes, reroutes[key])
			}
			reroutes[key].Recipients = append(reroutes[key].Recipients, n)
		}
	}
	return changes
}

// verifyContent checks a message's content against its size and digest. It sets a.Content if there are no parts.
// Encrypted content is only read: the node that receives it has the key, and authenticates it.
func (r *replica) verifyContent(a *event.Accepted) error {
	hash := new(content.Digests).NewHash(a.Digest.Algorithm)
	size := int64(0)
	for n := range max(a.Parts, 1) {
		part, err := r.part(a.ID, n)
		if err != nil {
			return fmt.Errorf("cannot read part %d of %d of its content: %w", n+1, max(a.Parts, 1), err)
		}
		_, _ = hash.Write(part) // never fails
		size += int64(len(part))
		if a.Parts == 0 {
			a.Content = part
		}
	}
	if !a.IsEncrypted() && (size != a.Size || hash.Sum() != a.Digest) {
		return errors.New("its content does not match its checksum")
	}
	return nil
}

// recipientChanges returns the events that give a new copy of a message the same queued recipients: they release
// those that a policy rule no longer holds, repeat expansions and edits, and drop those that have completed.
// Outcomes are not repeated, because they would be logged and reported to applications again.
func recipientChanges(history []state.Record, m *state.Message) (changes []event.Event) {
	var released []uint32
	for n := range uint32(len(m.Accepted.Envelope.Recipients)) {
		holds := func(t event.PolicyAction) bool { return t.Hold && t.AppliesTo(n) }
		if slices.ContainsFunc(m.Accepted.PolicyActions, holds) && !isHeld(m.Recipients[n]) {
			released = append(released, n)
		}
	}
	if len(released) > 0 {
		changes = append(changes, &event.Released{By: importActor, Recipients: released})
	}
	for _, r := range history {
		if kind := r.Event.Kind(); kind == event.KindExpanded || kind == event.KindEdited {
			changes = append(changes, r.Event)
		}
	}
	completed := &event.Edited{By: importActor, Reason: "delivered or failed before the import", ExpectedCount: uint32(len(m.Recipients))}
	for n := range m.Recipients {
		if phase := m.Recipients[n].Phase; phase == state.Delivered || phase == state.Failed || phase == state.Expired || phase == state.Bounced {
			completed.Drop = append(completed.Drop, uint32(n))
		}
	}
	if len(completed.Drop) > 0 {
		changes = append(changes, completed)
	}
	return changes
}
