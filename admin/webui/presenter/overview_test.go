package presenter

import (
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestOverviewPresentsProblems(t *testing.T) {
	c := Clock{Now: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC), Zone: time.FixedZone("CET", 3600)}
	status := &api.Status{Nodes: []api.Node{{Name: "n1", Alive: true}, {Name: "n2", Alive: true}}, Shards: []api.Shard{{Leader: "n1"}}}
	for _, node := range []string{"n1", "n2"} {
		status.Problems = append(status.Problems, api.Alert{Node: node, Notice: true, Summary: "A host connects", Since: api.Time{Time: c.Now}})
	}
	o := NewOverviewPage(c, &OverviewInput{Status: status})
	if len(o.Notices) != 1 || o.Notices[0].Text.String() != " (since 13:00, reported by n1, n2)." || o.Class != "" {
		t.Errorf("notices = %v with the class %q, want one for both nodes and no color", o.Notices, o.Class)
	}
	const reply = "451 down until 2027-01-01T13:00:00Z"
	status.Problems = []api.Alert{{Critical: true, Impact: "Mail fails", Reply: reply, Summary: "No mail since 2027-01-01T08:30:00Z; it expires at 2027-01-02 08:00 UTC: " + reply}}
	o = NewOverviewPage(c, &OverviewInput{Status: status})
	if got, want := o.Issues[0].Title.String(), "No mail since 9:30; it expires tomorrow at 9:00: "+reply; got != want || o.Class != "failed" {
		t.Errorf("title = %q with the class %q, want %q and failed", got, o.Class, want)
	}
}
