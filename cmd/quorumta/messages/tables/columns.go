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
	List   Type = "list of texts"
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
	{"number", Text, "which no other event has; null for `refused`", func(r *row) any { return r.Number }},
	{"event", Text, "`accepted`, `claimed`, `delivered`, `deferred`, `failed`, `refused` …", func(r *row) any { return r.Event.Event }},
	{"at", Time, "when it happened", func(r *row) any { return r.At.Time }},
	{"id", Text, "of the message", func(r *row) any { return string(r.ID) }},
	{"recipient", Text, "whom it is about", func(r *row) any { return r.Recipient }},
	{"node", Text, "that did it", func(r *row) any { return r.Node }},
	{"sender", Text, "of `accepted` and `refused`, as are all down to `count`; null for a report", func(r *row) any { return r.born.From + r.refusal.From }},
	{"recipients", List, "of the envelope", func(r *row) any { return orList(r.born.To, r.refusal.To) }},
	{"size", Number, "octets", func(r *row) any { return r.born.Size }},
	{"subject", Text, "its beginning", func(r *row) any { return r.born.Subject }},
	{"header_id", Text, "the field Message-ID", func(r *row) any { return r.born.HeaderID }},
	{"client", Text, "its address", func(r *row) any { return r.born.Client + r.refusal.Client }},
	{"helo", Text, "what the client calls itself", func(r *row) any { return r.born.Helo + r.refusal.Helo }},
	{"login", Text, "of the client", func(r *row) any { return r.born.Login + r.refusal.Login }},
	{"application", Text, "that has sent it by the API", func(r *row) any { return r.born.Application + r.refusal.Application }},
	{"rules", List, "that have decided", func(r *row) any { return r.rules() }},
	{"cause", Text, "the message that a report is about", func(r *row) any { return string(r.born.Cause) }},
	{"stage", Text, "at which it was refused", func(r *row) any { return r.refusal.Stage }},
	{"count", Number, "how many refusals the row stands for", func(r *row) any { return int64(r.refusal.Count) }},
	{"attempt", Number, "from 1, within the message", func(r *row) any { return int64(r.Attempt) }},
	{"router", Text, "of an attempt, as are all down to `error`", func(r *row) any { return r.tried.Router }},
	{"transport", Text, "its name", func(r *row) any { return r.tried.Transport }},
	{"host", Text, "its name", func(r *row) any { return r.tried.Host }},
	{"ip", Text, "the host's address", func(r *row) any { return r.tried.IP }},
	{"tls", Text, "version, cipher and how the host was verified", func(r *row) any { return r.tried.TLS }},
	{"reply", Text, "the host's; of `refused`, ours", func(r *row) any { return r.tried.Reply + r.refusal.Reply }},
	{"took_ms", Number, "from the claim to the outcome", func(r *row) any { return r.tried.TookMS }},
	{"error", Text, "its kind, as `connect`", func(r *row) any { return r.tried.Error }},
	{"due", Time, "the next attempt", func(r *row) any { return r.due() }},
	{"targets", List, "the addresses of `expanded`, the hosts of `rerouted`", func(r *row) any { return orList(r.Into, r.Hosts) }},
	{"operator", Text, "who has acted", func(r *row) any { return r.By }},
	{"why", Text, "it was done", func(r *row) any { return r.Why }},
}
