package api

import "quorumta/mail"

// EventsRequest requests a stream of message events.
type EventsRequest struct {
	ID     mail.MessageID `json:"id,omitempty"`
	Follow bool           `json:"follow,omitempty"`
	// Since, Until, Recipient and Sender filter the events. If any is set, events are in chronological order,
	// and Follow without Since starts now.
	Since     *Time  `json:"since,omitempty"`
	Until     *Time  `json:"until,omitempty"`
	Recipient string `json:"recipient,omitempty"`
	Sender    string `json:"sender,omitempty"`
	// Chronological streams include the rejections of all reachable nodes. Rejections requests only rejections,
	// and ends with an error if a node did not respond.
	Rejections bool `json:"refused,omitempty"`
}
