package state

import (
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Phase is the delivery status of a recipient.
type Phase uint8

// The phases. All except Pending, InFlight and Held are final.
const (
	Pending   Phase = 0
	InFlight  Phase = 1
	Delivered Phase = 2
	Failed    Phase = 3
	Expired   Phase = 4
	Removed   Phase = 5
	Bounced   Phase = 6
	Expanded  Phase = 7
	Held      Phase = 8 // held until released, by a policy rule unless it has a Hold; format version 7
)

// IsQueued reports whether the recipient is still queued: pending, in flight or held.
func (p Phase) IsQueued() bool { return p <= InFlight || p == Held }

// Recipient is a recipient with its delivery status.
type Recipient struct {
	mail.Recipient
	Phase Phase `json:"Phase"`
	// Attempt is the number of the latest attempt that claimed this recipient.
	Attempt uint32 `json:"Attempt"`
	// Tries counts the deferrals that were caused by an error.
	Tries uint32 `json:"Tries"`
	// Due is the time of the next attempt for a Pending recipient, or a Held one after its release.
	Due time.Time `json:"Due"`
	// NotBefore, unless zero, is the earliest time of the next transmission. Due is never earlier (PROTOCOL 79).
	NotBefore time.Time `json:"NotBefore,omitzero"`
	// FirstFailed is the time of the first such deferral, or zero.
	FirstFailed time.Time `json:"FirstFailed"`
	// LastFailed is the time of the last such deferral, or zero.
	LastFailed time.Time `json:"LastFailed"`
	// Error, Reply and Host are those of the last outcome.
	Error event.ErrorKind `json:"Error"`
	Reply mail.Reply      `json:"Reply"`
	Host  string          `json:"Host"`
	// Remark is our own comment on Reply. Quote also works for rows from before format version 15.
	Remark string `json:"Remark,omitzero"`
	// InDoubtCount counts the attempts that ended in doubt.
	InDoubtCount uint32 `json:"Doubts"`
	// DoubtCause is the cause of the last of them.
	DoubtCause event.DoubtCause `json:"DoubtCause,omitzero"`
	// WarningCount counts the delay warnings.
	WarningCount uint32 `json:"Warned"`
	Origin
	// Expansion is set once this recipient has been expanded, fully or in part.
	Expansion *Expansion `json:"Expansion"`
	// Hold is set while an operator holds this recipient alone. It is then Held, or still InFlight.
	Hold *Hold `json:"Hold,omitzero"`
	// Reroute is set if an operator has rerouted this recipient alone.
	Reroute *Reroute `json:"Reroute,omitzero"`
}

// Hold is an operator's hold of one recipient. It is immutable.
type Hold struct {
	By     string `json:"By"`
	Reason string `json:"Why"`
}

// Reroute is an operator's routing override for one recipient. It is immutable.
type Reroute struct {
	Hosts []string `json:"Hosts"`
}

// Requeue ends the recipient's attempt, if it has one, and sets the time of the next.
func (r *Recipient) Requeue(due time.Time) {
	r.Phase = Pending
	if r.Hold != nil {
		r.Phase = Held
	}
	r.Due = due
	if r.NotBefore.After(due) {
		r.Due = r.NotBefore
	}
}

// retry makes a pending recipient due at an operator's request.
func (r *Recipient) retry(due time.Time) {
	r.NotBefore = time.Time{}
	r.Due = due
}

// IsQuarantined reports whether a policy rule holds the recipient.
func (r *Recipient) IsQuarantined() bool { return r.Phase == Held && r.Hold == nil }

// Origin describes a recipient that was not in the original envelope.
type Origin struct {
	// Parent is 1 + the index of the recipient that this one replaces, or 0 if it replaces none.
	Parent uint32 `json:"Parent"`
	// Item is an alias's "|command" or "/file" target.
	Item string `json:"Item"`
	// SkipHandling exempts this recipient from the Handling of its parent's Expansion.
	SkipHandling bool `json:"Apart"`
	// Caught is set for the mailbox of a sandbox, and for its members. It needs format version 15.
	Caught bool `json:"Caught,omitzero"`
}

// Expansion records the router that expanded a recipient, and its settings for the results.
type Expansion struct {
	Router   string                `json:"Router"`
	Handling mail.Handling         `json:"Handling"`
	Effect   event.ExpansionEffect `json:"Effect,omitzero"`
}

// countsForRelay reports whether the figures count the recipient as the relay's mail, and not as the application's.
func (r *Recipient) countsForRelay() bool { return r.Copy || r.Caught }

// Complete completes the recipient with a final phase.
func (r *Recipient) Complete(phase Phase) {
	r.Phase = phase
	r.Due = time.Time{}
	r.NotBefore = time.Time{}
	r.Hold = nil
}

// maxReplyTextBytes is how many bytes of a reply's text the status stores. The history has the full text.
const maxReplyTextBytes = 512

// RecordAttempt stores the error, host and reply of the latest attempt.
func (r *Recipient) RecordAttempt(a event.Attempt, kind event.ErrorKind) {
	r.Error = kind
	r.Host = a.Host
	r.Remark = a.Remark
	r.Reply = mail.Reply{Code: a.Reply.Code, Enhanced: a.Reply.Enhanced, Text: a.Reply.Text}
	if len(r.Reply.Text) > maxReplyTextBytes {
		r.Reply.Text = r.Reply.Text[:maxReplyTextBytes]
	}
}

// Quote returns the server's own words in the last outcome, and our remark on them.
func (r *Recipient) Quote() (reply mail.Reply, remark string) {
	return (&event.Attempt{Reply: r.Reply, Remark: r.Remark}).Quote()
}

// ReplyWithRemark returns the last reply as the attempt reported it, with our remark in its text.
func (r *Recipient) ReplyWithRemark() mail.Reply { return event.JoinRemark(r.Reply, r.Remark) }

var phaseNames = [...]string{
	"pending", "in_flight", "delivered", "failed", "expired", "removed", "bounced", "expanded", "held",
}

// String returns the phase's name as operators see it, such as "in_flight".
func (p Phase) String() string {
	if int(p) < len(phaseNames) {
		return phaseNames[p]
	}
	return fmt.Sprintf("phase %d", p)
}
