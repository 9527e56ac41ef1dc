package search

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

func TestResultNamesTheRouterThatDiscardedTheMail(t *testing.T) {
	accepted := &event.Accepted{Envelope: mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: "ann", Domain: "b.example"}}}}}
	delivered := func(text string) event.Event {
		return &event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Router: "staging", Reply: mail.Reply{Code: 250, Enhanced: "2.0.0", Text: text}}}
	}
	for want, outcome := range map[string]event.Event{
		"discarded by the router aliases":      &event.Expanded{Router: "aliases", IntentionallyEmpty: true},
		"250 2.0.0 discarded (router staging)": delivered("discarded"),
		"250 2.0.0 Ok":                         delivered("Ok"),
	} {
		m, _ := summarize([]state.Record{{Event: accepted}, {Event: outcome}})
		if got := m.result(syntax.Query{}, nil, time.Time{}).Reply; got != want {
			t.Errorf("Reply = %q, want %q", got, want)
		}
	}
}

func TestResultSaysThatASandboxHasKeptTheMail(t *testing.T) {
	recipients := []mail.Recipient{{Address: mail.Address{Local: "ann", Domain: "b.example"}}, {Address: mail.Address{Local: "bob", Domain: "b.example"}}}
	mailbox := []event.Child{{Recipient: mail.Recipient{Address: mail.Address{Local: "qa", Domain: "corp.example"}}}}
	for want, outcomes := range map[string][]event.Event{
		"sandbox: outside recipients dropped": {&event.Expanded{Router: event.SandboxStep, IntentionallyEmpty: true}},
		"sandbox: outside recipients replaced by qa@corp.example; 250 Ok": {
			&event.Expanded{Router: event.SandboxStep, Children: mailbox},
			&event.Delivered{Recipients: []uint32{2}, Attempt: event.Attempt{Reply: mail.Reply{Code: 250, Text: "Ok"}}},
		},
	} {
		history := []state.Record{
			{Event: &event.Accepted{Envelope: mail.Envelope{Recipients: recipients}}},
			{Event: &event.Expanded{Recipient: 1, Router: event.SandboxStep, IntentionallyEmpty: true}},
		}
		for _, e := range outcomes {
			history = append(history, state.Record{Event: e})
		}
		m, _ := summarize(history)
		if got := m.result(syntax.Query{}, nil, time.Time{}).Reply; got != want {
			t.Errorf("Reply = %q, want %q", got, want)
		}
	}
}
