package api

import "quorumta/mail"

// EventsRequest asks for histories.
type EventsRequest struct {
	ID     mail.MessageID `json:"id,omitempty"`
	Follow bool           `json:"follow,omitempty"`
	// Since and Until bound when it happened, Recipient and Sender to whom and whose mail. With any
	// of them events come in the order of time, and Follow without Since begins now.
	Since     *Time  `json:"since,omitempty"`
	Until     *Time  `json:"until,omitempty"`
	Recipient string `json:"recipient,omitempty"`
	Sender    string `json:"sender,omitempty"`
	// In the order of time, what nodes in reach have refused is among the events. Refused asks for that
	// alone, and fails at its end where a node did not answer.
	Refused bool `json:"refused,omitempty"`
}
