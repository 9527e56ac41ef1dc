package api

import (
	"context"

	"quorumta/mail"
)

// SearchRequest asks for messages, open ones and those that have ended.
type SearchRequest struct {
	// Query is what somebody typed, in the language of package queue/search/words: words are
	// joined by "and", and their form says what they are. "" finds all.
	Query string `json:"query"`
	// Cursor is that of the answer before; "" begins with the newest message.
	Cursor string `json:"cursor,omitempty"`
	// Limit is at most 1,000; 0 means 100.
	Limit int `json:"limit,omitempty"`
	// Zone is the reader's, for times in the query: "Europe/Berlin" or "+01:00". "" is UTC.
	Zone string `json:"zone,omitempty"`
}

// Search is what was found, newest first.
type Search struct {
	Messages []Found `json:"messages"`
	// Cursor goes on with older messages; "" says that there are no more. An answer that has few
	// messages or none can have one: it came after the few seconds that a search may take.
	Cursor string `json:"cursor,omitempty"`
	// Missing says what did not answer, or may not know the newest, and why.
	Missing []string `json:"missing,omitempty"`
	// Since is how far back the history goes: what ended before is forgotten.
	Since *Time `json:"since,omitempty"`
	// Understood is what each word of the query was taken as.
	Understood []string `json:"understood"`
	// OnlyRefused: the query asks for refusals, which RefusalSearch finds.
	OnlyRefused bool `json:"only_refused,omitempty"`
}

// Found is a message that was found.
type Found struct {
	ID mail.MessageID `json:"id"`
	// At is when it was accepted.
	At Time `json:"at"`
	// State is due, deferred, sending, in doubt or held of an open message, and delivered, failed,
	// expired, bounced or removed of one that has ended: the worst that became of a recipient.
	State string `json:"state"`
	// From is the envelope's sender, "" for a report.
	From    string `json:"from"`
	Subject string `json:"subject,omitempty"`
	// To has up to three recipients, those first that were looked for; Recipients counts all.
	To         []string `json:"to"`
	Recipients int      `json:"recipients"`
	// Host, Reply and Replied are the last answer: whose, what, and when.
	Host    string `json:"host,omitempty"`
	Reply   string `json:"reply,omitempty"`
	Replied *Time  `json:"replied,omitempty"`
	// Next is when it is tried next.
	Next *Time `json:"next,omitempty"`
	// Tags are those that an application has sent it with.
	Tags map[string]string `json:"tags,omitempty"`
}

// Search looks for messages.
func (c *Client) Search(ctx context.Context, q SearchRequest) (*Search, error) {
	return call[Search](ctx, c, "MessageSearch", &q)
}
