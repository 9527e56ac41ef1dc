package api

// EventPageRequest requests the next page of the history. Each event is returned once, and those of a message
// in order. Rejections are not included.
type EventPageRequest struct {
	// Cursor comes from the previous page, from any node. The first request may set Since instead; by default
	// it starts at the beginning of the history.
	Cursor string `json:"cursor,omitempty"`
	Since  *Time  `json:"since,omitempty"`
	// Until, if set, excludes events at or after that time.
	Until *Time `json:"until,omitempty"`
	// WaitSeconds is how long to wait for an event, at most 30.
	WaitSeconds int `json:"wait_seconds,omitempty"`
}

// EventPage holds a page of events and the cursor that follows it.
type EventPage struct {
	Events []NumberedEvent `json:"events"`
	Cursor string          `json:"cursor"`
	// More means that further events may be available immediately.
	More bool `json:"more"`
	// Missing lists the shards that did not respond. The cursor keeps their positions.
	Missing []string `json:"missing,omitempty"`
}

// NumberedEvent is an event with a unique number that is the same on every node. It consists of the message ID, the
// record's index in the history, and the event's index within the record.
type NumberedEvent struct {
	Number string `json:"number,omitempty"`
	Event
}
