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
func (q *Queue) CountChosen(ctx context.Context, s Selection, by string) (Chosen, error) {
	return q.CountSelected(ctx, s, by)
}

// KeptUntil is the former name of RetainedUntil.
//
// Deprecated: Use [Queue.RetainedUntil].
func (q *Queue) KeptUntil(history []state.Record) time.Time { return q.RetainedUntil(history) }

// News is the former name of RecordsAfter.
//
// Deprecated: Use [Queue.RecordsAfter].
func (q *Queue) News(ctx context.Context, cursors map[uint16]Mark, since, end time.Time) (NewsPage, error) {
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
func (q *Queue) ToldEnd(ctx context.Context, application string) (map[uint16]Place, error) {
	return q.LatestApplicationCursors(ctx, application)
}
