package sendapi

import (
	"quorumta/admin/api"
	"quorumta/mail"
)

// Send is a request to send one message, given either as separate fields or as a raw MIME message.
type Send struct {
	// Key is an idempotency key of up to 256 bytes. Repeating a request with the same key returns the original
	// result and queues no second copy. Keys are remembered for as long as the history is retained.
	Key string `json:"key,omitempty"`
	// From is the sender, such as "Shop <billing@shop.example>". Bounces go to this address.
	From string `json:"from"`
	// To lists the recipients, in the same format as from. Cc and Bcc add more, and Bcc recipients do not
	// appear in the header.
	To  []string `json:"to"`
	Cc  []string `json:"cc,omitempty"`
	Bcc []string `json:"bcc,omitempty"`
	// ReplyTo lists the addresses that replies should go to.
	ReplyTo []string `json:"reply_to,omitempty"`
	Subject string   `json:"subject,omitempty"`
	// Text is the plain-text body. Provide it, the HTML body, or both.
	Text string `json:"text,omitempty"`
	HTML string `json:"html,omitempty"`
	// Attachments are the attached files and inline images.
	Attachments []Attachment `json:"attachments,omitempty"`
	// Headers are additional header fields, such as {"List-Unsubscribe": "<https://…>"}.
	Headers map[string]string `json:"headers,omitempty"`
	// Raw is a complete MIME message in base64. It cannot be combined with subject, text, html, attachments,
	// headers or reply_to. Date and Message-ID are added if they are missing.
	Raw []byte `json:"raw,omitempty"`
	// Tags are up to 20 labels that are returned with each event and can be searched for, as in tag:order=77.
	Tags map[string]string `json:"tags,omitempty"`
	// SendAt schedules the message, at most 30 days ahead. Use MessageCancel to cancel it.
	SendAt *api.Time `json:"send_at,omitempty"`
}

