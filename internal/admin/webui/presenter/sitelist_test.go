package presenter

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/internal/admin/api"
)

// manySites returns count destinations with queued mail, the last of which is failing.
func manySites(count int) SitesByNode {
	sites := make([]api.Site, count)
	for i := range sites {
		host := fmt.Sprintf("mx%05d.example", i)
		sites[i] = api.Site{Key: host + ":25 smtp try", Hosts: []string{host}, Waiting: 1}
	}
	sites[count-1].Failing = &api.Time{}
	return SitesByNode{"n1": {Sites: sites}}
}

func TestDestinationListIsLinear(t *testing.T) {
	allocations := func(count int) float64 {
		all := manySites(count)
		return testing.AllocsPerRun(1, func() { SitesOf(noon(), all, nil, true) })
	}
	if few, many := allocations(50), allocations(500); many > 15*few {
		t.Errorf("50 destinations take %.0f allocations, but 500 take %.0f", few, many)
	}
}

func TestLongDestinationListKeepsProblems(t *testing.T) {
	page := SitesOf(noon(), manySites(5000), nil, true)
	if len(page.Rows) != maxSiteRows || !strings.Contains(fmt.Sprint(page.Rows[0].Name), "mx04999.example") {
		t.Errorf("%d rows begin with %v, want %d that begin with the failing destination", len(page.Rows), page.Rows[0].Name, maxSiteRows)
	}
	if note := fmt.Sprint(page.Note); !strings.Contains(note, "5,000") {
		t.Errorf("the note lacks the total: %s", note)
	}
}
