package presenter

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// manySites returns count destinations with queued mail, the last of which is failing.
func manySites(count int) SitesByNode {
	sites := make([]api.Site, count)
	for i := range sites {
		host := fmt.Sprintf("mx%05d.example", i)
		sites[i] = api.Site{Key: host + ":25 smtp try", Hosts: []string{host}, Waiting: 1}
	}
	sites[count-1].FailingSince = &api.Time{}
	return SitesByNode{"n1": {Sites: sites}}
}

func TestDestinationListIsLinear(t *testing.T) {
	allocations := func(count int) float64 {
		all := manySites(count)
		return testing.AllocsPerRun(1, func() { NewSitesPage(noon(), all, nil, true) })
	}
	if few, many := allocations(50), allocations(500); many > 15*few {
		t.Errorf("50 destinations take %.0f allocations, but 500 take %.0f", few, many)
	}
}

func TestLongDestinationListKeepsProblems(t *testing.T) {
	page := NewSitesPage(noon(), manySites(5000), nil, true)
	if len(page.Rows) != maxSiteRows || !strings.Contains(fmt.Sprint(page.Rows[0].Name), "mx04999.example") {
		t.Errorf("%d rows begin with %v, want %d that begin with the failing destination", len(page.Rows), page.Rows[0].Name, maxSiteRows)
	}
	if note := fmt.Sprint(page.Note); !strings.Contains(note, "5,000") {
		t.Errorf("the note lacks the total: %s", note)
	}
}

func TestFailedNextHopWithoutMailIsUnknown(t *testing.T) {
	const reply = "421 4.3.2 Not available"
	failed := at("11:58:00")
	for _, x := range []api.Site{
		{Recent: &api.SiteOutcomes{Undelivered: 12, Replies: []api.SiteReply{{Host: "hop.example", Reply: reply, At: failed, Count: 12}}}},
		{Recent: &api.SiteOutcomes{}, FailingSince: &failed, Reason: "hop.example: " + reply},
	} {
		x.Key, x.Hosts = "hop.example:25 smtp try", []string{"hop.example"}
		x.Recent.Stale, x.Recent.Configured = true, true
		nodes := SitesByNode{"n1": {Sites: []api.Site{x}}}
		const headline = "The last attempt at hop.example failed; the current state is unknown"
		list := NewSitesPage(noon(), nodes, nil, true)
		if list.Headline.String() != headline || len(list.Rows) != 1 || !strings.HasSuffix(list.Rows[0].Cause, FailureReason(lastFailure(&x))) {
			t.Errorf("SitesOf() = %+v, want the next hop with its last problem", list)
		}
		k := &SiteInput{Name: "hop.example", Nodes: nodes, Queued: &api.Search{}}
		k.UseHost(nodes)
		page := NewSitePage(noon(), k, true)
		if page.Headline.String() != headline || page.Hosts[0].State.Label() != "Unknown" ||
			len(page.Replies) != 1 || !strings.Contains(page.Replies[0].Text.String(), reply) {
			t.Errorf("SiteOf() = %+v, want an unknown state and the last reply", page)
		}
	}
}
