package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Folder is the former name of Applier.
//
// Deprecated: Use [Applier].
type Folder = Applier

// Fold is the former name of Apply.
//
// Deprecated: Use [Apply].
func Fold(r Reader, w Writer, index, term uint64, e event.Entry) []Result {
	return Apply(r, w, index, term, e)
}

// Fold is the former name of Apply.
//
// Deprecated: Use [Applier.Apply].
func (a *Applier) Fold(r Reader, w Writer, index, term uint64, e event.Entry) []Result {
	return a.Apply(r, w, index, term, e)
}

// Kept is the former name of RetainedContent.
//
// Deprecated: Use [RetainedContent].
type Kept = RetainedContent

// Recaller is the former name of RowCache.
//
// Deprecated: Use [RowCache].
type Recaller = RowCache

// Current is the former name of IsCurrentAttempt.
//
// Deprecated: Use [IsCurrentAttempt].
func Current(r Reader, id mail.MessageID, number uint32, recipients []uint32) bool {
	return IsCurrentAttempt(r, id, number, recipients)
}

// EachKept is the former name of EachRetained.
//
// Deprecated: Use [EachRetained].
func EachKept(r Reader, before time.Time, f func(RetainedContent) bool) {
	EachRetained(r, before, f)
}

// Ended is the former name of EachCompleted.
//
// Deprecated: Use [EachCompleted].
func Ended(r Reader, day uint32, lo, hi mail.MessageID, f func(CompletedMessage) bool) {
	EachCompleted(r, day, lo, hi, f)
}

// First is the former name of FindByDeduplicationKey.
//
// Deprecated: Use [FindByDeduplicationKey].
func First(r Reader, key event.Key) mail.MessageID { return FindByDeduplicationKey(r, key) }

// Forgotten is the former name of IsCursorExpired.
//
// Deprecated: Use [IsCursorExpired].
func Forgotten(r Reader, after ApplicationCursor) bool { return IsCursorExpired(r, after) }

// Goes is the former name of IsDeliverable.
//
// Deprecated: Use [IsDeliverable].
func Goes(r Reader, m *Message) bool { return IsDeliverable(r, m) }

// HasKept is the former name of HasRetained.
//
// Deprecated: Use [HasRetained].
func HasKept(r Reader, before time.Time) (reached bool) { return HasRetained(r, before) }

// HeldBack is the former name of CountHeld.
//
// Deprecated: Use [CountHeld].
func HeldBack(r Reader) (held, suspended uint64) { return CountHeld(r) }

// Open is the former name of EachQueued.
//
// Deprecated: Use [EachQueued].
func Open(r Reader, above mail.MessageID, f func(mail.MessageID) bool) { EachQueued(r, above, f) }

// OpenFrom is the former name of EachQueuedFrom.
//
// Deprecated: Use [EachQueuedFrom].
func OpenFrom(r Reader, lo, hi mail.MessageID, f func(mail.MessageID) bool) {
	EachQueuedFrom(r, lo, hi, f)
}

// Same is the former name of IsUnchanged.
//
// Deprecated: Use [IsUnchanged].
func Same(r Reader, m *Message, recipients []uint32) bool { return IsUnchanged(r, m, recipients) }

// Then is the former name of MessageAt.
//
// Deprecated: Use [MessageAt].
func Then(history []Record, at time.Time) (*Message, bool) { return MessageAt(history, at) }

// ToldSince is the former name of FirstApplicationEventDay.
//
// Deprecated: Use [FirstApplicationEventDay].
func ToldSince(r Reader) uint32 { return FirstApplicationEventDay(r) }

// Untold is the former name of MayHaveEventsAfter.
//
// Deprecated: Use [MayHaveEventsAfter].
func Untold(r Reader, after ApplicationCursor) bool { return MayHaveEventsAfter(r, after) }

// Ended is the former name of Completed.
//
// Deprecated: Use [Applier.Completed].
func (a *Applier) Ended() []mail.MessageID { return a.Completed() }

// Take is the former name of Accept.
//
// Deprecated: Use [Feedback.Accept].
func (f *Feedback) Take(e event.Event) bool { return f.Accept(e) }

// Released is the former name of ReleaseTime.
//
// Deprecated: Use [Message.ReleaseTime].
func (m *Message) Released() time.Time { return m.ReleaseTime() }

// Treatments is the former name of PolicyActions.
//
// Deprecated: Use [Message.PolicyActions].
func (m *Message) Treatments(n uint32) (all []*event.PolicyAction) { return m.PolicyActions(n) }

// WhyHeld is the former name of HoldReason.
//
// Deprecated: Use [Message.HoldReason].
func (m *Message) WhyHeld(n uint32) string { return m.HoldReason(n) }

// Ended is the former name of Expired.
//
// Deprecated: Use [Note.Expired].
func (n *Note) Ended(now time.Time) bool { return n.Expired(now) }

// Past is the former name of CompletedMessage.
//
// Deprecated: Use [CompletedMessage].
type Past = CompletedMessage

// Free is the former name of Claimable.
//
// Deprecated: Use [Claimable].
type Free = Claimable

// Place is the former name of ApplicationCursor.
//
// Deprecated: Use [ApplicationCursor].
type Place = ApplicationCursor

// ToClaim is the former name of LoadClaimable.
//
// Deprecated: Use [LoadClaimable].
func ToClaim(r Reader, id mail.MessageID, recipients []uint32) (Claimable, bool) {
	return LoadClaimable(r, id, recipients)
}

// KeyTime is the former name of DeduplicationTTL.
//
// Deprecated: Use [DeduplicationTTL].
const KeyTime = DeduplicationTTL

// Closed is the former name of EachClosedHistory.
//
// Deprecated: Use [EachClosedHistory].
func Closed(r Reader, f func(mail.MessageID) bool) { EachClosedHistory(r, f) }
