package api

import (
	"context"
	"slices"
	"strings"
)

// AuditRequest queries the audit log.
type AuditRequest struct {
	Since *Time `json:"since,omitempty"`
	Until *Time `json:"until,omitempty"`
	// Words must all occur in a record, for example a name, an ID or a command.
	Words string `json:"words,omitempty"`
	// Limit is at most 1,000; 0 means 100.
	Limit int `json:"limit,omitempty"`
}

// Audit is a page of the audit log, newest first.
type Audit struct {
	Acts []AuditedAct `json:"acts"`
	// More means that there are older records.
	More bool `json:"more,omitempty"`
	// Missing says why records may be missing.
	Missing []string `json:"missing,omitempty"`
}

// AuditedAct is one action, or a burst of the same action on several messages.
type AuditedAct struct {
	At Time `json:"at"`
	// Until is the time of the last action in a burst.
	Until *Time `json:"until,omitempty"`
	// Node is the node that handled the request.
	Node string `json:"node"`
	By   string `json:"by"`
	// What is the command name, such as "queue hold". How holds the rest of the request.
	What string `json:"what"`
	How  string `json:"how,omitempty"`
	Why  string `json:"why,omitempty"`
	// Touched lists the first 20 affected messages, nodes or names, and Count is their total number.
	Touched []string `json:"touched,omitempty"`
	Count   int      `json:"count,omitempty"`
	// Error is why the action was rejected or failed.
	Error string `json:"error,omitempty"`
	// Unknown is set if the action may have taken effect despite Error.
	Unknown bool `json:"unknown,omitempty"`
}

// Command returns the documented name of the command that the record describes. What keeps the former name of a
// renamed command, and names the request that carried out a rollback.
func (a *AuditedAct) Command() string {
	has := func(prefix string) bool {
		return slices.ContainsFunc(strings.Split(a.How, "; "), func(field string) bool { return strings.HasPrefix(field, prefix) })
	}
	switch {
	case a.What == "cluster config back", a.What == "cluster config push" && has("number "), a.What == "cluster config confirm" && has("back"):
		return "cluster config rollback"
	case a.What == "cluster certificate exchange":
		return "cluster certificate rotate"
	case a.What == "view":
		return "web"
	}
	return a.What
}

// Audit returns the matching records of the audit log.
func (c *Client) Audit(ctx context.Context, q AuditRequest) (*Audit, error) {
	return call[Audit](ctx, c, "AuditList", &q)
}
