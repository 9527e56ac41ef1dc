package search

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// historyOf returns the records of a message from the login bob@corp.example to the local-parts, followed by events.
func historyOf(now time.Time, locals []string, events ...event.Event) []state.Record {
	a := &event.Accepted{ID: mail.NewMessageID(now, 1, [5]byte{}), Client: event.Client{Login: "Bob@corp.example"}}
	a.Envelope.From = mail.Address{Local: "no-reply", Domain: "shop.example"}
	for _, local := range locals {
		a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: mail.Address{Local: local, Domain: "x.example"}})
	}
	var history []state.Record
	for _, e := range append([]event.Event{a}, events...) {
		history = append(history, state.Record{ID: a.ID, At: now, Term: 1, Event: e})
	}
	return history
}

func TestStatesMatchPerRecipient(t *testing.T) {
	now := time.Now().Truncate(time.Millisecond)
	reply := func(text string) event.Attempt { return event.Attempt{Number: 1, Reply: mail.Reply{Text: text}} }
	history := historyOf(now, []string{"maria", "gone", "late", "slow", "unsure"},
		&event.Claimed{Number: 1, Recipients: []uint32{0, 1, 2, 3, 4}},
		&event.Delivered{Recipients: []uint32{0}, Attempt: reply("ok")},
		&event.Failed{Recipients: []uint32{1}, Attempt: reply("unknown")},
		&event.Expired{Recipients: []uint32{2}, Attempt: reply("timeout")},
		&event.Deferred{Recipients: []uint32{3}, Attempt: reply("later"), Error: event.ErrorRecipient, Due: now.Add(time.Hour)},
		&event.InDoubt{Number: 1, Recipients: []uint32{4}})
	queued, _ := state.MessageAt(history, now)
	m, _ := summarize(history, queued, now)
	for query, want := range map[string]struct {
		state, first string
		// selected is set if a queue command acts on the message.
		selected bool
	}{
		"is:failed":                  {"failed", "gone", true},
		"is:bounced":                 {"failed", "gone", true},
		"is:expired":                 {"expired", "late", true},
		"is:delivered":               {"delivered", "maria", true},
		"is:deferred":                {"deferred", "slow", true},
		"is:due":                     {"in doubt", "unsure", true},
		"is:in-doubt":                {"in doubt", "unsure", true},
		"-is:delivered":              {"in doubt", "gone", true},
		"is:failed reply:unknown":    {"failed", "gone", true},
		"to:late is:failed":          {"expired", "late", false},
		"to:maria is:ended":          {"delivered", "maria", false},
		"Maria":                      {"delivered", "maria", false},
		"slow":                       {"deferred", "slow", true},
		"no-reply is:expired":        {"expired", "late", true},
		"bob":                        {"in doubt", "maria", true},
		"login:bob":                  {"in doubt", "maria", true},
		"bob@corp.example":           {"in doubt", "maria", true},
		"app:login:bob@corp.example": {"in doubt", "maria", true},
		"is:failed reply:later":      {},
		"maria is:failed":            {},
		"-is:deferred":               {},
		"-is:failed":                 {},
		"is:ended":                   {},
		"is:held":                    {},
		`"maria"`:                    {},
		"-maria":                     {},
		"login:corp.example":         {},
		"application:bob":            {},
	} {
		q, err := syntax.Parse(query, now)
		if err != nil {
			t.Fatal(err)
		}
		got := want
		got.state, got.first, got.selected = "", "", MatchesQueued(q, m.queued, func() []state.Record { return history }, now)
		if selected, ok := m.match(q, now); ok {
			f := m.result(q, selected, now)
			got.state, got.first = string(f.State), f.To[0][:len(f.To[0])-len("@x.example")]
			if f.Queued != got.selected {
				t.Errorf("%s: the result has Queued = %v, but MatchesQueued() = %v", query, f.Queued, got.selected)
			}
		}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", query, got, want)
		}
		q.Scope = &syntax.Scope{Apps: []string{"bob"}}
		if _, ok := m.match(q, now); ok || MatchesQueued(q, m.queued, nil, now) {
			t.Errorf("%s matches outside its scope", query)
		}
	}
}
