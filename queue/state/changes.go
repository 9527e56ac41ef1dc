package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/totals"
)

// Change is a change to the counts of mail. The daily totals and the statistics are both sums of Changes, so they
// agree on what is accepted, delivered or failed. A Change follows a recipient's phase rather than an event, so an
// outcome that is repeated or has no effect counts once.
type Change struct {
	ID mail.MessageID
	At time.Time
	// Host is the last host that was tried for a delivered or failed recipient, if any.
	Host string
	// Recipient is the index of the recipient, unless Messages is set. Copy marks a blind copy or the mailbox of a
	// sandbox, which count as the relay's mail.
	Recipient uint32
	Copy      bool
	// Each is -1, 0 or 1. A negative value retracts an earlier Change, as when an alias is replaced by its members.
	Messages, Accepted, Delivered, Failed, Removed, Dropped, Sandboxed int8
}

// sumChanges returns the sums of a message's own changes, and of those of its blind copies.
func sumChanges(changes []Change) (own, copies totals.Counts) {
	for i := range changes {
		c := &changes[i]
		sum := &own
		if c.Copy {
			sum = &copies
		}
		sum.Messages += int64(c.Messages)
		sum.Accepted += int64(c.Accepted)
		sum.Delivered += int64(c.Delivered)
		sum.Failed += int64(c.Failed)
		sum.Removed += int64(c.Removed)
		sum.Dropped += int64(c.Dropped)
		sum.Sandboxed += int64(c.Sandboxed)
	}
	return own, copies
}

// addChange adds a change to the draft.
func (d *draft) addChange(c Change) {
	c.ID = d.id
	c.At = d.at
	d.changes = append(d.changes, c)
}

// addRecipient adds a recipient to the message and counts it.
func (d *draft) addRecipient(r Recipient) {
	d.addChange(Change{Recipient: d.status.recipients.Count(), Copy: r.countsForRelay(), Accepted: 1})
	d.status.recipients.Add(r)
}

// complete gives the queued recipient n its final phase and counts it.
func (d *draft) complete(n uint32, r *Recipient, phase Phase) {
	c := Change{Recipient: n, Copy: r.countsForRelay(), Host: r.Host}
	switch phase {
	case Delivered:
		c.Delivered = 1
	case Removed:
		c.Removed = 1
	case Expanded: // its replacements are counted instead
		c.Accepted = -1
	default:
		c.Failed = 1
	}
	d.addChange(c)
	r.Complete(phase)
}

// completeDelivery completes and counts a recipient of a Delivered event.
func (d *draft) completeDelivery(n uint32, r *Recipient, e *event.Delivered) {
	if !e.Dropped {
		d.complete(n, r, Delivered)
		return
	}
	d.addChange(Change{Recipient: n, Copy: r.countsForRelay(), Dropped: 1})
	r.Complete(Delivered)
}

// completeExpansion completes and counts the recipient of the last part of an expansion.
func (d *draft) completeExpansion(r *Recipient, e *event.Expanded) {
	c := Change{Recipient: e.Recipient, Copy: r.countsForRelay()}
	switch {
	case e.Effect == event.EffectDropped:
		c.Dropped = 1
	case e.Effect == event.EffectSandboxed:
		c.Sandboxed = 1
	case e.Effect == event.EffectNone && e.IntentionallyEmpty: // as before format version 15
		c.Removed = 1
	default:
		c.Accepted = -1
	}
	d.addChange(c)
	r.Complete(Expanded)
}

// retractOutcome retracts the removal or the bounce of recipient n. It ignores other phases.
func (d *draft) retractOutcome(n uint32, r *Recipient) {
	switch r.Phase {
	case Removed:
		d.addChange(Change{Recipient: n, Copy: r.countsForRelay(), Removed: -1})
	case Bounced:
		d.addChange(Change{Recipient: n, Copy: r.countsForRelay(), Host: r.Host, Failed: -1})
	}
}

// retractWithdrawn retracts the acceptance of the removed recipients of a withdrawn message, because its client got a
// temporary failure. The message itself still counts if any recipient had completed before.
func (d *draft) retractWithdrawn() {
	others := 0
	d.status.recipients.Each(func(_ uint32, r *Recipient) {
		if r.Phase != Expanded || (r.Expansion != nil && r.Expansion.Effect >= event.EffectDropped) {
			others++
		}
	})
	for i := range d.changes {
		c := &d.changes[i]
		others -= int(c.Removed)
		c.Accepted -= c.Removed
		c.Removed = 0
	}
	if others == 0 {
		d.addChange(Change{Messages: -1})
	}
}

// lastHosts returns the host of the last deferral of each recipient that has had one.
func lastHosts(history []Record) map[uint32]string {
	hosts := map[uint32]string{}
	for _, r := range history {
		if e, ok := r.Event.(*event.Deferred); ok && e.Error != event.ErrorNone {
			for _, n := range e.Recipients {
				hosts[n] = e.Attempt.Host
			}
		}
	}
	return hosts
}
