package api

import (
	"context"

	"quorumta/mail"
)

// EventsRequest requests a stream of message events.
type EventsRequest struct {
	ID     mail.MessageID `json:"id,omitempty"`
	Follow bool           `json:"follow,omitempty"`
	// Since, Until, Recipient, Sender and Application filter the events. If any is set, events are in chronological order,
	// and Follow without Since starts now.
	Since       *Time  `json:"since,omitempty"`
	Until       *Time  `json:"until,omitempty"`
	Recipient   string `json:"recipient,omitempty"`
	Sender      string `json:"sender,omitempty"`
	Application string `json:"application,omitempty"`
	// Numbered requests the events in chronological order with their numbers, and without rejections, like an
	// EventPage. It cannot be combined with Follow.
	Numbered bool `json:"numbered,omitempty"`
	// Chronological streams include the rejections of all reachable nodes. Rejections requests only rejections,
	// and ends with an error if a node did not respond.
	Rejections bool `json:"refused,omitempty"`
}

// NumberedEvents is like Events, with the number of each event and without rejections.
func (c *Client) NumberedEvents(ctx context.Context, q EventsRequest, f func(*NumberedEvent) error) error {
	q.Numbered = true
	return c.Stream(ctx, ProcEvents, q, f)
}
