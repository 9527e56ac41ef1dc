package sitestate

import (
	"slices"
	"time"

	"quorumta/admin/api"
)

// NotResponding is the reason of a destination that hangs.
const NotResponding = "the host is not responding"

const (
	// workingGap is the time after a delivery in which hanging sessions are taken for exceptions.
	workingGap = 10 * time.Second
	// LimitedGap is how long mail under a rate limit may make no progress before that is a failure. firstLimitedGap
	// applies if no delivery is known. Limits usually count per minute, and retries back off.
	LimitedGap      = 5 * time.Minute
	firstLimitedGap = 2 * time.Minute
)

// addHangs makes the combined destination x fail if its sessions hang on some nodes while no node delivers there. views
// holds each node's view of x. Sessions are ignored if a delivery has followed them, or is more recent than workingGap.
func addHangs(x *api.Site, views []api.Site) {
	x.Hang = nil
	var combined *api.SiteHang
	for i := range views {
		h := views[i].Hang
		if h == nil || views[i].Recent == nil {
			continue
		}
		if at := x.Recent.DeliveredAt; at != nil && (at.After(h.NoticedAt.Time) || views[i].Recent.At.Sub(at.Time) < workingGap) {
			continue
		}
		if combined == nil {
			combined = &api.SiteHang{Host: h.Host, Error: h.Error, Since: h.Since, NoticedAt: h.NoticedAt}
		}
		combined.Sessions += h.Sessions
		combined.Since = *earlier(&combined.Since, &h.Since)
	}
	// A current failure takes precedence over hanging sessions.
	if combined == nil || (x.FailingSince != nil && !x.Recent.Stale) {
		return
	}
	if at := x.Recent.DeliveredAt; at != nil && at.After(combined.Since.Time) {
		combined.Since = *at
	}
	x.Hang = combined
	x.FailingSince = &combined.Since
	x.BackoffUntil = nil
	x.Reason = combined.Host + ": " + NotResponding
	x.Recent.Error = combined.Error
	x.Recent.Stale = false
	x.Recent.Limited = false
}

// isOnlyLimited reports whether a failing destination has reported a rate limit, and may just be waiting for it to pass.
func isOnlyLimited(x *api.Site) bool {
	r := x.Recent
	if r == nil || !r.Limited || x.FailingSince == nil {
		return false
	}
	if r.DeliveredAt == nil || x.FailingSince.Sub(r.DeliveredAt.Time) > LimitedGap { // other clients may share the limit
		return r.At.Sub(x.FailingSince.Time) < firstLimitedGap
	}
	return r.At.Sub(r.DeliveredAt.Time) < LimitedGap
}

// IsRateLimit reports whether a reply of the destination is a rate limit under which it keeps accepting mail.
func IsRateLimit(x *api.Site, reply string) bool {
	r := x.Recent
	if r == nil {
		return false
	}
	state := Of(x)
	stillAccepting := state == Limiting || (state != Failing && r.DeliveredAt != nil && r.At.Sub(r.DeliveredAt.Time) < LimitedGap)
	return stillAccepting && slices.ContainsFunc(r.Replies, func(s api.SiteReply) bool { return s.IsRateLimit && similarReplies(s.Reply, reply) })
}
