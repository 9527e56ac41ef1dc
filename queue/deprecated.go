package queue

import (
	"context"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

// Office is the former name of Leader.
//
// Deprecated: Use [Leader].
type Office = Leader

// ErrNotInOffice is the former name of ErrLeadershipLost.
//
// Deprecated: Use [ErrLeadershipLost].
var ErrNotInOffice = ErrLeadershipLost

// Offices is the former name of RunLeaders.
//
// Deprecated: Use [Queue.RunLeaders].
func (q *Queue) Offices(ctx context.Context, f func(context.Context, *Leader)) error {
	return q.RunLeaders(ctx, f)
}

// Claiming is the former name of PendingClaim.
//
// Deprecated: Use [PendingClaim].
type Claiming = PendingClaim

// BeginOnce is the former name of BeginDeduplicated.
//
// Deprecated: Use [Queue.BeginDeduplicated].
func (q *Queue) BeginOnce(ctx context.Context, f *Fingerprint, prefix func(mail.MessageID) []byte) (*Upload, error) {
	return q.BeginDeduplicated(ctx, f, prefix)
}

// CountChosen is the former name of CountSelected.
//
// Deprecated: Use [Queue.CountSelected].
func (q *Queue) CountChosen(ctx context.Context, s Selection, by string) (SelectionCounts, error) {
	return q.CountSelected(ctx, s, by)
}

// KeptUntil is the former name of RetainedUntil.
//
// Deprecated: Use [Queue.RetainedUntil].
func (q *Queue) KeptUntil(history []state.Record) time.Time { return q.RetainedUntil(history) }

// News is the former name of RecordsAfter.
//
// Deprecated: Use [Queue.RecordsAfter].
func (q *Queue) News(ctx context.Context, cursors map[uint16]HistoryCursor, since, end time.Time) (HistoryUpdatePage, error) {
	return q.RecordsAfter(ctx, cursors, since, end)
}

// NoteRoom is the former name of NoteCapacity.
//
// Deprecated: Use [Queue.NoteCapacity].
func (q *Queue) NoteRoom() int { return q.NoteCapacity() }

// Noted is the former name of LookupNote.
//
// Deprecated: Use [Queue.LookupNote].
func (q *Queue) Noted(key string) (Note, bool) { return q.LookupNote(key) }

// Past is the former name of LocalHistory.
//
// Deprecated: Use [Queue.LocalHistory].
func (q *Queue) Past(id mail.MessageID) []state.Record { return q.LocalHistory(id) }

// ToldEnd is the former name of LatestApplicationCursors.
//
// Deprecated: Use [Queue.LatestApplicationCursors].
func (q *Queue) ToldEnd(ctx context.Context, application string) (map[uint16]ApplicationCursor, error) {
	return q.LatestApplicationCursors(ctx, application)
}

// Told is the former name of ApplicationEvent.
//
// Deprecated: Use [ApplicationEvent].
type Told = ApplicationEvent

// Place is the former name of ApplicationCursor.
//
// Deprecated: Use [ApplicationCursor].
type Place = ApplicationCursor

// Wish is the former name of EditRequest.
//
// Deprecated: Use [EditRequest].
type Wish = EditRequest

// Was is the former name of PastState.
//
// Deprecated: Use [PastState].
type Was = PastState

// Mark is the former name of HistoryCursor.
//
// Deprecated: Use [HistoryCursor].
type Mark = HistoryCursor

// News is the former name of HistoryUpdate.
//
// Deprecated: Use [HistoryUpdate].
type News = HistoryUpdate

// NewsPage is the former name of HistoryUpdatePage.
//
// Deprecated: Use [HistoryUpdatePage].
type NewsPage = HistoryUpdatePage

// Chosen is the former name of SelectionCounts.
//
// Deprecated: Use [SelectionCounts].
type Chosen = SelectionCounts

// Counted is the former name of AttemptStats.
//
// Deprecated: Use [AttemptStats].
type Counted = AttemptStats

// Act is the former name of Action.
//
// Deprecated: Use [Action].
type Act = Action

// ActHold is the former name of ActionHold.
//
// Deprecated: Use [ActionHold].
const ActHold = ActionHold

// ActRelease is the former name of ActionRelease.
//
// Deprecated: Use [ActionRelease].
const ActRelease = ActionRelease

// ActRetry is the former name of ActionRetry.
//
// Deprecated: Use [ActionRetry].
const ActRetry = ActionRetry

// ActRemove is the former name of ActionRemove.
//
// Deprecated: Use [ActionRemove].
const ActRemove = ActionRemove

// ActResume is the former name of ActionResume.
//
// Deprecated: Use [ActionResume].
const ActResume = ActionResume

// ActReroute is the former name of ActionReroute.
//
// Deprecated: Use [ActionReroute].
const ActReroute = ActionReroute

// Text is the former name of ContentPrefix.
//
// Deprecated: Use [Queue.ContentPrefix].
func (q *Queue) Text(ctx context.Context, id mail.MessageID, maxBytes int) (text []byte, whole bool, err error) {
	return q.ContentPrefix(ctx, id, maxBytes)
}

// ErrUnsettled is the former name of ErrCommitUnknown.
//
// Deprecated: Use [ErrCommitUnknown].
const ErrUnsettled = ErrCommitUnknown

// ErrForgotten is the former name of ErrCursorExpired.
//
// Deprecated: Use [ErrCursorExpired].
var ErrForgotten = ErrCursorExpired

// ErrEnough is the former name of ErrStopScan.
//
// Deprecated: Use [ErrStopScan].
var ErrEnough = ErrStopScan

// ErrNoteHere is the former name of ErrNoteLocalOnly.
//
// Deprecated: Use [ErrNoteLocalOnly].
var ErrNoteHere = ErrNoteLocalOnly

// ErrNoteNoRoom is the former name of ErrNoteStoreFull.
//
// Deprecated: Use [ErrNoteStoreFull].
var ErrNoteNoRoom = ErrNoteStoreFull
