package query

import (
	"context"
	"time"

	"quorumta/queue/state"
)

// Asker is the former name of Client.
//
// Deprecated: Use [Client].
type Asker = Client

// Told is the former name of ApplicationEvent.
//
// Deprecated: Use [ApplicationEvent].
type Told = ApplicationEvent

// ToldEnd is the former name of LatestApplicationCursors.
//
// Deprecated: Use [Client.LatestApplicationCursors].
func (qc *Client) ToldEnd(ctx context.Context, application string) (map[uint16]state.ApplicationCursor, error) {
	return qc.LatestApplicationCursors(ctx, application)
}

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

// News is the former name of RecordsAfter.
//
// Deprecated: Use [Client.RecordsAfter].
func (qc *Client) News(ctx context.Context, cursors map[uint16]HistoryCursor, since, end time.Time) (HistoryUpdatePage, error) {
	return qc.RecordsAfter(ctx, cursors, since, end)
}

// Chosen is the former name of SelectionCounts.
//
// Deprecated: Use [SelectionCounts].
type Chosen = SelectionCounts

// CountChosen is the former name of CountSelected.
//
// Deprecated: Use [Client.CountSelected].
func (qc *Client) CountChosen(ctx context.Context, s Selection, by string) (SelectionCounts, error) {
	return qc.CountSelected(ctx, s, by)
}

// Counted is the former name of AttemptStats.
//
// Deprecated: Use [AttemptStats].
type Counted = AttemptStats

// ErrForgotten is the former name of ErrCursorExpired.
//
// Deprecated: Use [ErrCursorExpired].
var ErrForgotten = ErrCursorExpired

// ErrEnough is the former name of ErrStopScan.
//
// Deprecated: Use [ErrStopScan].
var ErrEnough = ErrStopScan
