package api

import "context"

// Refusals are what nodes have refused, the newest first.
type Refusals struct {
	Refusals []Refusal `json:"refusals"`
	// Cursor goes on with older ones; "" says that there are no more.
	Cursor string `json:"cursor,omitempty"`
	// Missing says which nodes did not answer: each keeps its own refusals.
	Missing []string `json:"missing,omitempty"`
	// Since is from when on all are kept; nil where no node keeps any.
	Since *Time `json:"since,omitempty"`
}

// Refusal is a reply of 4yz or 5yz to a client, or many that differ in their recipients alone.
type Refusal struct {
	At   Time   `json:"at"`
	Node string `json:"node"`
	// Count is how many it stands for. Where these are more than one, they came between Since and At,
	// and To is that of the last.
	Count int   `json:"count"`
	Since *Time `json:"since,omitempty"`
	// Stage is what was refused: connect, ehlo, auth, mail, rcpt or data.
	Stage string `json:"stage"`
	RefusedClient
	// From is "<>" for the null sender, and "" before MAIL. To has 20 recipients at most.
	From  string   `json:"from,omitempty"`
	To    []string `json:"to,omitempty"`
	Rule  string   `json:"rule,omitempty"`
	Reply string   `json:"reply"`
}

// RefusedClient is who was refused, as far as that was known. ClientName is there where a rule has asked
// the DNS for it.
type RefusedClient struct {
	Client      string `json:"client,omitempty"`
	ClientName  string `json:"client_name,omitempty"`
	Helo        string `json:"helo,omitempty"`
	Login       string `json:"login,omitempty"`
	Application string `json:"application,omitempty"`
	Listener    string `json:"listener,omitempty"`
}

// Refusals looks for what was refused, by the words of a search for messages.
func (c *Client) Refusals(ctx context.Context, q SearchRequest) (*Refusals, error) {
	return call[Refusals](ctx, c, "RefusalSearch", &q)
}
