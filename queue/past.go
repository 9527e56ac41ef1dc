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
	"quorumta/queue/query"
)

// What reads much of the history; see package query.
type (
	History  = query.History
	Span     = query.Span
	Was      = query.Was
	Mark     = query.Mark
	News     = query.News
	NewsPage = query.NewsPage
)

// ErrEnough is what ends Histories early, without an error.
var ErrEnough = query.ErrEnough

// FirstID is below the ids that are drawn from a time on, and above all earlier ones.
func FirstID(t time.Time) mail.MessageID { return query.FirstID(t) }

// HistoryBegins is from when on the history is whole. What had ended before may be forgotten.
func (q *Queue) HistoryBegins() time.Time { return q.clock.Now().Add(-q.o.History) }

// Histories calls f for the messages of a span, in order of id. stale are shards whose newest records may
// be missing.
func (q *Queue) Histories(ctx context.Context, s Span, f func(*History) error) (stale []uint16, err error) {
	return q.queries.Histories(ctx, s, f)
}

// ListAt lists the chosen messages that were open at a time, in order of id, after the cursor.
func (q *Queue) ListAt(ctx context.Context, at time.Time, s Selection, cursor string, limit int) ([]Was, Page, error) {
	return q.queries.ListAt(ctx, at, s, cursor, limit)
}

// News reads records behind marks, which it moves on, and before an end unless that is zero. A shard
// without a mark begins at since.
func (q *Queue) News(ctx context.Context, marks map[uint16]Mark, since, end time.Time) (NewsPage, error) {
	return q.queries.News(ctx, marks, since, end)
}

// HasContent reports whether the content of a message should be there.
func (q *Queue) HasContent(h *History) bool { return h.Open || !q.KeptUntil(h.Records).IsZero() }

// Sent reads what the client of a message has sent, which had the size, with the changes to its header.
func (q *Queue) Sent(ctx context.Context, h *History, size int64) (io.Reader, error) {
	a := h.Accepted()
	var content []byte
	for n := range max(a.Parts, 1) {
		part, err := q.part(ctx, a, n)
		if err != nil {
			return nil, err
		}
		content = append(content, part...)
	}
	ours := int64(len(content)) - size // our Received
	if ours < 0 {
		return nil, errors.Join(ErrDamaged, fmt.Errorf("the content of %s is truncated", a.ID))
	}
	var edits []mail.HeaderEdit
	for _, e := range a.Header {
		if int64(e.At) >= ours {
			e.At -= uint32(ours)
			edits = append(edits, e)
		}
	}
	return header.Edited(bytes.NewReader(content[ours:]), edits), nil
}
