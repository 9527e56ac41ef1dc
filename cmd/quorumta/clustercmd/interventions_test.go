package clustercmd

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestStatusListsInterventions(t *testing.T) {
	at := api.Time{Time: time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)}
	until := api.Time{Time: at.Add(time.Hour)}
	status := &api.Status{
		Shards:         []api.Shard{{ID: 1, Leader: "n1"}},
		Suspensions:    []api.SiteSuspension{{Subject: "site", Name: "hop.example", By: "ann", Reason: "new\ndisk", At: at, Until: &until}},
		SuspendedHops:  []string{"hop.example:587 isp verify"},
		Reroutes:       []api.Reroute{{Domain: "a.example", Hosts: []string{"mx.example"}, By: "bob", At: &at}},
		Configurations: []api.StoredConfiguration{{Number: 7, By: "eve", At: at, Changes: "routers"}},
		Unconfirmed:    &api.UnconfirmedPush{Number: 7, Until: until},
		Waiting: &api.WaitingMail{
			Suspensions: []api.SuspensionBacklog{{Subject: "site", Name: "hop.example", Messages: 97}}, Missing: []string{"shard 2"},
		},
	}
	var text, nagios strings.Builder
	printVerdict(&text, status)
	if exit := printNagiosStatus(&nagios, status); exit != nil {
		t.Errorf("the check exits with %v, want success", exit)
	}
	for _, want := range []string{
		"Mail is being accepted, but delivery to hop.example:587 is suspended",
		"site hop.example is suspended by ann at 2027-01-05T09:00:00Z, until 2027-01-05T10:00:00Z (new",
		"disk); at least 97 messages wait",
		"domain a.example is rerouted to mx.example by bob at 2027-01-05T09:00:00Z, without an end",
		"configuration 7 is on trial, pushed by eve at 2027-01-05T09:00:00Z, until 2027-01-05T10:00:00Z (routers)",
	} {
		if !strings.Contains(text.String(), want) || !strings.Contains(nagios.String(), want) {
			t.Errorf("an output lacks %q:\n%s%s", want, &text, &nagios)
		}
	}
}

// The count of a large queue is cached, so it may be older than a suspension.
func TestStatusDoesNotPresentAnOldCountAsCurrent(t *testing.T) {
	suspended := time.Now().Add(-time.Minute)
	for counted, isOld := range map[time.Time]bool{suspended.Add(-time.Minute): true, suspended.Add(time.Hour): false} {
		status := &api.Status{
			Suspensions: []api.SiteSuspension{{Subject: "site", Name: "hop.example", At: api.Time{Time: suspended}}},
			Waiting:     &api.WaitingMail{AsOf: &api.Time{Time: counted}},
		}
		var text strings.Builder
		printVerdict(&text, status)
		if strings.Contains(text.String(), "no messages wait") == isOld ||
			strings.Contains(text.String(), "counted at "+counted.UTC().Format(time.RFC3339)) != isOld {
			t.Errorf("with a count from %v after the suspension, the status is:\n%s", counted.Sub(suspended), &text)
		}
	}
}
