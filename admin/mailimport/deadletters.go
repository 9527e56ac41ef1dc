package mailimport

import (
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A dead letter is the only copy of mail whose sender was never told, so its failed recipients count as still queued.
// If it has no others, it is put on hold, because a dead letter is never resent automatically.

// deadLetterReason is the reason for that hold.
const deadLetterReason = "was a dead letter; release it to try its failed recipients again, or remove it"

// unreportedRecipients returns the failed recipients of a message whose bounces have failed, and those whose bounces are queued.
func (r *replica) unreportedRecipients(id mail.MessageID) (dead, waiting []uint32) {
	var err error
	defer func() { r.shard.addProblem(err) }()
	defer recoverStateError(&err)
	return queue.UnreportedRecipients(r, id)
}

// isDeadLetter reports whether a bounce of the message has failed.
func (r *replica) isDeadLetter(id mail.MessageID) bool {
	dead, _ := r.unreportedRecipients(id)
	return len(dead) > 0
}

// completedStatus rebuilds the status of a completed message from its history. It does not distinguish the ways in which
// a delivery can end.
func completedStatus(history []state.Record) *state.Message {
	m := &state.Message{Accepted: *history[0].Event.(*event.Accepted)}
	add := func(to mail.Recipient, origin state.Origin) {
		m.Recipients = append(m.Recipients, state.Recipient{Recipient: to, Phase: state.Failed, Origin: origin})
	}
	for _, to := range m.Accepted.Envelope.Recipients {
		add(to, state.Origin{})
	}
	for _, record := range history {
		switch e := record.Event.(type) {
		case *event.Expanded:
			if !e.More {
				m.Recipients[e.Recipient].Phase = state.Expanded
			}
			for _, child := range e.Children {
				add(child.Recipient, state.Origin{Parent: e.Recipient + 1, Item: child.Item})
			}
		case *event.Edited:
			for _, n := range e.Drop {
				m.Recipients[n].Phase = state.Removed
			}
			for _, added := range e.Add {
				if added.Replaces > 0 {
					m.Recipients[added.Replaces-1].Phase = state.Expanded
				}
				add(added.Recipient, state.Origin{Parent: added.Replaces})
			}
		}
	}
	return m
}
