package presenter

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// cluster returns the status of three nodes and two shards. The nodes in down are down, and the replicas on
// late are lagging.
func cluster(down, late string) *api.Status {
	s := &api.Status{}
	shard := api.Shard{Leader: "n1", Applied: 5000}
	for _, name := range []string{"n1", "n2", "n3"} {
		s.Nodes = append(s.Nodes, api.Node{Name: name, Alive: !strings.Contains(down, name)})
		r := api.Replica{Node: name, Voter: true, Applied: 5000}
		if name == late {
			r.Applied = 10
		}
		shard.Replicas = append(shard.Replicas, r)
	}
	s.Control = shard
	for id := range uint16(2) {
		shard.ID = id + 1
		s.Shards = append(s.Shards, shard)
	}
	return s
}

func TestHeadlineNamesNodesThatCanStop(t *testing.T) {
	for _, x := range []struct{ down, late, want string }{
		{"", "", "Any one node can be stopped safely"},
		{"n3", "", "No node can be stopped safely"},
		// With n2 behind, n1 and n3 are the majority that is up to date.
		{"", "n2", "n2 can be stopped safely, but n1 and n3 cannot"},
	} {
		if got := NewClusterPage(noon(), cluster(x.down, x.late), true).Headline.String(); got != x.want {
			t.Errorf("gone %q, late %q: %q, want %q", x.down, x.late, got, x.want)
		}
	}
}

// If new mail must be stored in two zones, the only node of a zone cannot be stopped.
func TestLastNodeOfZoneCannotStop(t *testing.T) {
	s := cluster("", "")
	s.Zones = []api.Zone{{Name: "ber", Nodes: []string{"n3"}, Rejecting: []uint16{1, 2}}, {Name: "fra", Nodes: []string{"n1", "n2"}, Stopped: []uint16{1, 2}}}
	if got := NewClusterPage(noon(), s, true); got.Headline.String() != "n1 and n2 can be stopped safely, but n3 cannot" ||
		got.Detail.String() != "Stopping a required node would interrupt mail flow: new mail must be stored in two zones." {
		t.Errorf("ClusterOf() says %q, %q, want n3 required because of its zone", got.Headline, got.Detail)
	}
}

func TestOverviewHeadlineReportsMailFlow(t *testing.T) {
	headless := cluster("n2 n3", "")
	headless.Shards[0].Leader, headless.Shards[1].Leader = "", ""
	one := cluster("n2", "")
	one.Shards[1].Leader = ""
	stuck := cluster("", "")
	stuck.Alerts = []api.Alert{{Name: "QuorumtaMailDoesNotMove", Summary: "Mail does not move", Critical: true}}
	singleReplica := cluster("n3", "")
	singleReplica.Shards[0].OneZone, singleReplica.Shards[1].OneZone = true, true
	full := cluster("", "")
	for i := range full.Nodes {
		full.Nodes[i].NotReady = &api.NotReady{Reason: "disk_full", Detail: "the disks are full"}
	}
	fallback := &api.Status{Nodes: []api.Node{{Name: "n1", Alive: true}, {Name: "n2"}}}
	fallback.Nodes[0].NotReady = &api.NotReady{Reason: "no_quorum"}
	fallback.Nodes[0].FallbackReady = true
	for want, s := range map[string]*api.Status{
		"The cluster accepts mail only through its fallback queue: n2 is down":        fallback,
		"Mail status is unknown: this node has just started":                          {Starting: true},
		"The cluster is not accepting new mail: the disks are full":                   full,
		"The cluster is not accepting new mail: it cannot replicate to a second zone": singleReplica,
		"Mail is flowing.": cluster("", ""), "The cluster is not accepting mail: n2 and n3 are down": headless, "Some mail is delayed: n2 is down": one,
		"Mail is being accepted, but delivery is stalled": stuck, "Mail status is unknown: the cluster is not responding": nil,
	} {
		o := NewOverviewPage(noon(), &OverviewInput{Status: s, Totals: &api.QueueTotals{}})
		if got := o.Headline.String(); got != want {
			t.Errorf("OverviewOf().Headline = %q, want %q", got, want)
		}
	}
}

func TestOverviewShowsNodeThatIsNotReady(t *testing.T) {
	s := cluster("", "")
	s.Nodes[2].NotReady = &api.NotReady{Reason: "starting", Detail: "waiting"}
	o := NewOverviewPage(noon(), &OverviewInput{Status: s, Totals: &api.QueueTotals{}})
	if first := o.Nodes.Tiles[0]; first.Name.String() != "n3" || first.State.Label() != "Not ready" || o.Headline.String() != "Mail is flowing." {
		t.Errorf("first row = %+v under %q, want n3 not ready while mail is flowing", first, o.Headline)
	}
}

