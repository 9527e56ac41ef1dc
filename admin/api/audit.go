package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"

	"quorumta/internal/errutil"
)

// AuditRequest queries the audit log.
type AuditRequest struct {
	Since *Time `json:"since,omitempty"`
	Until *Time `json:"until,omitempty"`
	// Query must all occur in a record, for example a name, an ID or a command. An address or domain also finds the
	// records that name a message from or to it.
	Query string `json:"words,omitempty"`
	// Classes, if there are any, selects the records of these classes.
	Classes []string `json:"classes,omitempty"`
	// Limit is at most 1,000; 0 means 100.
	Limit int `json:"limit,omitempty"`
}

// AuditResponse is a page of the audit log, newest first.
type AuditResponse struct {
	Records []AuditRecord `json:"acts"`
	// More means that there are older records.
	More bool `json:"more,omitempty"`
	// Missing says why records may be missing.
	Missing []string `json:"missing,omitempty"`
}

// AuditRecord is one request, or a group of similar ones.
type AuditRecord struct {
	// Number is the record's position in the log. It is absent until the record has been replicated, and for a user
	// who is limited to applications.
	Number uint64 `json:"number,omitempty"`
	// Cursor continues an AuditFeed after this record. Gap counts the records directly before it that were deleted
	// before they were read.
	Cursor string `json:"cursor,omitempty"`
	Gap    uint64 `json:"gap,omitempty"`
	// Class is admin, mail, denied, login, failed-login, read or loss.
	Class string `json:"class,omitempty"`
	At    Time   `json:"at"`
	// Until is the time of the last request in a group.
	Until *Time `json:"until,omitempty"`
	// Node is the node that handled the request.
	Node string `json:"node"`
	By   string `json:"by"`
	// Action is the command name, such as "queue hold". Arguments holds the rest of the request.
	Action    string `json:"what"`
	Arguments string `json:"how,omitempty"`
	Reason    string `json:"why,omitempty"`
	// Affected lists the messages, nodes or names that the request named. Count is the number of affected items.
	Affected []string `json:"touched,omitempty"`
	Count    int      `json:"count,omitempty"`
	// Repeats is the number of times that a request was repeated after its first record.
	Repeats int `json:"repeats,omitempty"`
	// Matched, Skipped, UnknownCount and Warnings are from the action's result; see Result.
	Matched      int         `json:"matched,omitempty"`
	Skipped      []SkipGroup `json:"skipped,omitempty"`
	UnknownCount int         `json:"unknown_count,omitempty"`
	Warnings     []string    `json:"warnings,omitempty"`
	// Error is why the action was rejected or failed.
	Error string `json:"error,omitempty"`
	// OutcomeUnknown is set if the action may have taken effect despite Error.
	OutcomeUnknown bool `json:"unknown,omitempty"`
}

// Command returns the documented name of the command that the record describes. It differs from a.Action, which keeps
// the former name of a renamed command, and records a rollback as the push or confirm request that carried it out.
func (a *AuditRecord) Command() string {
	hasArgument := func(prefix string) bool {
		return slices.ContainsFunc(strings.Split(a.Arguments, "; "), func(field string) bool { return strings.HasPrefix(field, prefix) })
	}
	switch {
	case a.Action == "cluster config back",
		a.Action == "cluster config push" && hasArgument("number "), a.Action == "cluster config confirm" && hasArgument("back"):
		return "cluster config rollback"
	case a.Action == "cluster certificate exchange":
		return "cluster certificate rotate"
	case a.Action == "view":
		return "web"
	}
	return a.Action
}

// Notes describes the items that the action skipped or whose outcome is unknown, its warnings and its repetitions.
func (a *AuditRecord) Notes() []string {
	notes := (&Result{Skipped: a.Skipped, UnknownCount: a.UnknownCount, Warnings: a.Warnings}).Notes()
	switch {
	case a.Repeats == 1:
		return append(notes, "repeated once")
	case a.Repeats > 1:
		return append(notes, fmt.Sprintf("repeated %d times", a.Repeats))
	}
	return notes
}

// AuditFollowRequest requests the next records of the audit log.
type AuditFollowRequest struct {
	// Cursor comes from an earlier response of any node. "" starts with the oldest record.
	Cursor string `json:"cursor,omitempty"`
	// WaitSeconds is how long to wait for a record, at most 30.
	WaitSeconds int `json:"wait_seconds,omitempty"`
}

// AuditFeed holds the next records of the audit log, in the order of their numbers, and the cursor after them.
type AuditFeed struct {
	Records []AuditRecord `json:"acts"`
	Cursor  string        `json:"cursor"`
	// Missing says why the node may not see the newest records. The cursor does not skip them.
	Missing string `json:"missing,omitempty"`
}

// ErrTransient is wrapped by the errors of FollowAudit after which the same request may succeed.
var ErrTransient = errors.New("the node is temporarily unavailable")

// FollowAudit returns the records of the audit log that follow a cursor. An error that a retry may fix is marked with
// ErrTransient.
func (c *Client) FollowAudit(ctx context.Context, q AuditFollowRequest) (*AuditFeed, error) {
	response, err := c.send(ctx, ProcAuditFollow, &q)
	if err == nil {
		return decodeResponse[AuditFeed](response)
	}
	permanent := []connect.Code{connect.CodeInvalidArgument, connect.CodeFailedPrecondition, connect.CodePermissionDenied, connect.CodeUnimplemented}
	if slices.Contains(permanent, connect.CodeOf(err)) && (isRemote(err) || connect.CodeOf(err) == connect.CodeUnimplemented) {
		return nil, explainError(err)
	}
	return nil, errutil.Mark(explainError(err), ErrTransient)
}

// WebLogin describes a login to the web UI, or a logout, for the audit log.
type WebLogin struct {
	// User is the name that the client has given, which may be wrong if there is an Error.
	User string
	// Method is how the user has authenticated, and Client the IP address.
	Method, Client string
	// Error is why the login was refused.
	Error string
	// Continuous is set for a method without a session, which authenticates every request.
	Continuous bool
	Logout     bool
}
