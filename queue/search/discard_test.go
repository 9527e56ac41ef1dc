package search

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
)

func TestWithheldMailIsNeverDelivered(t *testing.T) {
	now := time.Now()
	delivered := func(n uint32, host, text string) event.Event {
		a := event.Attempt{Router: "staging", Transport: "void", Host: host, Reply: mail.Reply{Code: 250, Enhanced: "2.0.0", Text: text}}
		return &event.Delivered{Recipients: []uint32{n}, Attempt: a}
	}
	empty := func(n uint32, router string, effect event.ExpansionEffect) event.Event {
		return &event.Expanded{Recipient: n, Router: router, IntentionallyEmpty: true, Effect: effect}
	}
	caught := []event.Event{
		&event.Expanded{Router: event.SandboxStep, Children: []event.Child{{Address: mail.Address{Local: "qa", Domain: "corp.example"}}}},
		empty(1, event.SandboxStep, event.EffectNone), delivered(2, "mx", "Ok"),
	}
	ann := historyOf(now, []string{"ann"})[0].Event.(*event.Accepted).Envelope.Recipients[0].Address
	const toQA = "sandboxed: sent to qa@corp.example instead by the sandbox of its application"
	for _, c := range []struct {
		events []event.Event
		// want maps a query to the state, the reply and the reason that it finds.
		want map[string]string
	}{
		{[]event.Event{empty(0, "aliases", event.EffectDropped), delivered(1, "mx", "Ok")}, map[string]string{
			"is:dropped": "dropped: dropped by the router aliases", "to:ann is:delivered": "", "to:bob": "delivered: 250 2.0.0 Ok",
			"-is:delivered": "dropped: dropped by the router aliases", "is:generated": "", "-is:generated to:bob is:ended": "delivered: 250 2.0.0 Ok",
		}},
		{[]event.Event{empty(0, "aliases", event.EffectNone), delivered(1, "mx", "Ok")}, map[string]string{
			"to:ann": "dropped: dropped by the router aliases, unless its addresses were already recipients",
		}},
		{[]event.Event{empty(0, "aliases", event.EffectRedundant), delivered(1, "mx", "Ok")}, map[string]string{
			"is:dropped": "", "to:ann is:delivered": "delivered: 250 2.0.0 Ok",
		}},
		{[]event.Event{empty(0, "aliases", event.EffectRedundant), &event.Removed{}}, map[string]string{
			"to:ann": "expanded: its addresses were already recipients", "to:ann is:delivered": "",
		}},
		{[]event.Event{delivered(0, "", "discarded"), delivered(1, "mx", "discarded")}, map[string]string{
			"to:ann": "dropped: dropped by the transport void of the router staging", "to:bob": "delivered: 250 2.0.0 discarded",
		}},
		{[]event.Event{empty(0, event.SandboxStep, event.EffectNone), empty(1, event.SandboxStep, event.EffectSandboxed)}, map[string]string{
			"is:sandboxed": "sandboxed: dropped by the sandbox of its application", "is:delivered": "", "is:dropped": "",
		}},
		{[]event.Event{
			&event.Edited{Drop: []uint32{0}}, &event.Edited{Add: []event.Addition{{Address: ann}}}, delivered(1, "mx", "Ok"), delivered(2, "mx", "Ok"),
		}, map[string]string{"to:ann": "delivered: 250 2.0.0 Ok", "is:ended": "delivered: 250 2.0.0 Ok"}},
		{caught, map[string]string{
			"to:ann": toQA, "to:bob": toQA, "is:sandboxed": toQA,
			"is:delivered": "", "to:ann is:delivered": "", "to:qa is:delivered": "delivered: 250 2.0.0 Ok",
		}},
	} {
		m, _ := summarize(historyOf(now, []string{"ann", "bob"}, c.events...), nil, now)
		for query, want := range c.want {
			q, err := syntax.Parse(query, now)
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			if selected, ok := m.match(q, now); ok {
				f := m.result(q, selected, now)
				got = string(f.State) + ": " + f.Reply + f.Reason
			}
			if got != want {
				t.Errorf("%s finds %q, want %q", query, got, want)
			}
		}
	}
}
