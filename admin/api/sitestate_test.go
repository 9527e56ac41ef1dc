package api

import (
	"testing"
	"time"
)

func TestStateOfMergedDestination(t *testing.T) {
	at := func(minute int64) *Time { return &Time{Time: time.Unix(60*minute, 0)} }
	delivered := func(minute int64) Site { return Site{Recent: &SiteOutcomes{DeliveredAt: at(minute)}} }
	rejected := func(n int, minute int64) Site {
		return Site{Recent: &SiteOutcomes{Undelivered: n, Since: at(minute), Replies: []SiteReply{{Reply: "550 no", Permanent: true, At: *at(minute), Count: n}}}}
	}
	rejectedAt := func(minutes ...int64) Site {
		x := rejected(len(minutes), minutes[len(minutes)-1])
		x.Recent.Since = at(minutes[0])
		for _, minute := range minutes {
			x.Recent.Times = append(x.Recent.Times, *at(minute))
		}
		return x
	}
	down := func(stale bool) Site {
		return Site{FailingSince: at(1), BackoffUntil: at(9), Reason: "mx: connection refused", Recent: &SiteOutcomes{Stale: stale}}
	}
	left := func(ordinary bool) Site {
		return Site{Recent: &SiteOutcomes{Stale: true, Configured: true, Undelivered: 1, Replies: []SiteReply{{At: *at(5), Ordinary: ordinary}}}}
	}
	hoursLater := func(listed bool) Site {
		x := left(false)
		x.Recent.At = *at(200)
		x.Recent.Listed = listed
		return x
	}
	for name, x := range map[string]struct {
		nodes   []Site
		state   SiteState
		problem bool
	}{
		"connected only":                  {[]Site{{Connections: 1, Recent: &SiteOutcomes{}}}, SiteUntried, false},
		"one rejection":                   {[]Site{rejected(1, 5)}, SiteRejecting, false},
		"one rejection among deliveries":  {[]Site{delivered(5), rejected(1, 5)}, SiteHealthy, false},
		"rejections add up":               {[]Site{delivered(1), rejected(1, 5), rejected(2, 6)}, SiteRejecting, true},
		"a later delivery elsewhere":      {[]Site{rejected(40, 5), delivered(6)}, SiteHealthy, false},
		"a run that a delivery has ended": {[]Site{rejectedAt(1, 2, 3, 6), delivered(4)}, SiteRejecting, false},
		"a new run after a delivery":      {[]Site{rejectedAt(1, 5, 6), rejectedAt(2, 7), delivered(4)}, SiteRejecting, true},
		"mail waits on one node":          {[]Site{down(true), down(false), delivered(6)}, SiteFailing, true},
		"no mail waits":                   {[]Site{down(true), down(true)}, SiteIdle, false},
		"a node has not tried it since":   {[]Site{down(true), delivered(6)}, SiteHealthy, false},
		"mail has left a failed next hop": {[]Site{left(false), delivered(4)}, SiteUnknown, false},
		"that next hop has recovered":     {[]Site{left(false), delivered(6)}, SiteHealthy, false},
		"it has only refused a mailbox":   {[]Site{left(true)}, SiteIdle, false},
		"a router still lists it":         {[]Site{hoursLater(true)}, SiteUnknown, false},
		"no router lists it":              {[]Site{hoursLater(false)}, SiteIdle, false},
		"an older version":                {[]Site{{FailingSince: at(1)}, down(true)}, SiteFailing, true},
		"an older version is out of date": {[]Site{{FailingSince: at(1)}, {Connections: 1}}, SiteUntried, false},
	} {
		nodes := map[string]*Sites{"down": nil}
		for i, one := range x.nodes {
			nodes[string(rune('a'+i))] = &Sites{Sites: []Site{one}}
		}
		if all := MergeSites(nodes); len(all) != 1 || all[0].State() != x.state || all[0].IsProblem() != x.problem {
			t.Errorf("%s: MergeSites() = %+v in state %q, want %q and problem %v", name, all, all[0].State(), x.state, x.problem)
		}
	}
}
