package api

import (
	"quorumta/mail"
	"quorumta/queue/summary"
)

// SearchRequest searches queued and completed messages.
type SearchRequest struct {
	// Query is in the language of package queue/search/syntax: all words must match, and the form of each
	// determines its meaning. "" matches everything.
	Query string `json:"query"`
	// Cursor comes from the previous response. "" starts with the newest message.
	Cursor string `json:"cursor,omitempty"`
	// Limit is at most 1,000; 0 means 100.
	Limit int `json:"limit,omitempty"`
	// Zone is the time zone for times in the query, such as "Europe/Berlin" or "+01:00". "" means UTC.
	Zone string `json:"zone,omitempty"`
	// Partial asks for the further messages that match if terms are taken as parts of names. The response has no
	// Interpretation if no term can be one. A search of rejections returns both kinds of matches.
	Partial bool `json:"partial,omitempty"`
	// WithoutCopies hides the blind copies that the relay has added, as for a user who is limited to applications.
	WithoutCopies bool `json:"without_copies,omitempty"`
}

// Search is a page of search results, newest first.
type Search struct {
	Messages []Found `json:"messages"`
	// Cursor continues with older messages, and is "" if there are no more. A short or empty page can have a
	// cursor if the search ran into its time limit.
	Cursor string `json:"cursor,omitempty"`
	// Missing lists the shards that did not respond or may be out of date, and why.
	Missing []string `json:"missing,omitempty"`
	// Since is the start of the history. Messages completed earlier have expired.
	Since *Time `json:"since,omitempty"`
	// Interpretation says how each word of the query was interpreted.
	Interpretation []string `json:"understood"`
	// only_refused means that the query is for rejections or discards. only_discarded means the latter.
	OnlyRejected  bool `json:"only_refused,omitempty"`
	OnlyDiscarded bool `json:"only_discarded,omitempty"`
}

// Found is one search result.
type Found struct {
	ID mail.MessageID `json:"id"`
	// At is when it was accepted.
	At Time `json:"at"`
	// State is due, deferred, sending, in doubt or held for a queued message. For a completed one it is the
	// worst outcome of any recipient: delivered, failed, expired, bounced, removed, dropped or sandboxed. If the
	// query names recipients, hosts or states, State, Reply and Next describe only the matching recipients.
	State summary.State `json:"state"`
	// From is the envelope sender, or "" for a DSN.
	From    string `json:"from"`
	Subject string `json:"subject,omitempty"`
	// To lists up to three recipients, matching ones first. Recipients is the total number.
	To         []string `json:"to"`
	Recipients int      `json:"recipients"`
	// Matching lists up to three of the final recipients that the query is about, and Matched counts them as the
	// statistics do. States lists the states that "is:" finds among them.
	Matching []string        `json:"matching,omitempty"`
	Matched  int             `json:"matched,omitempty"`
	States   []summary.State `json:"states,omitempty"`
	// Reason says why a recipient has got no mail although nothing has failed. Remark is the relay's comment on Reply.
	Reason string `json:"why,omitempty"`
	Remark string `json:"remark,omitempty"`
	// Host, Reply and Replied are the source, text and time of the last reply.
	Host    string `json:"host,omitempty"`
	Reply   string `json:"reply,omitempty"`
	Replied *Time  `json:"replied,omitempty"`
	// Next is the time of the next attempt.
	Next *Time `json:"next,omitempty"`
	// Queued is set if a recipient that the query names is still queued, even if State describes another one.
	Queued bool `json:"queued,omitempty"`
	// MayBeDelivered is set if the outcome of an attempt is unknown, although State is neither delivered nor in doubt.
	MayBeDelivered bool `json:"may_be_delivered,omitempty"`
	// MayBeDuplicate is set if a recipient may have got the message twice. Doubt is the cause of either, or of State.
	MayBeDuplicate bool          `json:"may_be_duplicate,omitempty"`
	Doubt          summary.Doubt `json:"doubt,omitempty"`
	// Edited is set if an operator has added or replaced a recipient. To then has the new address instead of the old.
	Edited bool `json:"edited,omitempty"`
	// Resent is set if an operator has resent the message, and Dismissed if one has dismissed it as a dead letter.
	Resent    bool `json:"resent,omitempty"`
	Dismissed bool `json:"dismissed,omitempty"`
	// Owner is the application that the message belongs to.
	Owner string `json:"owner,omitempty"`
	// Omitted lists up to three recipients that were rejected or discarded, and MoreOmitted counts the others.
	Omitted     []OmittedRecipient `json:"omitted,omitempty"`
	MoreOmitted int                `json:"more_omitted,omitempty"`
	// Tags are those that the sending application attached.
	Tags map[string]string `json:"tags,omitempty"`
}
