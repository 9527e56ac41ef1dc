package search

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// A result shows the decoded subject, and the reply for the recipient or host that was searched for.
func TestResultShowsSubjectAndRelevantReply(t *testing.T) {
	to := func(domain string) mail.Recipient {
		return mail.Recipient{Address: mail.Address{Local: "x", Domain: domain}}
	}
	deferred := func(n uint32, host string) state.Record {
		return state.Record{Event: &event.Deferred{Recipients: []uint32{n}, Error: event.ErrorRefused, Attempt: event.Attempt{Host: host}}}
	}
	m, _ := summarize([]state.Record{
		{Event: &event.Accepted{
			Subject:  "=?iso-8859-1?q?R=FCckruf?= =?koi8-r?b?096j1A==?=",
			Envelope: mail.Envelope{Recipients: []mail.Recipient{to("a.example"), to("b.example"), to("c.example")}},
		}},
		deferred(0, "mx.a.example"), deferred(1, "mx.b.example"),
	}, nil, time.Now())
	for query, host := range map[string]string{
		"rückrufсчет": "mx.b.example", "to:a.example": "mx.a.example", "host:mx.a.example": "mx.a.example", "to:c.example": "",
	} {
		q, err := syntax.Parse(query, time.Now())
		selected, ok := m.match(q, time.Now())
		if err != nil || !ok {
			t.Fatalf("query %s does not match the message; parse error: %v", query, err)
		}
		if f := m.result(q, selected, time.Now()); f.Host != host || f.Subject != "Rückrufсчёт" {
			t.Errorf("query %s: result() = %+v, want host %q and the decoded subject", query, f, host)
		}
	}
}

// Terms about delivery apply to the recipients that the query names, not to the others of the message.
func TestStateAndReplyBelongToNamedRecipients(t *testing.T) {
	now := time.Now()
	var to []mail.Recipient
	for _, domain := range []string{"bank.example", "campus.example", "gone.example", "list.example"} {
		to = append(to, mail.Recipient{Address: mail.Address{Local: "x", Domain: domain}})
	}
	at := func(host string, code int, text string) event.Attempt {
		return event.Attempt{Host: host, Reply: mail.Reply{Code: code, Text: text}}
	}
	m, _ := summarize([]state.Record{
		{Event: &event.Accepted{Envelope: mail.Envelope{From: mail.Address{Local: "a", Domain: "shop.example"}, Recipients: to}}},
		{Event: &event.Expanded{Recipient: 3, Children: []event.Child{{Address: mail.Address{Local: "y", Domain: "home.example"}}}}},
		{Event: &event.Deferred{Recipients: []uint32{1}, Error: event.ErrorRefused, Attempt: at("old.example", 0, "connection refused")}},
		{Event: &event.Deferred{Recipients: []uint32{1}, Error: event.ErrorRecipient, Attempt: at("mx.campus.example", 452, "full")}},
		{Event: &event.Failed{Recipients: []uint32{2}, Attempt: at("mx.gone.example", 550, "unknown")}},
		{Event: &event.Delivered{Recipients: []uint32{4}, Attempt: at("mx.home.example", 250, "home")}},
		{Event: &event.Delivered{Recipients: []uint32{0}, Attempt: at("mx.bank.example", 250, "ok")}},
	}, &state.Message{Recipients: []state.Recipient{
		{Phase: state.Delivered}, {Phase: state.Pending, Due: now.Add(time.Hour)}, {Phase: state.Failed}, {Phase: state.Expanded}, {Phase: state.Delivered},
	}}, now)
	for query, want := range map[string]string{
		"is:deferred":                         "deferred 452 full",
		"shop.example is:open":                "deferred 452 full",
		"to:bank.example":                     "delivered 250 ok",
		"x@bank.example is:delivered":         "delivered 250 ok",
		"to:bank.example is:open":             "",
		"bank.example is:deferred":            "",
		"to:bank.example reply:full":          "",
		"to:bank.example host:campus.example": "",
		"host:mx.bank.example is:open":        "",
		"to:gone.example is:failed":           "failed 550 unknown",
		"to:list.example":                     "delivered 250 home",
		"to:bank.example to:campus.example":   "deferred 452 full",
		"host:old.example":                    "deferred connection refused",
		"host:old.example is:open":            "",
		"host:mx.campus.example is:open":      "deferred 452 full",
	} {
		q, err := syntax.Parse(query, now)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if selected, ok := m.match(q, now); ok {
			f := m.result(q, selected, now)
			got = string(f.State) + " " + f.Reply
		}
		if got != want {
			t.Errorf("query %s found %q, want %q", query, got, want)
		}
	}
}
