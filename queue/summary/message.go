package summary

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Message is the summary of a message's history.
type Message struct {
	Accepted   *event.Accepted
	AcceptedAt time.Time
	// Recipients lists all recipients by the index that events use, including those from aliases and edits. A recipient
	// follows its parent.
	Recipients []Recipient
	// Resends lists the resends of the message, oldest first.
	Resends []*event.Resent
	// Dismissed is set if an operator has dismissed the message, or some of its recipients, as a dead letter.
	Dismissed bool
	// Merged is set if the message is a bounce that was removed because it has been merged with others.
	Merged bool
	// SandboxMailbox is the address that receives the mail of the Sandboxed recipients. It is null if that is dropped.
	SandboxMailbox mail.Address

	// held is set while the whole message is held.
	held bool
}

// Source says how a recipient became part of a message.
type Source uint8

// The sources of recipients.
const (
	FromEnvelope Source = iota
	// FromAlias is a member of an alias or list, or a result of a router that adds copies.
	FromAlias
	// FromSandbox is the mailbox of a sandbox.
	FromSandbox
	// FromEdit is an address that an operator has added, possibly in the place of its parent.
	FromEdit
)

// Recipient is one recipient of a queued or completed message.
type Recipient struct {
	// Child has the address, the DSN parameters and, for a member of an alias, its command or file.
	event.Child
	State  State
	Source Source
	// Parent is 1 plus the index of the recipient that this one replaced, or 0 for none.
	Parent uint32
	// Children lists the recipients that replaced this one. Expansion is its latest expansion, and nil unless a router or
	// a sandbox has expanded it.
	Children  []uint32
	Expansion *event.Expanded
	// Replaced is set if an operator has replaced it with its Children.
	Replaced bool
	// Caught is set for the mailbox of a sandbox and for the recipients that it expands to. They receive the mail of others.
	Caught bool

	// Tries counts the attempts that have a result, including the one that completed the recipient.
	Tries int
	// Last is the latest of them, or the DSN that arrived afterward.
	Last Outcome
	// AfterDelivery is set if State is Bounced because a DSN arrived.
	AfterDelivery bool
	// Doubt is the latest event that left it unknown whether the recipient has a copy, or nil.
	Doubt *event.InDoubt
	// Resent is set if a resend went to this recipient, and Dismissed if an operator has dismissed its failure.
	Resent, Dismissed bool

	// attempt is the number of the latest claim. inFlight is set until that attempt has an outcome.
	attempt  uint32
	inFlight bool
	// held is set while the recipient has a hold of its own.
	held bool
	// doubts counts the attempts with an unknown outcome. inDoubt is set if no later attempt has had a result.
	doubts  int
	inDoubt bool
	// postponedBy is the latest Deferred or Returned event, or nil.
	postponedBy event.Event
	// bounceReceived is set once a DSN has arrived, which can be before the delivery is recorded.
	bounceReceived bool
}

// Outcome is the result of an attempt. The zero value is none.
type Outcome struct {
	Attempt *event.Attempt
	Error   event.ErrorKind
	At      time.Time
}

// New returns the summary of a history, or nil if the history is not that of a message. Without the queue's state it
// cannot tell Deferred from Due, and knows nothing of suspensions; see At.
func New(history []state.Record) *Message {
	if len(history) == 0 || history[0].Event.Kind() != event.KindAccepted {
		return nil // an abandoned ID, or a shared key-value entry
	}
	m := new(Message)
	for _, r := range WithDoubtCauses(history) {
		m.Apply(r)
	}
	return m
}

// At is like New, but takes the states of queued recipients at now from queued, which is nil if the message has
// completed.
func At(history []state.Record, queued *state.Message, now time.Time) *Message {
	m := New(history)
	if m == nil || queued == nil {
		return m
	}
	for n := range min(len(m.Recipients), len(queued.Recipients)) {
		if r := &m.Recipients[n]; r.State.IsQueued() && queued.Recipients[n].Phase.IsQueued() {
			r.State = StateOf(queued, n, now)
			if r.inDoubt && (r.State == Due || r.State == Deferred) {
				r.State = InDoubt
			}
		}
	}
	return m
}

// Origin returns the index of the recipient from which recipient n descends: one of the envelope, or one that an
// operator has added.
func (m *Message) Origin(n uint32) uint32 {
	for m.Recipients[n].Parent > 0 {
		n = m.Recipients[n].Parent - 1
	}
	return n
}

// Aliases returns the indexes of the aliases that led to recipient n, nearest first. They end at an address that the
// sender or an operator gave.
func (m *Message) Aliases(n uint32) []uint32 {
	var aliases []uint32
	for r := &m.Recipients[n]; r.Source == FromAlias || r.Source == FromSandbox; r = &m.Recipients[r.Parent-1] {
		aliases = append(aliases, r.Parent-1)
	}
	return aliases
}

// Names returns the Name of each recipient of a history, by index.
func Names(history []state.Record) []string {
	m := New(history)
	if m == nil {
		return nil
	}
	names := make([]string, len(m.Recipients))
	for n := range names {
		names[n] = m.Recipients[n].Name()
	}
	return names
}

// IsRedundant reports whether the recipient is an alias all of whose members the message already had.
func (r *Recipient) IsRedundant() bool { return r.State == Expanded && len(r.Children) == 0 }

// IsFinal reports whether the recipient stands for itself, rather than for those that have replaced it.
func (r *Recipient) IsFinal() bool { return r.State != Expanded }

// MayBeDelivered reports whether an attempt may have reached the recipient, although State does not say so.
func (r *Recipient) MayBeDelivered() bool {
	unknown := r.Doubt != nil || (r.inFlight && r.wasStopped())
	return unknown && !r.wasDelivered() && r.State != InDoubt
}

// MayBeDuplicate reports whether the recipient has got the message, and may have got it more than once.
func (r *Recipient) MayBeDuplicate() bool { return r.Doubt != nil && r.wasDelivered() }

// wasDelivered reports whether a host has accepted the message for the recipient.
func (r *Recipient) wasDelivered() bool { return r.State == Delivered || r.AfterDelivery }

// wasStopped reports whether an operator has removed or bounced the recipient.
func (r *Recipient) wasStopped() bool {
	return (r.State == Removed || r.State == Bounced) && !r.AfterDelivery
}
