package audit

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Class is a class of records with its own size limit.
type Class string

// The classes.
const (
	// Admin is for actions on anything but messages, and Mail for actions on messages.
	Admin Class = "admin"
	Mail  Class = "mail"
	// Denied is for requests that the user's role does not permit.
	Denied Class = "denied"
	// Login is for logins and logouts. Anyone can cause a FailedLogin.
	Login       Class = "login"
	FailedLogin Class = "failed-login"
	// Read is for searches, exports and reads of a message's history.
	Read Class = "read"
	// Loss is for records that report the loss of other records.
	Loss Class = "loss"
)

// Classes lists all classes. The index of a class is stored, so new ones go at the end.
var Classes = []Class{Admin, Mail, Denied, Login, FailedLogin, Read, Loss}

// storedNumber returns the number under which the class is stored.
func (c Class) storedNumber() uint8 { return uint8(slices.Index(Classes, c)) }

// SystemActor is the user name in the records of what the cluster does on its own.
const SystemActor = "quorumta"

// Record is an audit record: one request, or a group of similar ones.
type Record struct {
	// Number is the record's position in the replicated log, or 0 if it is not there yet.
	Number uint64 `json:"-"`
	// ID distinguishes records with the same time.
	ID uint64 `json:"id,omitempty"`
	// Class defaults to Admin.
	Class Class     `json:"class,omitempty"`
	At    time.Time `json:"at"`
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
	// Applications is set for an action on a selection that could match only the mail of these applications.
	Applications []string `json:"applications,omitempty"`
	// Matched, Skipped (by reason), UnknownCount and Warnings are from the action's result.
	Matched      int            `json:"matched,omitempty"`
	Skipped      map[string]int `json:"skipped,omitempty"`
	UnknownCount int            `json:"unknown_count,omitempty"`
	Warnings     []string       `json:"warnings,omitempty"`
	// Error is why the action was rejected or failed.
	Error string `json:"error,omitempty"`
	// OutcomeUnknown is set if the action may have taken effect despite Error.
	OutcomeUnknown bool `json:"unknown,omitempty"`
	// Repeats is the number of times that a request was repeated after its first record.
	Repeats int `json:"repeats,omitempty"`
	// Until is the time of the last request in a group.
	Until time.Time `json:"until,omitzero"`

	// batch identifies the Trail.Batch that the request belongs to, or is "".
	batch string
}

// NewDenialRecord returns a as the record of an action that the user by attempted without the required role.
func NewDenialRecord(a Record, by, role string) Record {
	a.Class = Denied
	a.By = by
	a.Error = "permission denied: this action requires the " + role + " role"
	return a
}

// ActionConnect is the action of presenting a certificate or token.
const ActionConnect = "connect"

// isRefusal reports whether r is about a denied request or refused credentials, whose details the client chooses.
func (r *Record) isRefusal() bool {
	return r.Class == Denied || (r.Class == FailedLogin && r.Action == ActionConnect)
}

// NewLossRecord returns the record of the loss of count records. count is 0 if the number is unknown.
func NewLossRecord(count int, details, reason string) Record {
	return Record{Class: Loss, By: SystemActor, Action: "audit records lost", Count: count, Arguments: details, Reason: reason}
}

// Limits on one request's record.
const (
	maxAffected         = 20
	maxTextBytes        = 500
	maxArgumentBytes    = 2000
	maxApplicationBytes = 4 << 10
)

// fillDefaults gives a new record its time, node and ID, and truncates it.
func (r *Record) fillDefaults(node string, now time.Time) {
	r.At = now.UTC().Truncate(time.Millisecond)
	r.Node = node
	r.ID = rand.Uint64()
	if r.Class == "" {
		r.Class = Admin
	}
	if len(strings.Join(r.Applications, ",")) > maxApplicationBytes {
		r.Applications = nil // a truncated list would show the record to users who lack the rest
	}
	for _, text := range []*string{&r.By, &r.Action, &r.Reason, &r.Error} {
		*text = truncate(*text, maxTextBytes)
	}
	r.Arguments = truncate(r.Arguments, maxArgumentBytes)
	limit := maxAffected
	if r.Class == Mail && !slices.ContainsFunc(r.Affected, func(item string) bool { return len(item) > maxItemBytes }) {
		limit = maxBurst
	}
	r.Affected = truncateList(r.Affected, limit)
	r.Warnings = truncateList(r.Warnings, 1)
}

// truncate shortens a text to about limit bytes.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

// truncateList returns a copy of the first limit texts, each truncated.
func truncateList(texts []string, limit int) (list []string) {
	for _, text := range texts[:min(len(texts), limit)] {
		list = append(list, truncate(text, maxTextBytes))
	}
	return list
}

// encode returns the record as one line of JSON.
func (r *Record) encode() []byte {
	text, _ := json.Marshal(r) // strings and numbers always encode
	return text
}

// toEvent returns the record in the form that the log stores.
func (r *Record) toEvent() event.AuditRecord {
	return event.AuditRecord{Class: r.Class.storedNumber(), At: r.At, ID: r.ID, Data: string(r.encode())}
}

// decodeEntry returns the record in an entry of the log.
func decodeEntry(e *state.AuditEntry) Record {
	var r Record
	if err := json.Unmarshal([]byte(e.Data), &r); err != nil {
		r = NewLossRecord(1, "", "the record cannot be decoded: "+err.Error())
	}
	r.Number = e.Number
	r.At = e.At
	r.ID = e.ID
	return r
}
