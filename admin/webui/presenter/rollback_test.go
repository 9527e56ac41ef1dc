package presenter

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

// The overview asks for a retry instead of a fix if the last failure dates from a rolled-back configuration.
func TestOverviewAfterRollback(t *testing.T) {
	rollback := api.RollbackAuthor("ann", 2)
	for _, x := range []struct {
		name, failed, author, running string
		retry                         bool
	}{
		{"before the rollback", "11:10:00", rollback, "good", true},
		{"again after the rollback", "11:30:00", rollback, "good", false},
		{"before the push", "10:30:00", rollback, "good", false},
		{"no rollback", "11:10:00", "ann", "good", false},
		{"a node has not rolled back", "11:10:00", rollback, "bad", false},
	} {
		failed, s := at(x.failed), cluster("", "")
		s.Nodes[0].Configuration = &api.Configuration{Digest: x.running}
		s.Configurations = []api.StoredConfiguration{
			{Number: 1, Digest: "good", At: at("10:00:00")}, {Number: 2, Digest: "bad", At: at("11:00:00")},
			{Number: 3, Digest: "good", By: x.author, At: at("11:20:00")},
		}
		unsigned := NewOverviewPage(noon(), &OverviewInput{CanOperate: true, Status: s, Backlog: &api.Backlog{Domains: []api.DomainBacklog{
			{
				Domain: "x.example", Recipients: 1, Deferred: 1, Oldest: failed, RepliedAt: &failed, Error: "internal",
				Reply: "451 4.3.0 the signing key is missing",
			},
		}}})
		s.Problems = []api.Alert{{ID: api.SiteProblemID("mx:25"), Subject: "mx:25", Since: failed}}
		denied := NewOverviewPage(noon(), &OverviewInput{Status: s, Sites: SitesByNode{"n1": {Sites: []api.Site{{
			Key: "mx:25", Hosts: []string{"mx"}, FailingSince: &failed, Reason: "mx: 535 5.7.8 no",
			Recent: &api.SiteOutcomes{
				Undelivered: 1, Error: "auth_failed", Replies: []api.SiteReply{{Error: "auth_failed", Reply: "535 5.7.8 no", At: failed}},
			},
		}}}}})
		for _, o := range []Overview{unsigned, denied} {
			if len(o.Issues) != 1 {
				t.Fatalf("%s: issues = %v, want one", x.name, o.Issues)
			}
			if do := o.Issues[0].Advice.String(); strings.Contains(do, "configuration 2, which has been rolled back. Retry") != x.retry {
				t.Errorf("%s: next step = %q, want a retry: %v", x.name, do, x.retry)
			}
		}
		if link := unsigned.Issues[0].Link[1].To; !strings.HasPrefix(link, "/act/retry") {
			t.Errorf("%s: the second button leads to %s, want a retry", x.name, link)
		}
	}
}

func TestPagesMentionATrialAndItsRollback(t *testing.T) {
	s := cluster("", "")
	s.Configurations = []api.StoredConfiguration{{Number: 2, By: "ann", Changes: "routers"}}
	for reason, want := range map[string]string{
		"":                  "Configuration 2 is awaiting confirmation until 12:10, pushed by ann. Changes: routers.",
		"deliveries failed": "Configuration 2 was rolled back: deliveries failed.",
	} {
		s.Unconfirmed = &api.UnconfirmedPush{Number: 2, Until: at("12:10:00"), RollbackReason: reason}
		for _, issues := range [][]Issue{NewOverviewPage(noon(), &OverviewInput{Status: s}).Issues, NewClusterPage(noon(), s, true).Alerts} {
			if len(issues) != 1 || NewLine(issues[0].Title, issues[0].Text).String() != want {
				t.Errorf("issues = %v, want %q", issues, want)
			}
		}
	}
}
