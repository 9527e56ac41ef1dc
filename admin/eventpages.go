package admin

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/query"
	"quorumta/queue/summary"
)

const (
	// maxEventWait limits how long a page request waits for an event, and eventPollInterval is how often it checks
	// meanwhile.
	maxEventWait      = 30 * time.Second
	eventPollInterval = 250 * time.Millisecond
	// assumedLag is how far behind a replica with no new events is assumed to be.
	assumedLag = time.Minute
)

// eventCursor is a client's position in the history.
type eventCursor struct {
	// Since is the starting time for shards that have no entry in Positions. All events before CompleteFrom have been
	// read. Both are in Unix milliseconds.
	Since        int64                          `json:"since"`
	CompleteFrom int64                          `json:"whole"`
	Positions    map[uint16]query.HistoryCursor `json:"marks"`
}

// String encodes the cursor as base64url JSON.
func (c *eventCursor) String() string {
	text, _ := json.Marshal(c) // numbers and IDs always encode
	return base64.RawURLEncoding.EncodeToString(text)
}

// parseCursor decodes the request's cursor, or creates an initial one. It fails if the cursor is invalid or if
// events after it may have expired.
func (s *messageReader) parseCursor(q *api.EventPageRequest) (*eventCursor, error) {
	c := &eventCursor{Positions: map[uint16]query.HistoryCursor{}}
	if q.Cursor == "" {
		c.CompleteFrom = s.queue.HistoryStart().UnixMilli()
		if q.Since != nil {
			c.Since = max(q.Since.UnixMilli(), 0)
		}
		c.CompleteFrom = max(c.CompleteFrom, c.Since)
		return c, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(q.Cursor)
	valid := err == nil && json.Unmarshal(text, c) == nil && c.Positions != nil
	for _, m := range c.Positions {
		_, err := mail.ParseMessageID(string(m.Next))
		valid = valid && (m.Next == "" || err == nil)
	}
	if !valid {
		return nil, invalidArgumentf("invalid event cursor; use the cursor returned with the previous page")
	}
	// The history expires in whole days, and only once they are older than keep.history.
	if historyStart := s.queue.HistoryStart().Truncate(24 * time.Hour); c.CompleteFrom < historyStart.UnixMilli() {
		return nil, failedPreconditionf("events after this cursor may have expired, because the history begins on %s; start again without a cursor and deduplicate the events by number",
			historyStart.UTC().Format(time.DateOnly))
	}
	return c, nil
}

// eventPage returns the events after the request's cursor. If there are none, it waits up to the requested
// time.
func (s *messageReader) eventPage(ctx context.Context, q *api.EventPageRequest) (*api.EventPage, error) {
	cursor, err := s.parseCursor(q)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(min(time.Duration(q.WaitSeconds)*time.Second, maxEventWait))
	for {
		queryTime := s.queue.Now()
		page, err := s.queue.RecordsAfter(ctx, cursor.Positions, time.UnixMilli(cursor.Since), timeOrZero(q.Until))
		if err != nil {
			return nil, err
		}
		// Every shard has been read to its end, so the cursor is complete up to the replicas' assumed lag.
		if !page.More && len(page.Unresponsive) == 0 && q.Until == nil {
			cursor.CompleteFrom = max(cursor.CompleteFrom, queryTime.Add(-assumedLag).UnixMilli())
		}
		if len(page.Updates) > 0 || !time.Now().Before(deadline) {
			return &api.EventPage{Events: s.numberedEvents(ctx, page.Updates), Cursor: cursor.String(), More: page.More, Missing: page.Unresponsive}, nil
		}
		if page.More && q.Until == nil {
			continue
		}
		select {
		case <-time.After(eventPollInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// eventNumber returns the number of an event from the indexes of its record in the history, and of itself in that record.
func eventNumber(id mail.MessageID, record, index int) string {
	return fmt.Sprintf("%s.%d.%d", id, record, index)
}

// numberedEvents converts new records to API events, each with a unique number.
func (s *messageReader) numberedEvents(ctx context.Context, list []query.HistoryUpdate) []api.NumberedEvent {
	events := []api.NumberedEvent{}
	for _, n := range list {
		view := s.messageView(ctx, n.History.Records, nil)
		records := view.History
		to := summary.Names(records)
		for stored := n.First; stored < n.End; stored++ {
			i, visible := view.RecordIndex(stored)
			if !visible {
				continue
			}
			for j, e := range visibleEvents(ctx, records[i], to) {
				events = append(events, api.NumberedEvent{Number: eventNumber(records[0].ID, i, j), Event: e})
			}
		}
	}
	return events
}