// Batch is a request to send a separate message to each of many recipients. In subject, text, html and
// headers, {{name}} is replaced with the recipient's value for that name. Other fields are the same as in
// Send.
type Batch struct {
	// Key is an idempotency key. If you repeat the request, each recipient still gets only one copy.
	Key         string            `json:"key,omitempty"`
	From        string            `json:"from"`
	ReplyTo     []string          `json:"reply_to,omitempty"`
	Subject     string            `json:"subject,omitempty"`
	Text        string            `json:"text,omitempty"`
	HTML        string            `json:"html,omitempty"`
	Attachments []Attachment      `json:"attachments,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	Tags        map[string]string `json:"tags,omitempty"`
	SendAt      *api.Time         `json:"send_at,omitempty"`
	// Recipients lists up to 1000 distinct recipients.
	Recipients []BatchRecipient `json:"recipients"`
}

// BatchRecipient is one recipient of a batch.
type BatchRecipient struct {
	To string `json:"to"`
	// Values fill the placeholders. They are plain text, and are escaped in the HTML body.
	Values map[string]string `json:"values,omitempty"`
	// Tags are added to the tags of the batch.
	Tags map[string]string `json:"tags,omitempty"`
}

// BatchSent holds one result per recipient, in the order of the request.
type BatchSent struct {
	Results []BatchResult `json:"results"`
	// Failed counts the results that have an error.
	Failed int `json:"failed"`
}

// BatchResult is the result for one recipient of a batch.
type BatchResult struct {
	To string `json:"to"`
	// ID identifies the message, which a majority of the cluster has stored on disk.
	ID mail.MessageID `json:"id,omitempty"`
	// Repeated is true if the message had already been accepted with the same idempotency key.
	Repeated bool `json:"repeated,omitempty"`
	// Suppressed is true if nothing was sent because the recipient is suppressed.
	Suppressed bool `json:"suppressed,omitempty"`
	// Error is the error that MessageSend would have returned.
	Error *Failure `json:"error,omitempty"`
	// RetryAfter is the Retry-After of that error, in seconds. It is absent if a retry cannot succeed.
	RetryAfter int `json:"retry_after,omitempty"`
}

// Failure is an error code and its description.
type Failure struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Cancel is a request to cancel a message for all recipients who have not received it yet.
type Cancel struct {
	ID mail.MessageID `json:"id"`
}

// Cancelled confirms that no further delivery will be attempted.
type Cancelled struct {
	// TooLate lists the recipients who have already received the message, or may have.
	TooLate []string `json:"too_late"`
}

// Count is a request to count the messages that match a search, such as "tag:campaign=spring since:7d".
type Count struct {
	Query string `json:"query,omitempty"`
	// ByTag groups the counts by the value of this tag.
	ByTag string `json:"by_tag,omitempty"`
	// Cursor continues from a previous response.
	Cursor string `json:"cursor,omitempty"`
}

// Counted holds message counts.
type Counted struct {
	// Groups are sorted by tag value.
	Groups []Group `json:"groups"`
	// Cursor is present if the count is incomplete. Repeat the request with it and add up the results.
	Cursor string `json:"cursor,omitempty"`
	// Missing describes the shards that did not respond. If it is present, the counts may be too low.
	Missing []string `json:"missing,omitempty"`
}

// Group counts the messages that have the same tag value.
type Group struct {
	// Text is the tag value. It is empty for messages without the tag, or if by_tag was not given.
	Text     string `json:"text"`
	Messages int    `json:"messages"`
	// States counts the messages by state, using the same states as search results.
	States map[string]int `json:"states"`
}

// Attachment is an attached file or inline image.
type Attachment struct {
	Name string `json:"name,omitempty"`
	// Type is the media type, such as application/pdf.
	Type string `json:"type,omitempty"`
	// Data is the content of the file in base64.
	Data []byte `json:"data"`
	// ContentID makes the file an inline image, which the HTML can refer to as in <img src="cid:logo">.
	ContentID string `json:"content_id,omitempty"`
}

// Sent confirms that a majority of the cluster has stored the message on disk.
type Sent struct {
	// ID identifies the message. It is empty if one of the relay's rules discarded the message.
	ID mail.MessageID `json:"id"`
	// Repeated is true if the message had already been accepted with the same idempotency key.
	Repeated bool `json:"repeated"`
	// Suppressed lists the recipients who were omitted because they are suppressed.
	Suppressed []string `json:"suppressed"`
}

// Show is a request for one message and its history.
type Show struct {
	ID mail.MessageID `json:"id"`
}

// Shown is a message and its history. A completed message has the state "ended".
type Shown struct {
	Message api.Message `json:"message"`
	History []Event     `json:"history"`
	// Recipients has the state of each recipient, why it has got no mail, and whether it may have a duplicate.
	Recipients []api.RecipientState `json:"recipients"`
	// Stale is set if the message's shard has no quorum, so that its latest state is unknown.
	Stale bool `json:"stale,omitempty"`
}

// Search is a request to find messages using the relay's search syntax, such as "maria@campus.example
// since:2d".
type Search struct {
	Query string `json:"query"`
	// Cursor continues from a previous response.
	Cursor string `json:"cursor,omitempty"`
	// Limit is the page size: at most 1000, and 100 by default.
	Limit int `json:"limit,omitempty"`
}

// Follow is a request for the next events.
type Follow struct {
	// Cursor continues from a previous response. Omit it to start with the oldest retained event, or use "now"
	// to receive only future events.
	Cursor string `json:"cursor,omitempty"`
	// Limit is the page size: at most 1000, and 100 by default. Simultaneous events for several recipients are
	// returned together, even if that exceeds the limit.
	Limit int `json:"limit,omitempty"`
	// WaitSeconds is how long to wait if there are no events yet, at most 60.
	WaitSeconds int `json:"wait_seconds,omitempty"`
}

// Events is a page of events. No event is skipped, and the events of a message are in order.
type Events struct {
	Events []Event `json:"events"`
	// Cursor is the cursor for the next request.
	Cursor string `json:"cursor"`
	// Stale is set if a shard has no quorum, so that its latest events are unknown. The cursor does not skip them.
	Stale bool `json:"stale,omitempty"`
}

// Event describes something that happened to a message, or to one of its recipients. Event types and fields
// may be added, so ignore those that you do not recognize.
type Event struct {
	// EventID is a stable identifier that you can use to detect duplicates.
	EventID string `json:"event_id"`
	// Tags are the tags that the message was sent with.
	Tags map[string]string `json:"tags,omitempty"`
	// ResentOf is the original message, in every event of a copy that an operator has resent.
	ResentOf mail.MessageID `json:"resent_of,omitempty"`
	api.Event
}

// Suppression is an address that receives no mail from the application.
type Suppression struct {
	Address string `json:"address"`
	// A human-readable reason.
	Reason string `json:"why,omitempty"`
	// EventID identifies the event that caused the suppression, if any.
	EventID string   `json:"event_id,omitempty"`
	Since   api.Time `json:"since"`
	// Until is when the suppression expires. If it is absent, the suppression is permanent.
	Until *api.Time `json:"until,omitempty"`
}

// SuppressionList is a request for the application's suppressions.
type SuppressionList struct {
	Cursor string `json:"cursor,omitempty"`
	// Limit is the page size: at most 1000, and 100 by default.
	Limit int `json:"limit,omitempty"`
}

// Suppressions is a page of suppressions, sorted by address.
type Suppressions struct {
	Suppressions []Suppression `json:"suppressions"`
	// Cursor requests the next page. It is absent on the last page.
	Cursor string `json:"cursor,omitempty"`
	// Stale is set if a shard has no quorum, so that the latest changes are unknown.
	Stale bool `json:"stale,omitempty"`
}

// SuppressionAdd is a request to stop sending the application's mail to an address.
type SuppressionAdd struct {
	Address string    `json:"address"`
	Reason  string    `json:"why,omitempty"`
	Until   *api.Time `json:"until,omitempty"`
}

// SuppressionEnd is a request to remove a suppression.
type SuppressionEnd struct {
	Address string `json:"address"`
}

// WebhookSet is a request to create or update a webhook.
type WebhookSet struct {
	Name string `json:"name"`
	// URL must start with https://.
	URL string `json:"url"`
	// Events lists the event types to post. The default is delivered, deferred, failed, expired, bounced,
	// in_doubt, bounce_received and complaint_received.
	Events []string `json:"events,omitempty"`
	// NewSecret rotates the signing secret. For 24 hours, requests are signed with both the old and the new
	// secret.
	NewSecret bool `json:"new_secret,omitempty"`
}

// Webhook is an endpoint that events are posted to.
type Webhook struct {
	Name   string   `json:"name"`
	URL    string   `json:"url"`
	Events []string `json:"events"`
	// Secret is the signing secret (Standard Webhooks). Only WebhookSet returns it.
	Secret string `json:"secret,omitempty"`
	// The endpoint's most recent response. At is its time.
	LastResponse string    `json:"answered,omitempty"`
	At           *api.Time `json:"at,omitempty"`
	// Waiting is the number of messages whose events await a retry, even if later events have been accepted.
	Waiting int `json:"waiting,omitempty"`
	// Failure is the response to the oldest event that awaits a retry.
	Failure string `json:"failure,omitempty"`
}

// WebhookList is a request for the application's webhooks.
type WebhookList struct{}

// Webhooks lists the application's webhooks.
type Webhooks struct {
	Webhooks []Webhook `json:"webhooks"`
	// Stale is set if a shard has no quorum, so that the latest changes are unknown.
	Stale bool `json:"stale,omitempty"`
}

// WebhookEnd is a request to delete a webhook.
type WebhookEnd struct {
	Name string `json:"name"`
}

// WebhookReplay is a request to post all events since a given time again.
type WebhookReplay struct {
	Name  string   `json:"name"`
	Since api.Time `json:"since"`
}

// Done is the empty response of a successful request.
type Done struct{}
