package api

import (
	"fmt"
	"slices"
)

// Rejections is a page of rejections from all nodes, newest first.
type Rejections struct {
	Rejections []Rejection `json:"refusals"`
	// Discards lists the matching mail that rules have dropped after a 250. Only the first page has any, unless the
	// query has "is:discarded". MoreDiscards means that there are older ones.
	Discards     []Rejection `json:"discards,omitempty"`
	MoreDiscards bool        `json:"more_discards,omitempty"`
	// Cursor continues with older rejections or, for "is:discarded", discards. It is "" if there are no more.
	Cursor string `json:"cursor,omitempty"`
	// Missing lists the nodes that did not respond. Each node stores only its own rejections.
	Missing []string `json:"missing,omitempty"`
	// Unlisted counts the rejections in floods that may match, but whose recipients were not stored.
	Unlisted int `json:"unlisted,omitempty"`
	// Since is the time from which the log is complete, or nil if no node keeps one.
	Since *Time `json:"since,omitempty"`
}

// All returns the discards and then the rejections.
func (r *Rejections) All() []Rejection { return slices.Concat(r.Discards, r.Rejections) }

// SamplingNote explains Unlisted, or returns "" if it is 0.
func (r *Rejections) SamplingNote() string {
	if r.Unlisted == 0 {
		return ""
	}
	return fmt.Sprintf("a flood of similar rejections was sampled; %d that may match were only counted, without their recipients", r.Unlisted)
}

// Rejection is a 4xx or 5xx reply to a client, a summary of many that differ only in their recipients, or a discard.
type Rejection struct {
	// Cursor makes a search continue with this record, which identifies it together with Node.
	Cursor string `json:"cursor,omitempty"`
	At     Time   `json:"at"`
	Node   string `json:"node"`
	// Count is the number of rejections represented. If it is above one, they occurred between Since and At,
	// and To is from the last.
	Count int   `json:"count"`
	Since *Time `json:"since,omitempty"`
	// Stage is the rejected SMTP stage: connect, ehlo, auth, mail, rcpt or data. For a failed session it is tls or
	// session, and Reply holds the cause.
	Stage string `json:"stage"`
	RejectedClient
	// From is "<>" for the null sender, and "" before MAIL. To has 20 recipients at most.
	From  string   `json:"from,omitempty"`
	To    []string `json:"to,omitempty"`
	Rule  string   `json:"rule,omitempty"`
	Reply string   `json:"reply"`
	// Discarded means that the client got 250, and that Rule has dropped the recipients. There is no Reply then.
	Discarded bool `json:"discarded,omitempty"`
	// Rewritten lists the addresses that rules had put in place of discarded recipients.
	Rewritten []string `json:"rewritten,omitempty"`
	// MessageID is the header of discarded mail. QueueID is set if it was queued for other recipients.
	MessageID string `json:"message_id,omitempty"`
	QueueID   string `json:"queue_id,omitempty"`
}

// RejectedClient identifies a rejected client, as far as it was known. ClientName is set only if a rule looked
// it up in the DNS.
type RejectedClient struct {
	Client      string `json:"client,omitempty"`
	ClientName  string `json:"client_name,omitempty"`
	Helo        string `json:"helo,omitempty"`
	Login       string `json:"login,omitempty"`
	Application string `json:"application,omitempty"`
	Listener    string `json:"listener,omitempty"`
	// Owner is the application that the mail would have belonged to, as in Acceptance.
	Owner string `json:"owner,omitempty"`
}
