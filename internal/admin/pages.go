package admin

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/mail"
	"quorumta/queue"
)

const (
	// mostWait bounds how long a page waits for an event, and lookEvery is how often it looks meanwhile.
	mostWait  = 30 * time.Second
	lookEvery = 250 * time.Millisecond
	// lagging is how far a replica is taken to be behind that has nothing new.
	lagging = time.Minute
)

// eventCursor is how far somebody has read the history.
type eventCursor struct {
	// Since is where a shard begins that has no mark, and Whole a time before which all was read; both in
	// milliseconds since 1970.
	Since int64                 `json:"since"`
	Whole int64                 `json:"whole"`
	Marks map[uint16]queue.Mark `json:"marks"`
}

func (c *eventCursor) String() string {
	text, _ := json.Marshal(c) // numbers and ids can be encoded
	return base64.RawURLEncoding.EncodeToString(text)
}

// cursorOf is where a request begins.
func (s *Server) cursorOf(q *api.EventPageRequest) (*eventCursor, error) {
	c := &eventCursor{Marks: map[uint16]queue.Mark{}}
	if q.Cursor == "" {
		c.Whole = s.queue.HistoryBegins().UnixMilli()
		if q.Since != nil {
			c.Since = max(q.Since.UnixMilli(), 0)
		}
		c.Whole = max(c.Whole, c.Since)
		return c, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(q.Cursor)
	sound := err == nil && json.Unmarshal(text, c) == nil && c.Marks != nil
	for _, m := range c.Marks {
		_, err := mail.ParseMessageID(string(m.Next))
		sound = sound && (m.Next == "" || err == nil)
	}
	if !sound {
		return nil, invalid("invalid event cursor; use the cursor returned with the previous page")
	}
	// The history goes by whole days, and none that is younger than keep.history.
	if begins := s.queue.HistoryBegins().Truncate(24 * time.Hour); c.Whole < begins.UnixMilli() {
		return nil, refused("events after this cursor may have expired, because the history begins on %s; start again without a cursor and deduplicate the events by number",
			begins.UTC().Format(time.DateOnly))
	}
	return c, nil
}

func (s *Server) eventPage(ctx context.Context, q *api.EventPageRequest) (*api.EventPage, error) {
	c, err := s.cursorOf(q)
	if err != nil {
		return nil, err
	}
	over := time.Now().Add(min(time.Duration(q.WaitSeconds)*time.Second, mostWait))
	for {
		asked := s.queue.Time()
		page, err := s.queue.News(ctx, c.Marks, time.UnixMilli(c.Since), timeOf(q.Until))
		if err != nil {
			return nil, err
		}
		if !page.More && len(page.Silent) == 0 && q.Until == nil {
			c.Whole = max(c.Whole, asked.Add(-lagging).UnixMilli())
		}
		if len(page.List) > 0 || !time.Now().Before(over) {
			return &api.EventPage{Events: numbered(page.List), Cursor: c.String(), More: page.More, Missing: page.Silent}, nil
		}
		if page.More && q.Until == nil {
			continue
		}
		select {
		case <-time.After(lookEvery):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// numbered are the events of new records.
func numbered(list []queue.News) []api.Numbered {
	events := []api.Numbered{}
	for _, n := range list {
		records := n.History.Records
		to := recipients(records)
		for i := n.First; i < n.End; i++ {
			for j, e := range flatten(records[i], to) {
				events = append(events, api.Numbered{Number: fmt.Sprintf("%s.%d.%d", records[0].ID, i, j), Event: e})
			}
		}
	}
	return events
}
