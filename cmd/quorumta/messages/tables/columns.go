package tables

import (
	"time"

	"quorumta/internal/admin/api"
)

// Column is one of the table of events. Its name and type never change; new ones may come.
type Column struct {
	Name string
	Type Type
	// Means is for the reference.
	Means string
	// of gives a string, an int64, a time.Time or a []string, as the type says; a zero value is null.
	of func(*row) any
}

// Type is that of a column's values.
type Type string

// The types.
const (
	Text   Type = "text"
	Number Type = "number"
	Time   Type = "time"
	List   Type = "list of strings"
)

// row is an event in which no part is nil.
type row struct {
	*api.Numbered
	tried   *api.Attempted
	born    *api.Born
	refusal *api.Refusal
}

func rowOf(e *api.Numbered) *row { return &row{e, or(e.Attempted), or(e.Born), or(e.Refusal)} }

func or[T any](p *T) *T {
	if p == nil {
		return new(T)
	}
	return p
}

func orList(a, b []string) []string {
	if len(a) == 0 {
		return b
	}
	return a
}

func (r *row) rules() []string {
	if r.refusal.Rule != "" {
		return []string{r.refusal.Rule}
	}
	return r.born.Rules
}

func (r *row) due() time.Time {
	if r.Due == nil {
		return time.Time{}
	}
	return r.Due.Time
}

// Columns are all, in their order. An event is either accepted or refused, so that one of two texts is "".
var Columns = []Column{
	{"number", Text, "unique ID of the event; null for `refused`", func(r *row) any { return r.Number }},
	{"event", Text, "event type, such as `accepted`, `claimed`, `delivered`, `deferred`, `failed` or `refused`", func(r *row) any { return r.Event.Event }},
	{"at", Time, "time of the event", func(r *row) any { return r.At.Time }},
	{"id", Text, "message ID", func(r *row) any { return string(r.ID) }},
	{"recipient", Text, "recipient that the event concerns", func(r *row) any { return r.Recipient }},
	{"node", Text, "node that performed the action", func(r *row) any { return r.Node }},
	{"sender", Text, "envelope sender; null for a DSN. This column and those down to `count` are set only for `accepted` and `refused`", func(r *row) any { return r.born.From + r.refusal.From }},
	{"recipients", List, "envelope recipients", func(r *row) any { return orList(r.born.To, r.refusal.To) }},
	{"size", Number, "message size in bytes", func(r *row) any { return r.born.Size }},
	{"subject", Text, "beginning of the Subject header", func(r *row) any { return r.born.Subject }},
	{"header_id", Text, "Message-ID header", func(r *row) any { return r.born.HeaderID }},
	{"client", Text, "IP address of the client", func(r *row) any { return r.born.Client + r.refusal.Client }},
	{"helo", Text, "HELO or EHLO name of the client", func(r *row) any { return r.born.Helo + r.refusal.Helo }},
	{"login", Text, "authenticated user", func(r *row) any { return r.born.Login + r.refusal.Login }},
	{"application", Text, "application that submitted the message through the HTTP API", func(r *row) any { return r.born.Application + r.refusal.Application }},
	{"rules", List, "policy rules that decided the outcome", func(r *row) any { return r.rules() }},
	{"cause", Text, "ID of the message that a DSN or other report refers to", func(r *row) any { return string(r.born.Cause) }},
	{"stage", Text, "SMTP stage at which the mail was rejected", func(r *row) any { return r.refusal.Stage }},
	{"count", Number, "number of rejections that the row represents", func(r *row) any { return int64(r.refusal.Count) }},
	{"attempt", Number, "number of the delivery attempt for this message, starting at 1", func(r *row) any { return int64(r.Attempt) }},
	{"router", Text, "router name. This column and those down to `error` describe a delivery attempt", func(r *row) any { return r.tried.Router }},
	{"transport", Text, "transport name", func(r *row) any { return r.tried.Transport }},
	{"host", Text, "name of the next hop", func(r *row) any { return r.tried.Host }},
	{"ip", Text, "IP address of the next hop", func(r *row) any { return r.tried.IP }},
	{"tls", Text, "TLS version, cipher and verification method", func(r *row) any { return r.tried.TLS }},
	{"reply", Text, "reply from the next hop; for `refused`, the reply to the client", func(r *row) any { return r.tried.Reply + r.refusal.Reply }},
	{"took_ms", Number, "duration of the attempt in milliseconds", func(r *row) any { return r.tried.TookMS }},
	{"error", Text, "error category, such as `connect`", func(r *row) any { return r.tried.Error }},
	{"due", Time, "time of the next attempt", func(r *row) any { return r.due() }},
	{"targets", List, "new addresses for `expanded`, new hosts for `rerouted`", func(r *row) any { return orList(r.Into, r.Hosts) }},
	{"operator", Text, "user who performed the action", func(r *row) any { return r.By }},
	{"why", Text, "reason given for the action", func(r *row) any { return r.Why }},
}
