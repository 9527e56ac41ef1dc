package presenter

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// story returns a completed message with the given recipients and further events. Its delivered and failed recipients
// have an attempt.
func story(recipients []api.RecipientState, events ...api.Event) *api.ShowResponse {
	acceptance := &api.Acceptance{From: "tom@shop.example"}
	show := &api.ShowResponse{Recipients: recipients, History: []api.Event{{Event: "accepted", At: at("09:31:11"), ID: id, Acceptance: acceptance}}}
	show.History = append(show.History, events...)
	for _, r := range recipients {
		if r.Replaces == "" {
			acceptance.To = append(acceptance.To, r.Address)
		}
		if reply, ok := map[string]string{"delivered": "250 Ok", "failed": "550 5.1.1 No such user"}[string(r.State)]; ok {
			show.History = append(show.History, tried(string(r.State), "09:40:00", r.Address, "mx.x.example", reply, "n1"))
		}
	}
	return withLastAttempts(show)
}

// resentTo adds a resend with one recipient to a message.
func resentTo(show *api.ShowResponse, address string, outcome api.ResentOutcome) *api.ShowResponse {
	show.Resends = append(show.Resends, api.Resend{
		ID: report, At: at("10:00:00"), By: "lena", Recipients: []api.ResentRecipient{{Address: address, Outcome: outcome}},
	})
	for i := range show.Recipients {
		if show.Recipients[i].Address == address {
			show.Recipients[i].Resent = outcome
		}
	}
	return show
}

func TestOperatorActionsAreInTheStory(t *testing.T) {
	const a, b = "a@x.example", "b@x.example"
	type list = []api.RecipientState
	byLena := func(kind string) api.Event { return api.Event{Event: kind, At: at("09:35:00"), ID: id, By: "lena"} }
	failed := func() *api.ShowResponse { return story(list{{Address: a, State: "failed"}}) }
	for _, c := range []struct {
		show                               *api.ShowResponse
		headline, detail, summary, prefill string
	}{
		{story(list{{Address: a, State: "delivered"}}, byLena("removed")), "Delivered to " + a, "lena tried to stop it", a + ": delivered.", ""},
		{
			story(list{{Address: a, State: "removed", MayBeDelivered: true}}, byLena("removed")),
			"Removed by lena", a + " may have received it", a + ": it may have been delivered", "",
		},
		{
			story(list{{Address: a, State: "delivered"}, {Address: b, State: "bounced"}}, byLena("bounced")),
			"Bounced by lena for " + b + "; delivered to " + a, "", b + ": not delivered", b,
		},
		{resentTo(failed(), a, api.ResentDelivered), "Resent: delivered to " + a, "Resent by lena", a + ": delivered after we sent it again", ""},
		{resentTo(failed(), a, api.ResentFailed), "Failed for " + a, "not delivered to " + a, "We have sent it again: not delivered", a},
		{resentTo(failed(), b, api.ResentQueued), "Resent: still queued for " + b, "The original: failed for " + a, "also sent the message to " + b, ""},
		{
			resentTo(story(list{{Address: a, State: "failed"}, {Address: b, State: "failed"}}), a, api.ResentDelivered),
			"Failed for ", "delivered to " + a, b + ": not delivered", b,
		},
		{
			story(list{{Address: a, State: "expanded", ReplacedBy: b}, {Address: b, State: "delivered", Replaces: a}}),
			"Delivered to " + b, "instead of " + a, a + ": not sent to this address. We redirected it to another address, " + b + ": delivered", "",
		},
		{
			story(list{{Address: a, State: "expanded"}, {Address: b, State: "delivered", Replaces: a}}),
			"Delivered to " + b, "", a + ": delivered on 17 Dec 2026 at 9:40.", "",
		},
		{
			story(list{{Address: a, State: "failed"}}, byLena("dismissed")), "Failed for " + a,
			"lena dismissed the dead letter at 9:35. That deleted", a + ": not delivered", a,
		},
	} {
		m := NewMessagePage(noon(), id, c.show, false)
		if !strings.HasPrefix(m.Headline.String(), c.headline) ||
			!strings.Contains(m.Detail.String(), c.detail) || !strings.Contains(m.StatusSummary, c.summary) {
			t.Errorf("got %q, %q and the summary %q\nwant %q, %q and %q", m.Headline, m.Detail, m.StatusSummary, c.headline, c.detail, c.summary)
		}
		if prefill := SuggestResend(c.show); strings.Join(prefill, " ") != c.prefill {
			t.Errorf("%s: the Resend form suggests %q, want %q", m.Headline, prefill, c.prefill)
		}
	}
	rows := Timeline(noon(), id, []api.Event{byLena("dismissed")}, false)
	if len(rows) != 1 || rows[0].State != stateDismissed {
		t.Errorf("the timeline of a dismissal is %+v, want a row for it", rows)
	}
}

func TestSummaryNamesAllRecipientsButNoCopy(t *testing.T) {
	recipients := []api.RecipientState{{Address: "archive@vault.example", State: "failed", Copy: true}}
	for i := range 9 {
		recipients = append(recipients, api.RecipientState{Address: fmt.Sprint("to", i, "@x.example"), State: "delivered"})
	}
	if summary := NewMessagePage(noon(), id, story(recipients), false).StatusSummary; strings.Count(summary, ": delivered.") != 9 ||
		strings.Contains(summary, "vault") {
		t.Errorf("summary = %q, want nine recipients and no copy", summary)
	}
}

func TestSummaryClaimsOnlyWhatIsKnown(t *testing.T) {
	const a, b = "a@x.example", "b@x.example"
	type list = []api.RecipientState
	for want, recipients := range map[string]list{
		"without a reply. Apart from that: not delivered yet, we are holding it": {{Address: a, State: "held", MayBeDelivered: true}},
		"without a reply. Apart from that: not delivered, no such mailbox":       {{Address: a, State: "failed", MayBeDelivered: true}},
		"without a reply. Apart from that: not sent to this address": {
			{Address: a, State: "expanded", ReplacedBy: b, MayBeDelivered: true}, {Address: b, State: "delivered", Replaces: a},
		},
		a + ": not sent to this address": { // a router has expanded it to itself and a blind copy
			{Address: a, State: "expanded"}, {Address: a, State: "expanded", Replaces: a, ReplacedBy: b}, {Address: b, State: "delivered", Replaces: a},
		},
		a + ": we combined it": {{Address: a, State: "removed", Merged: true}},
	} {
		if summary := NewMessagePage(noon(), id, story(recipients), false).StatusSummary; !strings.Contains(summary, want) {
			t.Errorf("summary = %q, want %q", summary, want)
		}
	}
}

func TestSummaryOfSuspendedMail(t *testing.T) {
	show := story([]api.RecipientState{{Address: "a@x.example", State: "due"}})
	show.Message = &api.Message{Recipients: []api.Recipient{{Address: "a@x.example", State: "pending", WaitReason: &api.WaitReason{Kind: "order"}}}}
	if summary := NewMessagePage(noon(), id, show, false).StatusSummary; !strings.Contains(summary, "we have suspended the delivery") {
		t.Errorf("summary = %q, want the suspension", summary)
	}
}
