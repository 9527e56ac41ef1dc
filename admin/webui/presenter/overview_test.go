package presenter

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
)

func TestOverviewPresentsProblems(t *testing.T) {
	c := Clock{Now: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC), Zone: time.FixedZone("CET", 3600)}
	status := &api.Status{Nodes: []api.Node{{Name: "n1", Alive: true}, {Name: "n2", Alive: true}}, Shards: []api.Shard{{Leader: "n1"}}}
	for _, node := range []string{"n1", "n2"} {
		status.Problems = append(status.Problems, api.Alert{Node: node, Notice: true, Summary: "A host connects", Since: api.Time{Time: c.Now}})
	}
	o := NewOverviewPage(c, &OverviewInput{Status: status})
	if len(o.Notices) != 1 || o.Notices[0].Text.String() != " (since 13:00, reported by n1, n2)." || o.Class != "delivered" {
		t.Errorf("notices = %v with the class %q, want one for both nodes and a green headline", o.Notices, o.Class)
	}
	const reply = "451 down until 2027-01-01T13:00:00Z"
	status.Problems = []api.Alert{
		{Critical: true, Impact: "Mail fails", Reply: reply, Summary: "No mail since 2027-01-01T08:30:00Z; it expires at 2027-01-02 08:00 UTC: " + reply},
	}
	o = NewOverviewPage(c, &OverviewInput{Status: status})
	if got, want := o.Issues[0].Title.String(), "No mail since 9:30; it expires tomorrow at 9:00: "+reply[len("451 "):]; got != want || o.Class != "failed" {
		t.Errorf("title = %q with the class %q, want %q and failed", got, o.Class, want)
	}
}

func TestOverviewSaysWhetherANodeMayFail(t *testing.T) {
	reserved := cluster("", "")
	reserved.Reservation = &api.Reservation{Node: "n1"}
	leaderless := cluster("n2 n3", "")
	leaderless.Control = api.Shard{}
	leaderless.Shards = []api.Shard{{ID: 1}} // without a leader, the replicas may be unknown
	for s, want := range map[*api.Status]string{
		cluster("", ""): "The cluster can lose any one node.", reserved: "The cluster can lose any one node.",
		cluster("n3", ""): "The cluster cannot lose another node.", leaderless: "The cluster has lost too many nodes.",
		cluster("", "n2"): "The cluster cannot lose n1 or n3: the remaining nodes would have no quorum.",
		{Starting: true}:  "It is not known yet whether the cluster can lose a node.", nil: "The state of the nodes is unknown.",
	} {
		nodes := NewOverviewPage(noon(), &OverviewInput{Status: s}).Nodes
		if nodes.Summary.String() != want || (nodes.Class == "delivered") != strings.Contains(want, "any one") {
			t.Errorf("the summary is %q in the class %s, want %q", nodes.Summary, nodes.Class, want)
		}
	}
}

// The queue is counted more often than the mail that waits for each next hop.
func TestOverviewCountsAgree(t *testing.T) {
	const key = "hop.example:25 smtp try"
	for _, counted := range []uint64{0, 30} {
		backlog := waitingFor(key, counted)
		backlog.Totals = &api.QueueTotals{Total: counted}
		backlog.AsOf = new(at("11:59:40"))
		o := NewOverviewPage(noon(), &OverviewInput{
			Status: cluster("", ""), Totals: &api.QueueTotals{Total: 37}, Backlog: backlog,
			Sites: SitesByNode{"n1": {NextHops: []api.ConfiguredHop{{Key: key}}}},
		})
		if o.Figures[0].Number != FormatCount(counted) || o.NextHops.Tiles[0].Notes[0].String() != describeAmount(api.WaitingCount{Messages: counted}) {
			t.Errorf("the page has %v beside %v, want %d in both", o.Figures[0], o.NextHops.Tiles[0].Notes, counted)
		}
		if note := o.QueueNote.String(); !strings.HasSuffix(note, "counted at 11:59:40. Since then, the queue has changed to 37 messages.") {
			t.Errorf("the note is %q, want the time of the count and the current size", note)
		}
	}
}

func TestForgottenSuspensionIsOneIssue(t *testing.T) {
	s := cluster("", "")
	s.Problems = []api.Alert{{Name: "QuorumtaSuspensionForgotten", Subject: "domain a.example", Critical: true}}
	suspensions := []api.SiteSuspension{{Subject: "domain", Name: "b.example"}, {Subject: "domain", Name: "a.example"}}
	issues := NewOverviewPage(noon(), &OverviewInput{Status: s, Sites: SitesByNode{"n1": {Suspensions: suspensions}}}).Issues
	if len(issues) != 2 || issues[0].Class != "failed" || !strings.Contains(issues[0].Title.String(), "a.example") || issues[1].Class != "held" {
		t.Errorf("issues = %v, want the forgotten suspension once, and the other one", issues)
	}
}

func TestAlertsUseTheReadersWords(t *testing.T) {
	for _, r := range append(alert.Rules, alert.SecondaryRules...) {
		fill := strings.NewReplacer("{shard}", "2", "{reply}", "550 5.7.1 Go away")
		a := api.Alert{Name: r.Name, Summary: fill.Replace(r.Summary), Action: fill.Replace(r.Action)}
		if strings.Contains(r.Summary, "{reply}") {
			a.Reply = "550 5.7.1 Go away"
		}
		if strings.Contains(r.Summary, "{site}") {
			a.ID = api.SiteProblemID("")
		}
		issue := causeIssue(noon(), cluster("", ""), &alert.Cause{Alert: a, All: []api.Alert{a}})
		shown := strings.ToLower(NewLine(issue.Title, issue.Text, issue.Advice).String())
		for _, word := range []string{"shard", "550", "5.7.1", "4xx", "queue retry", "queue list", "quorumta site", "quorumta search", "quorumta app "} {
			if strings.Contains(shown, word) {
				t.Errorf("%s shows %q outside its details: %s", r.Name, word, shown)
			}
		}
	}
	if got, want := plainWords("Shard 2 of shard1.example and shard.example"), "Part of the queue of shard1.example and shard.example"; got != want {
		t.Errorf("plainWords() = %q, want %q", got, want)
	}
}
