package search

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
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
	})
	for query, host := range map[string]string{
		"rückrufсчет": "mx.b.example", "to:a.example": "mx.a.example", "host:mx.a.example": "mx.a.example", "to:c.example": "",
	} {
		q, err := words.Parse(query, time.Now())
		if err != nil || !m.matches(q, time.Now()) {
			t.Fatalf("query %s does not match the message; parse error: %v", query, err)
		}
		if f := m.result(q, time.Now()); f.Host != host || f.Subject != "Rückrufсчёт" {
			t.Errorf("query %s: result() = %+v, want host %q and the decoded subject", query, f, host)
		}
	}
}
