package api

import (
	admin "quorumta/internal/admin/api"
	"quorumta/mail"
)

// Send is a message to be sent: in parts, or as raw.
type Send struct {
	// Key makes it safe to say the same again: the first answer comes back, and one copy goes
	// out. It is known for as long as history is kept. Up to 256 octets.
	Key string `json:"key,omitempty"`
	// From is who writes, as "Shop <billing@shop.example>". Failures are reported there.
	From string `json:"from"`
	// To, Cc and Bcc get the message, in the same form. Bcc is seen by nobody.
	To  []string `json:"to"`
	Cc  []string `json:"cc,omitempty"`
	Bcc []string `json:"bcc,omitempty"`
	// ReplyTo gets the answers instead of From.
	ReplyTo []string `json:"reply_to,omitempty"`
	Subject string   `json:"subject,omitempty"`
	// Text and HTML are the same for different readers. One of them is enough.
	Text string `json:"text,omitempty"`
	HTML string `json:"html,omitempty"`
	// Attachments are files.
	Attachments []Attachment `json:"attachments,omitempty"`
	// Headers are further header fields, as {"List-Unsubscribe": "<https://…>"}.
	Headers map[string]string `json:"headers,omitempty"`
	// Raw is the whole message instead of Subject, Text, HTML, Attachments, Headers and ReplyTo,
	// in base64. Date and Message-ID are added where they are missing.
	Raw []byte `json:"raw,omitempty"`
	// Tags come back with each event of the message, and find it: tag:order=77. Up to 20.
	Tags map[string]string `json:"tags,omitempty"`
	// SendAt has the message wait until then, 30 days at most. MessageCancel takes it back.
	SendAt *admin.Time `json:"send_at,omitempty"`
}

