package queue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// HistoryStart returns the start of the retention period. The history of messages that completed earlier may
// have been deleted.
func (q *Queue) HistoryStart() time.Time { return q.clock.Now().Add(-q.HistoryRetention()) }

// EachHistory calls f with the history of each message in the span, in ID order. staleShards lists the shards whose
// newest records may be missing.
func (q *Queue) EachHistory(ctx context.Context, s query.Span, f func(*query.History) error) (staleShards []uint16, err error) {
	return q.queries.EachHistory(ctx, s, func(h *query.History) error {
		q.decryptPrivateFields(nil, h.Records)
		return f(h)
	})
}

// EachAvailableHistory is like EachHistory, but continues without a shard that does not respond. missing describes the
// shards that failed or may lack the newest records.
func (q *Queue) EachAvailableHistory(ctx context.Context, s query.Span, f func(*query.History) error) (missing []string, err error) {
	return q.queries.EachAvailableHistory(ctx, s, func(h *query.History) error {
		q.decryptPrivateFields(nil, h.Records)
		return f(h)
	})
}

// HistoriesOf returns the records of each message, or none if its ID is unknown.
func (q *Queue) HistoriesOf(ctx context.Context, ids []mail.MessageID) ([][]state.Record, error) {
	histories, err := q.queries.HistoriesOf(ctx, ids)
	for _, records := range histories {
		q.decryptPrivateFields(nil, records)
	}
	return histories, err
}

// NewestIDs returns the IDs of the last count messages before a time, in ascending order.
func (q *Queue) NewestIDs(ctx context.Context, before time.Time, count int) ([]mail.MessageID, error) {
	return q.queries.NewestIDs(ctx, before, count)
}

// ListAt returns the selected messages that were queued at a past time, in ID order, starting after the
// cursor.
func (q *Queue) ListAt(ctx context.Context, at time.Time, s query.Selection, cursor string, limit int) ([]query.PastState, query.Page, error) {
	return q.queries.ListAt(ctx, at, s, cursor, limit)
}

// RecordsAfter returns the history records that follow the per-shard cursors in cursors, and advances the cursors. It
// stops at end unless that is zero. A shard without a cursor starts at since.
func (q *Queue) RecordsAfter(ctx context.Context, cursors map[uint16]query.HistoryCursor, since, end time.Time) (query.HistoryUpdatePage, error) {
	return q.queries.RecordsAfter(ctx, cursors, since, end)
}

// HasContent reports whether the message's content should still be stored: it is queued, or its content is
// retained.
func (q *Queue) HasContent(h *query.History) bool {
	return h.Queued || !q.RetainedUntil(h.Records).IsZero()
}

// ContentAsSubmitted returns the message as its client sent it, with the header edits applied. size is the number of bytes
// that the client sent; anything stored before them is omitted.
func (q *Queue) ContentAsSubmitted(ctx context.Context, h *query.History, size int64) (io.Reader, error) {
	a := h.Accepted()
	var content []byte
	for n := range max(a.Parts, 1) {
		part, err := q.readPart(ctx, a, n)
		if err != nil {
			return nil, err
		}
		content = append(content, part...)
	}
	receivedLen := int64(len(content)) - size // the length of our Received header
	if receivedLen < 0 {
		return nil, errors.Join(leader.ErrDamaged, fmt.Errorf("the content of %s is truncated", a.ID))
	}
	var edits []mail.HeaderEdit
	for _, e := range a.Header {
		if int64(e.Offset) >= receivedLen {
			e.Offset -= uint32(receivedLen)
			edits = append(edits, e)
		}
	}
	return header.ApplyEdits(bytes.NewReader(content[receivedLen:]), edits), nil
}
