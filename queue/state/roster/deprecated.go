package roster

import (
	"quorumta/mail"
	"quorumta/queue/event"
)

// Open is the former name of IsQueued.
//
// Deprecated: Use [Phase.IsQueued].
func (p Phase) Open() bool { return p.IsQueued() }

// Note is the former name of RecordAttempt.
//
// Deprecated: Use [Recipient.RecordAttempt].
func (r *Recipient) Note(a event.Attempt, kind event.ErrorKind) { r.RecordAttempt(a, kind) }

// Expect is the former name of Reserve.
//
// Deprecated: Use [Roster.Reserve].
func (ro *Roster) Expect(n int) { ro.Reserve(n) }

// Landed is the former name of EachEndedAttempt.
//
// Deprecated: Use [Roster.EachEndedAttempt].
func (ro *Roster) Landed(f func(number uint32)) { ro.EachEndedAttempt(f) }

// Left is the former name of HasLeftAttempt.
//
// Deprecated: Use [Roster.HasLeftAttempt].
func (ro *Roster) Left(n, number uint32) bool { return ro.HasLeftAttempt(n, number) }

// Of is the former name of Bind.
//
// Deprecated: Use [Roster.Bind].
func (ro *Roster) Of(id mail.MessageID, from Source) { ro.Bind(id, from) }
