package presenter

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/queue/summary"
)

// A failing destination is never described as accepting mail, not even between backoffs or without queued
// mail.
func TestFailingDestinationIsNotShownAsAccepting(t *testing.T) {
	since := at("09:00:00")
	site := api.Site{Key: "mx.x.example:25 smtp try", Hosts: []string{"mx.x.example"}, FailingSince: &since, Reason: "mx.x.example: connection refused"}
	nodes := SitesByNode{"n1": {Sites: []api.Site{site}}}
	day := func(all ...api.Outcomes) *api.OutcomeList {
		list := &api.OutcomeList{}
		for _, o := range append(all, api.Outcomes{}) {
			list.Hours = append(list.Hours, api.HourOutcomes{Outcomes: o})
		}
		return list
	}
	for want, k := range map[string]SiteInput{
		"x is refusing connections (since 9:00)":      {Nodes: nodes, Queued: &api.Search{}},
		"Information about x is currently incomplete": {},
		"No mail is queued for x":                     {Queued: &api.Search{}},
		"Recent mail to x failed":                     {Queued: &api.Search{}, Outcomes: day(api.Outcomes{Delivered: 9}, api.Outcomes{Failed: 2})},
		"x is accepting mail":                         {Queued: &api.Search{}, Outcomes: day(api.Outcomes{Failed: 2}, api.Outcomes{Delivered: 9})},
	} {
		k.Name = "x"
		if got := NewSitePage(noon(), &k, true).Headline.String(); got != want {
			t.Errorf("SiteOf().Headline = %q, want %q", got, want)
		}
	}
	counted := at("11:59:00")
	backlog := waitingFor(site.Key, 30234)
	backlog.Waiting.AsOf = &counted
	all := NewSitesPage(noon(), nodes, backlog, true)
	row := all.Rows[0]
	if row.State.Label() != "Failing" || row.Name[0].To != "/site/mx.x.example" ||
		row.Waiting != "30,234 messages" || !strings.Contains(all.Note.String(), "counted at 11:59:00") {
		t.Errorf("SitesOf() = %+v, want a failing destination with 30,234 messages and the time of the count", all)
	}
}

func TestRepliesThatDifferByAnAddressAreOneRow(t *testing.T) {
	k := &SiteInput{Term: "to:x.example", Queued: &api.Search{}}
	for _, reply := range []string{"450 4.2.0 <ann@x.example>: Greylisted", "450 4.2.0 <bob@x.example>: Greylisted", "452 4.2.2 <eve@x.example>: Full"} {
		k.Queued.Messages = append(k.Queued.Messages, api.Found{Reply: reply})
	}
	rows := NewSitePage(noon(), k, true).Replies
	if len(rows) != 2 || rows[0].Text.String() != "450 4.2.0 <…@…>: Greylisted" || rows[1].Text.String() != "452 4.2.2 <eve@x.example>: Full" {
		t.Fatalf("groupReplies() = %+v, want the two greylisting replies merged", rows)
	}
	if got, want := rows[0].Times[0].To, SearchURL(`to:x.example is:open reply:"450 4.2.0 <" reply:">: Greylisted"`); got != want {
		t.Errorf("group link = %s, want %s", got, want)
	}
}

// long returns the history of a message to a list of 120 members, which failed for the last of them.
func long() *api.ShowResponse {
	show := &api.ShowResponse{Recipients: []api.RecipientState{{Address: "all@club.example", State: "expanded"}}, History: []api.Event{
		{Event: "accepted", ID: id, Acceptance: &api.Acceptance{From: "ann@shop.example", To: []string{"all@club.example"}}},
		{Event: "expanded", Recipient: "all@club.example"},
	}}
	for i := range 120 {
		to := fmt.Sprint("member", i, "@private.example")
		show.History[1].Into = append(show.History[1].Into, to)
		e := api.Event{Event: "delivered", Recipient: to, AttemptDetails: &api.AttemptDetails{Reply: "250 " + to}}
		if i == 119 {
			e.Event, e.Reply = "failed", "550 5.1.1 "+to
		}
		show.History = append(show.History, e)
		show.Recipients = append(show.Recipients, api.RecipientState{Address: to, State: summary.State(e.Event), Replaces: "all@club.example"})
	}
	return withLastAttempts(show)
}

