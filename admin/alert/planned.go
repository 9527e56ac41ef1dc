package alert

import (
	"slices"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
	"quorumta/telemetry/mailflow"
)

// nextHopLimits names the notice about a next hop that limits our rate.
const nextHopLimits = "QuorumtaNextHopLimits"

// isSuspended reports whether an operator has suspended the configured next hop with the given key or host.
func (r *evaluation) isSuspended(name string) bool {
	return slices.ContainsFunc(r.suspendedHops, func(hop string) bool { return netutil.NextHopMatches(hop, name) })
}

// isPlanned reports whether the mail of an incident is suspended or held, or keeps leaving under a rate limit.
func (r *evaluation) isPlanned(in *mailflow.Incident) bool {
	f := &in.Failure
	if f.Queued && f.Reply != sitestate.NotResponding && r.isStopped(in.Example.Domain) {
		return true
	}
	if f.Destination == "" || !f.Queued {
		return false
	}
	isLimit := func(x api.Site) bool {
		return netutil.NextHopMatches(x.Key, f.Destination) && sitestate.IsRateLimit(&x, f.Reply)
	}
	// A lasting limit for one sender needs attention although the next hop accepts other mail.
	singledOut := in.Isolated && r.now.Sub(in.Since) >= sitestate.LimitedGap
	return r.isSuspended(f.Destination) || (!singledOut && slices.ContainsFunc(r.sites, isLimit))
}

// limitNotice returns the entry for a next hop that limits our rate. It stops no mail.
func (o *outage) limitNotice() api.Alert {
	a := o.alert(siteFails, QueueCounts{})
	a.Name = nextHopLimits
	a.Summary = "Next hop " + o.displayName() + " is limiting our rate, and its mail leaves as fast as it allows"
	a.Action = api.RateLimitAdvice
	a.DocAnchor = "a-next-hop-limits-the-rate"
	return a
}