// Batch is one message for each of many recipients, who do not see each other. In Subject, Text, HTML
// and Headers {{name}} stands for a value of the recipient. All else is as in Send.
type Batch struct {
	// Key makes it safe to say the same again: each recipient gets one copy.
	Key         string            `json:"key,omitempty"`
	From        string            `json:"from"`
	ReplyTo     []string          `json:"reply_to,omitempty"`
	Subject     string            `json:"subject,omitempty"`
	Text        string            `json:"text,omitempty"`
	HTML        string            `json:"html,omitempty"`
	Attachments []Attachment      `json:"attachments,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	Tags        map[string]string `json:"tags,omitempty"`
	SendAt      *admin.Time       `json:"send_at,omitempty"`
	// Recipients are up to 1000, each of them once.
	Recipients []BatchRecipient `json:"recipients"`
}

// BatchRecipient gets a message of a batch.
type BatchRecipient struct {
	To string `json:"to"`
	// Values are text, also within HTML.
	Values map[string]string `json:"values,omitempty"`
	// Tags are added to those of the batch.
	Tags map[string]string `json:"tags,omitempty"`
}

// BatchSent says what became of each recipient, in the order of the request.
type BatchSent struct {
	Results []BatchResult `json:"results"`
	// Failed counts the results that have an error.
	Failed int `json:"failed"`
}

// BatchResult is what became of a recipient of a batch.
type BatchResult struct {
	To string `json:"to"`
	// ID names the message, which a majority of the cluster has on disk.
	ID mail.MessageID `json:"id,omitempty"`
	// Repeated: it was here before, under the same key.
	Repeated bool `json:"repeated,omitempty"`
	// Suppressed: the recipient gets nothing.
	Suppressed bool `json:"suppressed,omitempty"`
	// Error is what MessageSend would have answered.
	Error *Failure `json:"error,omitempty"`
}

// Failure says why something was not done.
type Failure struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Cancel takes a message back, for all recipients who have not got it.
type Cancel struct {
	ID mail.MessageID `json:"id"`
}

// Cancelled says that a message is sent no more.
type Cancelled struct {
	// TooLate are recipients who have got it, or may have.
	TooLate []string `json:"too_late"`
}

// Count asks how many messages a search finds, as "tag:campaign=spring since:7d".
type Count struct {
	Query string `json:"query,omitempty"`
	// ByTag is the name of a tag, for each text of which they are counted apart.
	ByTag string `json:"by_tag,omitempty"`
	// Cursor goes on behind an earlier answer.
	Cursor string `json:"cursor,omitempty"`
}

// Counted are numbers of messages.
type Counted struct {
	// Groups are sorted by their text.
	Groups []Group `json:"groups"`
	// Cursor is there where more are to be counted: ask again with it, and add.
	Cursor string `json:"cursor,omitempty"`
	// Missing says what did not answer, so that the numbers may be too low.
	Missing []string `json:"missing,omitempty"`
}

// Group counts the messages that have the same text in a tag.
type Group struct {
	// Text is empty for messages without the tag, and without by_tag.
	Text     string `json:"text"`
	Messages int    `json:"messages"`
	// States count them by their state, as a search has it.
	States map[string]int `json:"states"`
}

// Attachment is a file of a message.
type Attachment struct {
	Name string `json:"name,omitempty"`
	// Type is the media type, as application/pdf.
	Type string `json:"type,omitempty"`
	// Data is the file in base64.
	Data []byte `json:"data"`
	// ContentID makes it a picture within the HTML, which refers to it as <img src="cid:logo">.
	ContentID string `json:"content_id,omitempty"`
}

// Sent says that a majority of the cluster has the message on disk.
type Sent struct {
	// ID names the message from then on. It is empty where a rule of the relay has discarded it.
	ID mail.MessageID `json:"id"`
	// Repeated: it was here before, under the same key.
	Repeated bool `json:"repeated"`
	// Suppressed are recipients who do not get it, for they are suppressed.
	Suppressed []string `json:"suppressed"`
}

// Show asks for a message.
type Show struct {
	ID mail.MessageID `json:"id"`
}

// Shown is a message and all that has happened to it. One that has ended has the state "ended".
type Shown struct {
	Message admin.Message `json:"message"`
	History []Event       `json:"history"`
}

// Search asks for messages by the words of the relay's search, as "maria@campus.example since:2d".
type Search struct {
	Query string `json:"query"`
	// Cursor goes on behind an earlier answer.
	Cursor string `json:"cursor,omitempty"`
	// Limit is at most 1000.
	Limit int `json:"limit,omitempty"`
}

// Follow asks for events.
type Follow struct {
	// Cursor goes on behind an earlier answer; without one it begins with the oldest event that
	// is known. "now" begins with what comes next.
	Cursor string `json:"cursor,omitempty"`
	// Limit is at most 1000, and 100 without it. What happened to several recipients at the same
	// moment comes together, also beyond it.
	Limit int `json:"limit,omitempty"`
	// WaitSeconds is for how long the answer waits where there is nothing yet, at most 60.
	WaitSeconds int `json:"wait_seconds,omitempty"`
}

// Events are the next ones: none is left out, and those of a message come in their order.
type Events struct {
	Events []Event `json:"events"`
	// Cursor is for the next question.
	Cursor string `json:"cursor"`
}

// Event is something that has happened to a message, for one recipient where it is about
// recipients. More kinds and fields may come: ignore what you do not know.
type Event struct {
	// EventID is always the same for this event.
	EventID string `json:"event_id"`
	// Tags are those that the message was sent with.
	Tags map[string]string `json:"tags,omitempty"`
	admin.Event
}

// Suppression is a recipient who gets no mail of the application.
type Suppression struct {
	Address string `json:"address"`
	// Why is for people.
	Why string `json:"why,omitempty"`
	// EventID is what has caused it, if that was an event.
	EventID string     `json:"event_id,omitempty"`
	Since   admin.Time `json:"since"`
	// Until is when it ends by itself; absent: never.
	Until *admin.Time `json:"until,omitempty"`
}

// SuppressionList asks for those who get nothing.
type SuppressionList struct {
	Cursor string `json:"cursor,omitempty"`
	// Limit is at most 1000, and 100 without it.
	Limit int `json:"limit,omitempty"`
}

// Suppressions are sorted by address.
type Suppressions struct {
	Suppressions []Suppression `json:"suppressions"`
	// Cursor asks for the next ones; without one there are none.
	Cursor string `json:"cursor,omitempty"`
}

// SuppressionAdd has an address get no mail of the application any more.
type SuppressionAdd struct {
	Address string      `json:"address"`
	Why     string      `json:"why,omitempty"`
	Until   *admin.Time `json:"until,omitempty"`
}

// SuppressionEnd has an address get mail again.
type SuppressionEnd struct {
	Address string `json:"address"`
}

// WebhookSet has events posted to an address, or changes where they go.
type WebhookSet struct {
	Name string `json:"name"`
	// URL begins with https://.
	URL string `json:"url"`
	// Events are the kinds that are posted; without any: delivered, deferred, failed, expired,
	// bounced, in_doubt, bounce_received and complaint_received.
	Events []string `json:"events,omitempty"`
	// NewSecret draws another secret. For a day posts have the signatures of both.
	NewSecret bool `json:"new_secret,omitempty"`
}

// Webhook is where events are posted to.
type Webhook struct {
	Name   string   `json:"name"`
	URL    string   `json:"url"`
	Events []string `json:"events"`
	// Secret signs what is posted (Standard Webhooks). The answer to WebhookSet alone has it.
	Secret string `json:"secret,omitempty"`
	// Answered is the last answer, At when it came.
	Answered string      `json:"answered,omitempty"`
	At       *admin.Time `json:"at,omitempty"`
}

// WebhookList asks for all of an application.
type WebhookList struct{}

// Webhooks are those of an application.
type Webhooks struct {
	Webhooks []Webhook `json:"webhooks"`
}

// WebhookEnd has nothing posted any more.
type WebhookEnd struct {
	Name string `json:"name"`
}

// WebhookReplay has everything posted again that has happened since a time.
type WebhookReplay struct {
	Name  string     `json:"name"`
	Since admin.Time `json:"since"`
}

// Done is the answer where there is nothing to say.
type Done struct{}
