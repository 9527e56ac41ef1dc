package sitestate

import (
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestStateOfMergedDestination(t *testing.T) {
	at := func(minute int64) *api.Time { return &api.Time{Time: time.Unix(60*minute, 0)} }
	delivered := func(minute int64) api.Site { return api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(minute)}} }
	rejected := func(n int, minute int64) api.Site {
		return api.Site{
			Recent: &api.SiteOutcomes{
				Undelivered: n, Since: at(minute), Replies: []api.SiteReply{{Reply: "550 no", Permanent: true, At: *at(minute), Count: n}},
			},
		}
	}
	rejectedAt := func(minutes ...int64) api.Site {
		x := rejected(len(minutes), minutes[len(minutes)-1])
		x.Recent.Since = at(minutes[0])
		for _, minute := range minutes {
			x.Recent.Times = append(x.Recent.Times, *at(minute))
		}
		return x
	}
	down := func(stale bool) api.Site {
		return api.Site{FailingSince: at(1), BackoffUntil: at(9), Reason: "mx: connection refused", Recent: &api.SiteOutcomes{Stale: stale}}
	}
	left := func(ordinary bool) api.Site {
		return api.Site{Recent: &api.SiteOutcomes{Stale: true, Configured: true, Undelivered: 1, Replies: []api.SiteReply{{At: *at(5), Ordinary: ordinary}}}}
	}
	hoursLater := func(listed bool) api.Site {
		x := left(false)
		x.Recent.At = *at(200)
		x.Recent.Listed = listed
		return x
	}
	for name, x := range map[string]struct {
		nodes   []api.Site
		state   State
		problem bool
	}{
		"connected only":                  {[]api.Site{{Connections: 1, Recent: &api.SiteOutcomes{}}}, Untried, false},
		"one rejection":                   {[]api.Site{rejected(1, 5)}, Rejecting, false},
		"one rejection among deliveries":  {[]api.Site{delivered(5), rejected(1, 5)}, Healthy, false},
		"rejections add up":               {[]api.Site{delivered(1), rejected(1, 5), rejected(2, 6)}, Rejecting, true},
		"a later delivery elsewhere":      {[]api.Site{rejected(40, 5), delivered(6)}, Healthy, false},
		"a run that a delivery has ended": {[]api.Site{rejectedAt(1, 2, 3, 6), delivered(4)}, Rejecting, false},
		"a new run after a delivery":      {[]api.Site{rejectedAt(1, 5, 6), rejectedAt(2, 7), delivered(4)}, Rejecting, true},
		"mail waits on one node":          {[]api.Site{down(true), down(false), delivered(6)}, Failing, true},
		"no mail waits":                   {[]api.Site{down(true), down(true)}, Idle, false},
		"a node has not tried it since":   {[]api.Site{down(true), delivered(6)}, Healthy, false},
		"mail has left a failed next hop": {[]api.Site{left(false), delivered(4)}, Unknown, false},
		"that next hop has recovered":     {[]api.Site{left(false), delivered(6)}, Healthy, false},
		"it has only refused a mailbox":   {[]api.Site{left(true)}, Idle, false},
		"a router still lists it":         {[]api.Site{hoursLater(true)}, Unknown, false},
		"no router lists it":              {[]api.Site{hoursLater(false)}, Idle, false},
	} {
		nodes := map[string]*api.Sites{"down": nil}
		for i, one := range x.nodes {
			nodes[string(rune('a'+i))] = &api.Sites{Sites: []api.Site{one}}
		}
		if all := Merge(nodes); len(all) != 1 || Of(&all[0]) != x.state || IsProblem(&all[0]) != x.problem {
			t.Errorf("%s: Merge() = %+v in state %q, want %q and problem %v", name, all, Of(&all[0]), x.state, x.problem)
		}
	}
}

func TestOutageIsNotDatedFromAnEarlierOne(t *testing.T) {
	at := func(minute int64) *api.Time { return &api.Time{Time: time.Unix(60*minute, 0)} }
	failing := func(since int64, recent api.SiteOutcomes) api.Site {
		return api.Site{FailingSince: at(since), Recent: &recent}
	}
	repaired := api.Site{Recent: &api.SiteOutcomes{DeliveredAt: at(5)}}
	for name, x := range map[string]struct {
		nodes []api.Site
		want  int64
	}{
		"the node that has delivered fails again": {[]api.Site{failing(1, api.SiteOutcomes{}), failing(8, *repaired.Recent)}, 8},
		"only the idle node fails again":          {[]api.Site{failing(1, api.SiteOutcomes{WaitingSince: at(9)}), repaired}, 9},
		"one node has been failing all along":     {[]api.Site{failing(1, api.SiteOutcomes{WaitingSince: at(2)}), repaired}, 1},
		"nothing was delivered in between":        {[]api.Site{failing(1, api.SiteOutcomes{WaitingSince: at(9)}), failing(8, api.SiteOutcomes{})}, 1},
	} {
		merged := Merge(map[string]*api.Sites{"n1": {Sites: x.nodes[:1]}, "n2": {Sites: x.nodes[1:]}})
		if got := merged[0].FailingSince; !got.Equal(at(x.want).Time) {
			t.Errorf("%s: failing since minute %d, want %d", name, got.Unix()/60, x.want)
		}
	}
}
