package api

import (
	"cmp"
	"context"
	"strings"
)

// ForecastRequest asks what a configuration would have made of the mail since a time, beside the one that
// the asked node has.
type ForecastRequest struct {
	Text  string `json:"text"`
	Since Time   `json:"since"`
	// Until is nil for now.
	Until *Time `json:"until,omitempty"`
	// Details asks for each decision that changes, or that nobody can tell.
	Details bool `json:"details,omitempty"`
}

// ForecastPart is one message of the answer. The last one has the Forecast.
type ForecastPart struct {
	// Reached is the time up to which mail is played.
	Reached   *Time      `json:"reached,omitempty"`
	Decisions []Decision `json:"decisions,omitempty"`
	Forecast  *Forecast  `json:"forecast,omitempty"`
}

// Forecast says what would change. A decision is about one recipient, or about a client that was refused
// before it named one.
type Forecast struct {
	Since Time `json:"since"`
	Until Time `json:"until"`
	// Messages and Refusals were on record, and had so many Decisions, of which some change, and some are
	// unknown.
	Messages  int `json:"messages"`
	Refusals  int `json:"refusals"`
	Decisions int `json:"decisions"`
	Changed   int `json:"changed"`
	Unknown   int `json:"unknown"`
	// Summary says that in a sentence.
	Summary string `json:"summary"`
	// Changes are by cause, Unknowns by what the record lacks; the largest first.
	Changes  []Effect `json:"changes"`
	Unknowns []Effect `json:"unknowns"`
	// Notes say what was not played, a sentence each.
	Notes []string `json:"notes,omitempty"`
	// Before are the shares on record, After those that are to be expected.
	Before Shares `json:"before"`
	After  Shares `json:"after"`
	// Diff is how the texts differ, without their secrets.
	Diff string `json:"diff"`
}

// Shares are parts of 1: the recipients that are refused, and the first attempts that are deferred or fail.
type Shares struct {
	Refused     float64 `json:"refused"`
	Undelivered float64 `json:"undelivered"`
}

// Effect is decisions that change in one way for one cause, or that are unknown for one.
type Effect struct {
	// Kind is verdict, recipients, route, sender, priority, header or unknown.
	Kind string `json:"kind"`
	// Text says all of it in a sentence.
	Text      string `json:"text"`
	Decisions int    `json:"decisions"`
	Messages  int    `json:"messages"`
	// Before and After are the rules or routers on both sides.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// Examples are the first few.
	Examples []Decision `json:"examples"`
}

// Decision is what becomes of a recipient on both sides.
type Decision struct {
	At Time `json:"at"`
	// ID is "" for a refusal.
	ID        string `json:"id,omitempty"`
	Client    string `json:"client,omitempty"`
	From      string `json:"from"`
	Recipient string `json:"recipient,omitempty"`
	// Unknown is what the record lacks. Then a side is nil that hangs on it.
	Unknown string `json:"unknown,omitempty"`
	Before  *Fate  `json:"before,omitempty"`
	After   *Fate  `json:"after,omitempty"`
}

// Words say whose decision it is and, for some kinds of effects, what it comes to.
func (d *Decision) Words(kind string) string {
	text := "<" + d.From + "> from " + cmp.Or(d.Client, "this relay")
	if d.Recipient != "" {
		text += " to <" + d.Recipient + ">"
	}
	switch {
	case d.After == nil:
	case kind == "verdict" && d.After.Reply != "":
		text += ": " + d.After.Reply
	case kind == "sender":
		text += ": from <" + d.After.Sender + ">"
	case kind == "recipients":
		const few = 3
		var to []string
		for _, w := range d.After.To[:min(len(d.After.To), few)] {
			to = append(to, w.Address)
		}
		if len(d.After.To) > few {
			to = append(to, "and more")
		}
		text += ": " + cmp.Or(strings.Join(to, ", "), "nobody")
	}
	return text
}

// Fate is what a configuration does with a recipient.
type Fate struct {
	// Do is accept, hold, discard, defer or reject.
	Do    string `json:"do"`
	Rule  string `json:"rule,omitempty"`
	Reply string `json:"reply,omitempty"`
	// Unseen: it gets further than it came, and may be refused there.
	Unseen bool `json:"unseen,omitempty"`
	// The rest is of mail that is taken. Rules have decided or rewritten something of its message. Header
	// are fields that rules and routers add, and "-Name" for those that they take out.
	Sender   string   `json:"sender,omitempty"`
	Priority int      `json:"priority,omitempty"`
	Rules    []string `json:"rules,omitempty"`
	Header   []string `json:"header,omitempty"`
	To       []Way    `json:"to,omitempty"`
}

// Way is who gets a recipient's mail in the end, and how.
type Way struct {
	Address string `json:"address"`
	Router  string `json:"router,omitempty"`
	// Via are the hosts, or the transport. Reply is set instead where routers defer the mail or fail it.
	Via   string `json:"via,omitempty"`
	Reply string `json:"reply,omitempty"`
}

// Forecast has past mail played through a configuration, and calls f for each part of the answer.
func (c *Client) Forecast(ctx context.Context, q ForecastRequest, f func(*ForecastPart) error) error {
	return stream(ctx, c, "ConfigurationForecast", &q, f)
}
