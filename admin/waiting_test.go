package admin

import (
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestStatusDropsANextHopThatHasTakenAllMail(t *testing.T) {
	const key = "hop.example:25 smtp try"
	at := func(second int64) *api.Time { return &api.Time{Time: time.Unix(second, 0)} }
	deferred := []api.SiteReply{{At: *at(20)}}
	rejected := []api.SiteReply{{At: *at(20), Permanent: true}}
	hop := func(messages uint64) []api.HopBacklog { return []api.HopBacklog{{Key: key, Messages: messages}} }
	h := open(t)
	for name, x := range map[string]struct {
		site    api.Site
		waiting api.WaitingMail
		flowing bool
	}{
		"delivered": {api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(30), Replies: deferred}}, api.WaitingMail{}, true},
		"a node has not tried since": {
			api.Site{FailingSince: at(10), Recent: &api.SiteOutcomes{DeliveredAt: at(30), Replies: deferred}}, api.WaitingMail{}, true,
		},
		"mail still waits":        {api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(30)}}, api.WaitingMail{Hops: hop(1)}, false},
		"a shard is missing":      {api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(30)}}, api.WaitingMail{Missing: []string{"shard 1"}}, false},
		"the mail went elsewhere": {api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(5)}}, api.WaitingMail{}, false},
		"failed again":            {api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(15), Replies: deferred}}, api.WaitingMail{}, false},
		"refuses to relay": {
			api.Site{FailingSince: at(10), Recent: &api.SiteOutcomes{DeliveredAt: at(30), Replies: rejected}}, api.WaitingMail{}, false,
		},
	} {
		x.site.Key = key
		h.server.destinations.sites = &fakeSites{all: []api.Site{x.site}}
		a := api.Alert{ID: api.SiteProblemID(key), Subject: key, Critical: true, Since: *at(10), Impact: api.VerdictNotDeliveredTo + "hop.example"}
		status := &api.Status{Shards: []api.Shard{{Leader: "n1"}}, Alerts: []api.Alert{a}, Problems: []api.Alert{a}}
		h.server.destinations.dropRecovered(t.Context(), status, &x.waiting)
		if got := status.Verdict(); (got == api.VerdictFlowing) != x.flowing {
			t.Errorf("%s: verdict = %q", name, got)
		}
	}
}
