package api

import "context"

// AuditRequest asks what operators have done.
type AuditRequest struct {
	Since *Time `json:"since,omitempty"`
	Until *Time `json:"until,omitempty"`
	// Words have to stand in an act, each of them: a name, an id, a command.
	Words string `json:"words,omitempty"`
	// Limit is at most 1,000; 0 means 100.
	Limit int `json:"limit,omitempty"`
}

// Audit is what operators have done, the newest first.
type Audit struct {
	Acts []AuditedAct `json:"acts"`
	// More: there are older ones.
	More bool `json:"more,omitempty"`
	// Missing says why some may be.
	Missing []string `json:"missing,omitempty"`
}

// AuditedAct is what somebody did, or did to many messages in a row.
type AuditedAct struct {
	At Time `json:"at"`
	// Until is when the last of them was done.
	Until *Time `json:"until,omitempty"`
	// Node is the one that takes the request.
	Node string `json:"node"`
	By   string `json:"by"`
	// What is named as its command is: "queue hold". How has the rest of the request.
	What string `json:"what"`
	How  string `json:"how,omitempty"`
	Why  string `json:"why,omitempty"`
	// Touched are the first 20 of the messages, nodes or names that it was about. Count is how many it
	// was done to.
	Touched []string `json:"touched,omitempty"`
	Count   int      `json:"count,omitempty"`
	// Error is why it was refused, or failed.
	Error string `json:"error,omitempty"`
}

// Audit asks what operators have done.
func (c *Client) Audit(ctx context.Context, q AuditRequest) (*Audit, error) {
	return call[Audit](ctx, c, "AuditList", &q)
}
