package queuecmd

import (
	"time"

	"quorumta/admin/api"
)

// EventColumn describes a column of the event table. Columns may be added, but their names and types never change.
type EventColumn struct {
	Name string
	Type ColumnType
	// Description is the description in the reference.
	Description string
	// extract returns the column's value as a string, int64, time.Time or []string, according to Type. A zero
	// value is exported as null.
	extract func(*eventRow) any
}

// ColumnType is the data type of a column.
type ColumnType string

// The column types.
const (
	ColumnText   ColumnType = "text"
	ColumnNumber ColumnType = "number"
	ColumnTime   ColumnType = "time"
	ColumnList   ColumnType = "list of strings"
)

// eventRow is an event whose optional parts have been replaced by zero values, so that none is nil.
type eventRow struct {
	*api.NumberedEvent
	attempt   *api.AttemptDetails
	accepted  *api.Acceptance
	rejection *api.Rejection
}

// newEventRow wraps an event in a row.
func newEventRow(e *api.NumberedEvent) *eventRow {
	return &eventRow{e, orZero(e.AttemptDetails), orZero(e.Acceptance), orZero(e.Rejection)}
}

// orZero returns p, or a pointer to a zero value if p is nil.
func orZero[T any](p *T) *T {
	if p == nil {
		return new(T)
	}
	return p
}

// firstNonEmpty returns a, or b if a is empty.
func firstNonEmpty(a, b []string) []string {
	if len(a) == 0 {
		return b
	}
	return a
}

// rules returns the policy rule that rejected the mail, or else the rules recorded when it was accepted.
func (r *eventRow) rules() []string {
	if r.rejection.Rule != "" {
		return []string{r.rejection.Rule}
	}
	return r.accepted.Rules
}

// application returns the application of an acceptance or a rejection.
func (r *eventRow) application() any { return r.accepted.Owner + r.rejection.Owner }

// due returns the time of the next attempt, or the zero time if the event has none.
func (r *eventRow) due() time.Time {
	if r.Due == nil {
		return time.Time{}
	}
	return r.Due.Time
}

// EventColumns lists all columns in order. No event is both an acceptance and a rejection, so where two strings are
// concatenated, at least one is empty.
var EventColumns = []EventColumn{
	{"number", ColumnText, "unique ID of the event; null for `refused`", func(r *eventRow) any { return r.Number }},
	{
		"event", ColumnText, "event type, such as `accepted`, `claimed`, `delivered`, `deferred`, `failed` or `refused`",
		func(r *eventRow) any { return r.Event.Event },
	},
	{"at", ColumnTime, "time of the event", func(r *eventRow) any { return r.At.Time }},
	{"id", ColumnText, "message ID", func(r *eventRow) any { return string(r.ID) }},
	{"recipient", ColumnText, "recipient that the event concerns", func(r *eventRow) any { return r.Recipient }},
	{"node", ColumnText, "node that performed the action", func(r *eventRow) any { return r.Node }},
	{
		"sender", ColumnText, "envelope sender; null for a DSN. This column and those down to `count` are set only for `accepted` and `refused`, and with `--deliveries`",
		func(r *eventRow) any { return r.accepted.From + r.rejection.From },
	},
	{"recipients", ColumnList, "envelope recipients", func(r *eventRow) any { return firstNonEmpty(r.accepted.To, r.rejection.To) }},
	{"size", ColumnNumber, "message size in bytes", func(r *eventRow) any { return r.accepted.Size }},
	{"subject", ColumnText, "beginning of the Subject header", func(r *eventRow) any { return r.accepted.Subject }},
	{"header_id", ColumnText, "Message-ID header", func(r *eventRow) any { return r.accepted.HeaderID }},
	{"client", ColumnText, "IP address of the client", func(r *eventRow) any { return r.accepted.Client + r.rejection.Client }},
	{"helo", ColumnText, "HELO or EHLO name of the client", func(r *eventRow) any { return r.accepted.Helo + r.rejection.Helo }},
	{"login", ColumnText, "authenticated user", func(r *eventRow) any { return r.accepted.Login + r.rejection.Login }},
	{"application", ColumnText, "application that the message belongs to, however it was submitted", (*eventRow).application},
	{"rules", ColumnList, "policy rules that decided the outcome", func(r *eventRow) any { return r.rules() }},
	{"cause", ColumnText, "ID of the message that a DSN or other report refers to", func(r *eventRow) any { return string(r.accepted.Cause) }},
	{"stage", ColumnText, "SMTP stage at which the mail was rejected", func(r *eventRow) any { return r.rejection.Stage }},
	{"count", ColumnNumber, "number of rejections that the row represents", func(r *eventRow) any { return int64(r.rejection.Count) }},
	{"attempt", ColumnNumber, "number of the delivery attempt for this message, starting at 1", func(r *eventRow) any { return int64(r.Attempt) }},
	{"router", ColumnText, "router name. This column and those down to `error` describe a delivery attempt", func(r *eventRow) any { return r.attempt.Router }},
	{"transport", ColumnText, "transport name", func(r *eventRow) any { return r.attempt.Transport }},
	{"host", ColumnText, "name of the next hop", func(r *eventRow) any { return r.attempt.Host }},
	{"ip", ColumnText, "IP address of the next hop", func(r *eventRow) any { return r.attempt.IP }},
	{"tls", ColumnText, "TLS version, cipher and verification method", func(r *eventRow) any { return r.attempt.TLS }},
	{
		"reply", ColumnText, "reply from the next hop; for `refused`, the reply to the client",
		func(r *eventRow) any { return r.attempt.Reply + r.rejection.Reply },
	},
	{"took_ms", ColumnNumber, "duration of the attempt in milliseconds", func(r *eventRow) any { return r.attempt.DurationMS }},
	{"error", ColumnText, "error category, such as `connect`", func(r *eventRow) any { return r.attempt.Error }},
	{"due", ColumnTime, "time of the next attempt", func(r *eventRow) any { return r.due() }},
	{"targets", ColumnList, "new addresses for `expanded`, new hosts for `rerouted`", func(r *eventRow) any { return firstNonEmpty(r.Into, r.Hosts) }},
	{"operator", ColumnText, "user who performed the action", func(r *eventRow) any { return r.By }},
	{"why", ColumnText, "reason given for the action; for `dropped` and `sandboxed`, the cause", func(r *eventRow) any { return r.Reason }},
	{"owner", ColumnText, "same as `application`", (*eventRow).application},
	{
		"api_key", ColumnText, "name of the API key that submitted the message; set only for `accepted` and `refused`", func(r *eventRow) any {
			return r.accepted.Application + r.rejection.Application
		},
	},
	{"remark", ColumnText, "the relay's own comment on `reply`", func(r *eventRow) any { return r.attempt.Remark }},
	{"doubt", ColumnText, "cause of `in_doubt`, such as `hang_up`", func(r *eventRow) any { return string(r.Doubt) }},
}