func TestAllRecipientsCanBeReachedFailedOnesFirst(t *testing.T) {
	var seen []Recipient
	for first, more := 0, true; more; first += maxListed {
		m := NewMessagePage(noon(), id, long(), false)
		m.ListFrom(first)
		seen, more = append(seen, m.Recipients...), m.Others[len(m.Others)-1].Text == "Next"
	}
	if len(seen) != 121 || seen[0].Address != "member119@private.example" {
		t.Errorf("the pages list %d recipients starting with %+v, want 121 starting with the failed one", len(seen), seen[0])
	}
}

func TestCustomerSummaryHidesInternalDetails(t *testing.T) {
	text := NewMessagePage(noon(), id, long(), false).StatusSummary
	if strings.Contains(text, "private.example") ||
		!strings.Contains(text, "all@club.example: delivered to some of the recipients behind this address; for the others: not delivered, no such mailbox.") {
		t.Errorf("customer summary = %q, want a partial delivery without the list's members", text)
	}
	away := long()
	away.Recipients = []api.RecipientState{{Address: "all@club.example", State: "deferred"}}
	away.History = append(away.History[:1], api.Event{
		Event: "deferred", Recipient: "all@club.example",
		AttemptDetails: &api.AttemptDetails{Error: "refused", Reply: "dial tcp 10.0.0.7:25: connect: connection refused"},
	})
	if text = NewMessagePage(noon(), id, withLastAttempts(away), false).StatusSummary; strings.Contains(text, "10.0.0.7") ||
		!strings.Contains(text, "not delivered yet, connection refused") {
		t.Errorf("customer summary = %q, want the reason without the internal address", text)
	}
}

// waitingFor returns a backlog with mail for one next hop.
func waitingFor(key string, messages uint64) *api.Backlog {
	return &api.Backlog{Waiting: &api.WaitingMail{Hops: []api.HopBacklog{{Key: key, Messages: messages, Oldest: at("11:00:00")}}}}
}

// A page counts and acts on the mail of its own next hop, even if another one has the same host.
func TestPageSelectsTheMailOfItsNextHop(t *testing.T) {
	site := func(key string) api.Site { return api.Site{Key: key, Hosts: []string{"mx"}} }
	own := site("mx:25 isp verify auth=0:relay")
	for other, query := range map[string]string{"mx:26 smtp try": "hop:mx:25", "mx:25 smtp try": `hop:"mx:25 isp verify"`} {
		k := &SiteInput{Name: own.Key, Nodes: SitesByNode{"n1": {Sites: []api.Site{own}}}, Backlog: waitingFor(other, 7)}
		k.Backlog.Waiting.Hops = append(k.Backlog.Waiting.Hops, waitingFor("mx:25 isp verify", 1200).Waiting.Hops...)
		k.Backlog.Waiting.Missing = []string{"shard 2 is not responding"}
		k.UseHost(SitesByNode{"n1": {Sites: []api.Site{own, site(other)}}})
		k.Queued = &api.Search{Messages: make([]api.Found, 100), Cursor: "more"}
		page := NewSitePage(noon(), k, true)
		if got := page.Detail.String(); !strings.HasPrefix(got, "At least 1,200 messages wait") ||
			!strings.Contains(got, "could not be counted") || len(page.Missing) != 1 || page.Headline.String() != "Mail waits for mx" {
			t.Errorf("the page says %q and %q", page.Headline, got)
		}
		if got := page.Actions[0].To; got != "/act/retry?q="+escape(query) {
			t.Errorf("the retry leads to %s, want the query %s", got, query)
		}
	}
}

