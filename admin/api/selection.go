package api

import (
	"encoding/json"
	"fmt"
	"time"
)

// Selection selects queued messages. A message must satisfy all fields that are present, and an action changes
// only the recipients that do. A node rejects a field that is present but empty, and one that it does not know.
type Selection struct {
	// Query is a search query, and Zone the time zone of its times; see SearchRequest.
	Query string `json:"query,omitempty"`
	Zone  string `json:"zone,omitempty"`
	// App is an application, such as "billing" or "login:bob". Login is the full name of an authenticated user.
	App   string `json:"app,omitempty"`
	Login string `json:"login,omitempty"`
	// State is "due", "deferred", "held" or "in_flight", and Domain a recipient domain. One queued recipient
	// must match both.
	State  string `json:"state,omitempty"`
	Domain string `json:"domain,omitempty"`
	// Sender is the envelope sender or its domain, or "<>" for the null sender.
	Sender string `json:"sender,omitempty"`
	// OlderThan is the minimum age.
	OlderThan time.Duration `json:"older_than,omitempty"`
	// Restored selects messages from a backup that await release.
	Restored bool `json:"restored,omitempty"`
	// EncryptionKey is the ID of the key that encrypts the content, or "none" for unencrypted mail.
	EncryptionKey string `json:"encryption_key,omitempty"`
	// If is a CEL expression.
	If string `json:"if,omitempty"`
}

var _ selector = (*Selection)(nil)

// RecipientMatch restricts an action on one message to the recipients that a search query is about. Periods in the query are
// ignored.
type RecipientMatch struct {
	MatchingQuery string `json:"matching,omitempty"`
	// MatchPartly takes the terms as parts of names if the message does not match exactly, as SearchRequest.Partial does.
	MatchPartly bool `json:"partial,omitempty"`
}

// Empty reports whether the selection has no filter.
func (s Selection) Empty() bool { return s == Selection{Zone: s.Zone} }

// Expression returns s.If. Every request that embeds a Selection has this method.
func (s Selection) Expression() string { return s.If }

// selector is a request that embeds a Selection.
type selector interface{ checkFilters(request []byte) error }

// checkFilters returns an error if the JSON of the request has a filter without a value. After decoding, that
// would look like no filter at all, and select more mail.
func (Selection) checkFilters(request []byte) error {
	var raw struct {
		Query         json.RawMessage `json:"Query"`
		App           json.RawMessage `json:"App"`
		Login         json.RawMessage `json:"Login"`
		State         json.RawMessage `json:"State"`
		Domain        json.RawMessage `json:"Domain"`
		Sender        json.RawMessage `json:"Sender"`
		If            json.RawMessage `json:"If"`
		EncryptionKey json.RawMessage `json:"encryption_key"`
	}
	_ = json.Unmarshal(request, &raw) // the caller has decoded it already
	for _, f := range []struct {
		key   string
		value json.RawMessage
	}{
		{"query", raw.Query}, {"app", raw.App}, {"login", raw.Login}, {"state", raw.State},
		{"domain", raw.Domain}, {"sender", raw.Sender}, {"if", raw.If}, {"encryption_key", raw.EncryptionKey},
	} {
		if text := string(f.value); text == `""` || text == "null" {
			return fmt.Errorf("%q must not be empty; give a value or omit the key", f.key)
		}
	}
	return nil
}
