package api

import (
	"slices"
	"time"
)

// SiteHang describes the sessions in which a destination has been silent for unusually long, but that have not timed
// out yet.
type SiteHang struct {
	Host string `json:"host"`
	// Error is the kind of error that a timeout would be.
	Error    string `json:"error"`
	Sessions int    `json:"sessions"`
	// Since is when the first of them began to wait, and NoticedAt when the last one had waited too long.
	Since     Time `json:"since"`
	NoticedAt Time `json:"noticed"`
}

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

// addHangs makes the combined destination x fail if its sessions hang on some nodes while no node delivers there.
func (x *Site) addHangs(views []Site) {
	x.Hang = nil
	var all *SiteHang
	for i := range views {
		h := views[i].Hang
		if h == nil || views[i].Recent == nil {
			continue
		}
		if at := x.Recent.DeliveredAt; at != nil && (at.After(h.NoticedAt.Time) || views[i].Recent.At.Sub(at.Time) < workingGap) {
			continue
		}
		if all == nil {
			all = &SiteHang{Host: h.Host, Error: h.Error, Since: h.Since, NoticedAt: h.NoticedAt}
		}
		all.Sessions += h.Sessions
		all.Since = *earlier(&all.Since, &h.Since)
	}
	if all == nil || (x.FailingSince != nil && !x.Recent.Stale) {
		return
	}
	if at := x.Recent.DeliveredAt; at != nil && at.After(all.Since.Time) {
		all.Since = *at
	}
	x.Hang = all
	x.FailingSince = &all.Since
	x.BackoffUntil = nil
	x.Reason = all.Host + ": " + NotResponding
	x.Recent.Error = all.Error
	x.Recent.Stale = false
	x.Recent.Limited = false
}

// isOnlyLimited reports whether a failing destination has reported a rate limit, and may just be waiting for it to pass.
func (x *Site) isOnlyLimited() bool {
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
func (x *Site) IsRateLimit(reply string) bool {
	r := x.Recent
	if r == nil {
		return false
	}
	state := x.State()
	draining := state == SiteLimiting || (state != SiteFailing && r.DeliveredAt != nil && r.At.Sub(r.DeliveredAt.Time) < LimitedGap)
	return draining && slices.ContainsFunc(r.Replies, func(s SiteReply) bool { return s.IsRateLimit && similarReplies(s.Reply, reply) })
}