func TestDomainPageOffersActionsThatWork(t *testing.T) {
	k := &SiteInput{Name: "a.example", Queued: &api.Search{}, Nodes: SitesByNode{"n1": {
		Sites:       []api.Site{{Key: "hop:25 smtp try", Hosts: []string{"hop"}, MailSuspended: true}},
		Suspensions: []api.SiteSuspension{{Subject: "site", Name: "hop:25 smtp try"}},
		Reroutes:    []api.Reroute{{Domain: "a.example", Hosts: []string{"hop"}}},
	}}}
	links := map[string]string{}
	for _, b := range NewSitePage(noon(), k, true).Actions {
		links[b.Name] = b.To
	}
	for name, want := range map[string]string{
		"Resume hop…": SiteURL("hop:25 smtp try") + "/resume", "Suspend…": "/site/a.example/suspend",
		"Undo reroute…": "/site/a.example/reroute?undo=1", "Transcript…": captureFormURL("next-hop", "hop"),
	} {
		if links[name] != want {
			t.Errorf("%s leads to %q, want %q", name, links[name], want)
		}
	}
}

// A domain answers for its MX hosts, but not for our smarthost.
func TestDomainPageNamesTheHostThatFails(t *testing.T) {
	since := at("09:00:00")
	for configured, want := range map[bool]string{
		true:  "Mail to a.example waits, because the next hop hop:587 does not accept the relay credentials (since 9:00)",
		false: "a.example does not accept the relay credentials (since 9:00)",
	} {
		site := api.Site{
			Key: "hop:587 smtp try", Hosts: []string{"hop"}, FailingSince: &since, Reason: "hop: 535 5.7.8 No",
			Recent: &api.SiteOutcomes{Configured: configured, Error: "auth_failed"},
		}
		k := &SiteInput{Name: "a.example", Queued: &api.Search{}, Nodes: SitesByNode{"n1": {Sites: []api.Site{site}}}}
		if page := NewSitePage(noon(), k, true); page.Headline.String() != want || page.Class != "failed" {
			t.Errorf("the headline is %q in class %s, want %q", page.Headline, page.Class, want)
		}
	}
}

// A lasting reroute is offered only where it takes effect.
func TestOnlyTheNextHopsOfRoutersCanBeRerouted(t *testing.T) {
	reroutes := []api.Reroute{{Domain: "a.example", Hosts: []string{"standby/tls=try"}}}
	for host, x := range map[string]struct {
		recent  api.SiteOutcomes
		offered bool
	}{
		"listed":     {api.SiteOutcomes{Configured: true, Listed: true}, true},
		"in-a-table": {api.SiteOutcomes{Configured: true}, true},
		"standby":    {api.SiteOutcomes{Configured: true}, false},
		"mx":         {},
	} {
		sites := []api.Site{{Key: host + ":25 smtp try", Hosts: []string{host}, Recent: &x.recent}}
		k := &SiteInput{Name: host, Nodes: SitesByNode{"n1": {Sites: sites}}}
		k.UseHost(SitesByNode{"n1": {Sites: sites, Reroutes: reroutes}})
		actions := NewSitePage(noon(), k, true).Actions
		if slices.Contains(actions, Button{Name: "Reroute…", To: RerouteHopURL(host + ":25")}) != x.offered {
			t.Errorf("%s: the buttons are %+v, want a lasting reroute: %v", host, actions, x.offered)
		}
	}
}

func TestUnusedNextHopIsListedAndCanBeRerouted(t *testing.T) {
	hops := &api.Sites{NextHops: []api.ConfiguredHop{{Key: "smtp.isp.example:587 isp verify"}}}
	all := SitesByNode{"n1": hops, "n2": hops}
	if rows := NewSitesPage(noon(), all, nil, true).Rows; len(rows) != 1 || rows[0].State.Label() != "No result yet" {
		t.Errorf("the rows are %+v, want one for the next hop", rows)
	}
	k := &SiteInput{Name: "smtp.isp.example"}
	if !k.IsNextHop(all) {
		t.Fatal("the next hop is taken for a domain")
	}
	k.UseHost(all)
	if actions := NewSitePage(noon(), k, true).Actions; !slices.Contains(actions, Button{Name: "Reroute…", To: RerouteHopURL("smtp.isp.example:587")}) {
		t.Errorf("the buttons are %+v, want a lasting reroute", actions)
	}
}
