package admin

import (
	"maps"
	"slices"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// allowedRecipients says where a message may be sent without a privilege.
type allowedRecipients struct {
	// accepted is nil if the history is empty.
	accepted *event.Accepted
	// cleared has an entry for every address that is or was a recipient. It is false if the address is quarantined.
	cleared map[mail.Address]bool
	// quarantined is set if any recipient is.
	quarantined bool
}

// allowedRecipientsOf derives from a message's history which of its addresses are clear of quarantine. A recipient is
// quarantined from the moment that a policy rule holds it until it is released. Dropping or bouncing it does not end
// that, or a resend or an edit could take the place of the release.
func allowedRecipientsOf(history []state.Record) *allowedRecipients {
	allowed := &allowedRecipients{cleared: map[mail.Address]bool{}}
	var addresses []mail.Address
	held := map[uint32]bool{}
	dropped := map[uint32]bool{}
	add := func(a mail.Address, isHeld bool) {
		held[uint32(len(addresses))] = isHeld
		addresses = append(addresses, a)
	}
	for _, r := range history {
		switch e := r.Event.(type) {
		case *event.Accepted:
			if e.ID != r.ID { // a DSN about the message
				continue
			}
			allowed.accepted = e
			for n, to := range e.Envelope.Recipients {
				add(to.Address, slices.ContainsFunc(e.PolicyActions, func(t event.PolicyAction) bool { return t.Hold && t.AppliesTo(uint32(n)) }))
			}
		case *event.Expanded:
			for i := range e.Children {
				add(e.Children[i].Recipient.Address, false)
			}
		case *event.Edited:
			for _, n := range e.Drop {
				dropped[n] = true
			}
			for _, to := range e.Add {
				// Replaces is the replaced recipient's index plus 1, or 0. A replacement inherits the quarantine.
				add(to.Address, to.Replaces > 0 && held[to.Replaces-1])
				if to.Replaces > 0 {
					dropped[to.Replaces-1] = true
				}
			}
		case *event.Held:
			for _, n := range e.Recipients {
				held[n] = held[n] || e.Reason == queue.AddedToQuarantine
			}
		case *event.Released:
			for _, n := range e.Recipients {
				delete(held, n)
			}
			if !e.KeepRecipientHolds && len(e.Recipients) == 0 {
				maps.DeleteFunc(held, func(n uint32, _ bool) bool { return !dropped[n] })
			}
		}
	}
	for n, a := range addresses {
		allowed.cleared[a] = allowed.cleared[a] || !held[uint32(n)]
		allowed.quarantined = allowed.quarantined || held[uint32(n)]
	}
	return allowed
}

// privilegesFor returns the privileges that are needed to send the message to an address.
func (d *allowedRecipients) privilegesFor(a mail.Address) (needed []string) {
	cleared, known := d.cleared[a]
	if !known {
		needed = append(needed, api.PrivilegeNewRecipients)
	}
	if d.quarantined && !cleared {
		needed = append(needed, api.PrivilegeReleaseQuarantine)
	}
	return needed
}
