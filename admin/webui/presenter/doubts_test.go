package presenter

import (
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/summary"
)

func TestHeadlineAndSummaryTellTheTruth(t *testing.T) {
	const a, b, qa = "a@x.example", "b@x.example", "qa@corp.example"
	type list = []api.RecipientState
	queued := func(recipients list, states ...string) *api.ShowResponse {
		show := story(recipients)
		show.Message = &api.Message{}
		for i, r := range recipients {
			show.Message.Recipients = append(show.Message.Recipients, api.Recipient{Address: r.Address, State: states[i], Reply: r.Reply})
		}
		return show
	}
	deferred := api.RecipientState{
		Address: b, State: summary.Deferred, Replied: new(at("09:40:00")), Host: "mx", Reply: "451 4.3.0 Later", Remark: event.RemarkRejectsOthers,
	}
	hangUp := summary.HangUp.Describe()
	for _, c := range []struct {
		show                 *api.ShowResponse
		headline, has, lacks string
	}{
		{
			story(list{{Address: a, State: summary.Dropped, Reason: "dropped by the router r"}}),
			"Dropped for " + a + ": dropped by the router r", a + ": not delivered", "router",
		},
		{
			story(list{{Address: a, State: summary.Sandboxed, Reason: "sent to QA"}, {Address: qa, State: summary.Delivered, Replaces: a, Caught: true}}),
			"Sandboxed for " + a + ": sent to QA", a + ": not delivered", ": delivered",
		},
		{story(list{{Address: a, State: summary.Delivered, MayBeDuplicate: true, Doubt: summary.HangUp}}), "Possible duplicate: " + hangUp, hangUp, "node"},
		{story(list{{Address: a, State: summary.Failed, MayBeDelivered: true, Doubt: summary.HangUp}}), "may have been delivered: " + hangUp, hangUp, "node"},
		{
			queued(list{{Address: a, State: summary.InDoubt, Doubt: summary.HangUp}}, "pending"),
			"In doubt: " + a + " may already have received it, because " + hangUp, hangUp, "node",
		},
		{queued(list{{Address: a, State: summary.Held}, deferred}, "held", "pending"), "Deferred for " + b, "“451 4.3.0 Later”", "rejecting other"},
	} {
		m := NewMessagePage(noon(), id, c.show, false)
		if !strings.Contains(m.Headline.String(), c.headline) || !strings.Contains(m.StatusSummary, c.has) || strings.Contains(m.StatusSummary, c.lacks) {
			t.Errorf("got %q and the summary %q\nwant %q, and a summary with %q and without %q", m.Headline, m.StatusSummary, c.headline, c.has, c.lacks)
		}
	}
}

func TestFilterCountsTheResultsThatItLeaves(t *testing.T) {
	results := SearchResults{Query: "x", Exact: api.Search{Messages: []api.Found{
		{State: summary.Failed, States: []summary.State{summary.Delivered, summary.Failed}},
		{State: summary.Delivered, States: []summary.State{summary.Delivered}},
	}}}
	filters := results.filters(true)
	if len(filters) != 3 || filters[1].Name != "Delivered 2" || filters[2].Name != "Failed 1" {
		t.Errorf("the filters are %+v, want 2 delivered and 1 failed", filters)
	}
}