// Missing data is reported as missing and never shown as zero.
func TestMissingDataIsReported(t *testing.T) {
	o := NewOverviewPage(noon(), &OverviewInput{Status: cluster("", ""), Sites: SitesByNode{"n1": {}, "n3": nil}})
	if got := fmt.Sprint(o.QueueNote, o.NextHops.Notes, o.Applications.Notes); !strings.Contains(got, "The size of the queue is unknown") ||
		!strings.Contains(got, "n3 is not responding") || !strings.Contains(got, "applications is unknown") || len(o.Figures) > 0 {
		t.Errorf("notes = %q, figures = %v; want the missing data named and no figures", got, o.Figures)
	}
	f := NewSearchPage(noon(), &SearchResults{Query: "a@x.example", Limit: 1, Exact: api.Search{Missing: []string{"shard 2: no answer"}}}, nil)
	if got := f.Headline.String() + " " + f.Gaps[0]; !strings.Contains(got, "so far") ||
		!strings.Contains(got, "shard 2: no answer") {
		t.Errorf("SearchPageOf() says %q, want the missing shard named", got)
	}
	site := NewSitePage(noon(), &SiteInput{Name: "x.example", Queued: &api.Search{Missing: []string{"shard 2: no answer"}}}, false)
	if got := site.Detail.String(); strings.Contains(got, "No message") || !strings.Contains(got, "Part of the queue could not be counted") {
		t.Errorf("SiteOf() says %q, want the gap mentioned", got)
	}
}

// Suspend buttons are offered only for terms that can be suspended.
func TestSuspendButtonsOnlyForValidSubjects(t *testing.T) {
	for query, want := range map[string]string{
		"from:junk@x.example is:open": "/of/sender/junk@x.example/suspend",
		"from:x.example":              "/of/sender/x.example/suspend", "login:lena": "/of/login/lena/suspend",
		"from:<>": "", "from:lena": "", "lena@x.example": "", `login:"a b"`: "",
	} {
		got := ""
		for _, b := range suspendButtons(query) {
			got += b.To
		}
		if got != want {
			t.Errorf("suspendButtons(%s) = %q, want %q", query, got, want)
		}
	}
}

// A destination known to two nodes appears once, as does a suspension.
func TestDestinationsAreMergedAcrossNodes(t *testing.T) {
	next := at("12:06:00")
	operation := []api.SiteSuspension{{Subject: "site", Name: "mx.x.example", By: "tom", At: at("09:00:00"), Reason: "they move"}}
	all := SitesByNode{
		"n1": {
			Suspensions: operation, Sites: []api.Site{
				{Key: "mx.x.example:25 smtp try", Hosts: []string{"mx.x.example"}, Waiting: 3, BackoffUntil: &next, Reason: "mx.x.example: connection refused"},
			},
		},
		"n2": {Suspensions: operation, Sites: []api.Site{{Key: "mx.x.example:25 smtp try", Hosts: []string{"mx.x.example"}, Waiting: 4}}},
	}
	var todo []string
	for _, x := range NewSitesPage(noon(), SitesByNode{"n1": {Suspensions: []api.SiteSuspension{{Subject: "login", Name: "lena"}}}}, nil, false).Issues {
		if to := x.Link[0].To; to != "/messages?q=login%3Alena+is%3Aopen" {
			t.Errorf("link for a viewer = %s, want a message search", to)
		}
	}
	for _, x := range NewSitesPage(noon(), all, waitingFor("mx.x.example:25 smtp try", 60), true).Issues {
		todo = append(todo, x.Title.String()+x.Text.String())
	}
	want := "mx.x.example is refusing connections. 60 messages wait. Next attempt at 12:06. Last error: connection refused|Mail to destination mx.x.example has been suspended by tom since 9:00: they move"
	if got := strings.Join(todo, "|"); got != want {
		t.Errorf("SitesOf().Todo = %q, want %q", got, want)
	}
}

func TestClusterPageNamesDrift(t *testing.T) {
	s := &api.Status{Drift: &api.Drift{Files: []api.FileDrift{{File: "dkim/a.pem", Missing: []string{"n2"}}}}}
	if lines := NewClusterPage(Clock{}, s, false).Drift; len(lines) != 1 || lines[0].String() != "The file dkim/a.pem is missing on n2." {
		t.Errorf("Drift = %v, want the file and the node", lines)
	}
}

func TestLastHolderOfTheFloatingAddressCannotStop(t *testing.T) {
	s := cluster("", "")
	for i := range s.Nodes {
		s.Nodes[i].FloatingAddresses = []api.NodeAddress{{Address: "10.0.0.10", State: api.AddressNoFile}}
	}
	s.Nodes[0].FloatingAddresses[0] = api.NodeAddress{Address: "10.0.0.10", State: api.AddressReady, Holds: true}
	s.FillFloatingAddresses()
	page := NewClusterPage(noon(), s, true)
	if got := page.Headline.String(); got != "n2 and n3 can be stopped safely, but n1 cannot" {
		t.Errorf("the headline is %q", got)
	}
	if len(page.Addresses) != 1 || page.Addresses[0].Describe() != "holder: n1; could take it: none" {
		t.Errorf("the page shows %+v", page.Addresses)
	}
}
