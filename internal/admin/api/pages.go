package api

import "context"

// EventPageRequest asks for the next events of the history: each once, and those of a message in their
// order. Refusals are not among them.
type EventPageRequest struct {
	// Cursor is that of the page before, of whichever node. The first request has Since instead; without both
	// it begins where the history does.
	Cursor string `json:"cursor,omitempty"`
	Since  *Time  `json:"since,omitempty"`
	// Until, unless nil, leaves out the events from then on.
	Until *Time `json:"until,omitempty"`
	// WaitSeconds is how long the answer may wait for an event; 30 at most.
	WaitSeconds int `json:"wait_seconds,omitempty"`
}

// EventPage has some events, and the place behind them.
type EventPage struct {
	Events []Numbered `json:"events"`
	Cursor string     `json:"cursor"`
	// More: there may be more at once.
	More bool `json:"more"`
	// Missing says which shards did not answer. The cursor keeps their places.
	Missing []string `json:"missing,omitempty"`
}

// Numbered is an event with its number, which no other has, and which is the same at every node: the
// message's id, the place in its history, and that among the recipients whom a record is about.
type Numbered struct {
	Number string `json:"number,omitempty"`
	Event
}

// EventPage asks for the next events.
func (c *Client) EventPage(ctx context.Context, q EventPageRequest) (*EventPage, error) {
	return call[EventPage](ctx, c, "EventPage", &q)
}
