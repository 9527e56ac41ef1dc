package api

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// SiteOutcomes is what a destination has recently done with its recipients.
type SiteOutcomes struct {
	// At is the time of this report. Older versions omit it.
	At Time `json:"at,omitzero"`
	// DeliveredAt is the time of the last delivery.
	DeliveredAt *Time `json:"delivered,omitempty"`
	// Undelivered counts the recipients that were deferred or rejected after that, the first of them at Since.
	// Domains lists a few of their domains.
	Undelivered int      `json:"undelivered,omitempty"`
	Since       *Time    `json:"since,omitempty"`
	Domains     []string `json:"domains,omitempty"`
	// Times holds the times of the last few of those recipients on one node, oldest first.
	Times []Time `json:"times,omitempty"`
	// Replies holds the latest failures of each kind, newest first.
	Replies []SiteReply `json:"replies,omitempty"`
	// Error is the kind of the error in Site.Why.
	Error string `json:"error,omitempty"`
	// Stale means that the last attempt failed but no longer matters: its mail has left the queue or now goes
	// elsewhere.
	Stale bool `json:"stale,omitempty"`
	// Configured means that a router names the hosts, as opposed to an MX record.
	Configured bool `json:"configured,omitempty"`
	// Listed means that a current router lists the hosts as they are, without a table or a routing override.
	Listed bool `json:"listed,omitempty"`
	// Refusing means that a configured host refuses the node's address, account or certificate.
	Refusing bool `json:"refusing,omitempty"`
	// Limited means that Site.Reason only reports a limit on our rate or connections.
	Limited bool `json:"limited,omitempty"`
}

// SiteReply is the last of Count similar failures at a destination.
type SiteReply struct {
	Host  string `json:"host,omitempty"`
	Reply string `json:"reply"`
	// Error is the kind of error. Permanent is set for a rejection.
	Error     string `json:"error,omitempty"`
	Permanent bool   `json:"permanent,omitempty"`
	At        Time   `json:"at"`
	Count     int    `json:"count"`
	// Summary is Reply without addresses and words from the message's subject. Ordinary means that working hosts
	// cause such failures too.
	Summary  string `json:"summary,omitempty"`
	Ordinary bool   `json:"ordinary,omitempty"`
	// IsRateLimit means that it reports a limit on our rate or connections.
	IsRateLimit bool `json:"limit,omitempty"`
}

// SiteState summarizes a destination. The command line and the web UI both show it.
type SiteState string

// The states of a destination.
const (
	SiteSuspended SiteState = "suspended"         // by an operator or by adaptive throttling
	SiteFailing   SiteState = "failing"           // no session can be opened, its sessions hang, or it refuses us
	SiteLimiting  SiteState = "limiting our rate" // it accepts mail, but more slowly than we offer it
	SiteRejecting SiteState = "rejecting mail"    // its last recipients were rejected
	SiteDeferring SiteState = "deferring mail"    // its last recipients were deferred
	SiteHealthy   SiteState = "works"             // its last recipients were delivered
	SiteUntried   SiteState = "no result yet"     // no attempt has finished
	SiteUnknown   SiteState = "unknown"           // a configured next hop has failed, and no mail is left to try it with
	SiteIdle      SiteState = "idle"              // any other stale failure
)

const (
	// MinConsecutiveFailures is the number of consecutive undelivered recipients that make a destination a problem.
	MinConsecutiveFailures = 3
	// deliveryGrace is how long after a delivery a shorter run does not change a destination's state.
	deliveryGrace = time.Minute
	// unlistedTTL is how long a stale failure matters at a next hop that may never be used again.
	unlistedTTL = time.Hour
)

// State returns the destination's state.
func (x *Site) State() SiteState {
	r := x.Recent
	switch {
	case x.MailSuspended:
		return SiteSuspended
	case r != nil && r.Stale && r.Configured && x.hasUnresolvedFailure():
		return SiteUnknown
	case r != nil && r.Stale:
		return SiteIdle
	case x.isOnlyLimited():
		return SiteLimiting
	case x.BackoffUntil != nil || x.FailingSince != nil:
		return SiteFailing
	case r == nil || (r.DeliveredAt == nil && x.LastFailure() == nil):
		return SiteUntried
	}
	switch last := x.LastFailure(); {
	// A few failures shortly after a delivery do not change the state.
	case last == nil, r.Undelivered < MinConsecutiveFailures && r.DeliveredAt != nil && last.At.Sub(r.DeliveredAt.Time) < deliveryGrace:
		return SiteHealthy
	case last.Permanent:
		return SiteRejecting
	}
	return SiteDeferring
}

// hasUnresolvedFailure reports whether the destination has delivered nothing since a failure that working hosts do
// not cause, and may be needed again. x.Recent must be set.
func (x *Site) hasUnresolvedFailure() bool {
	r := x.Recent
	matters := func(at Time) bool { return r.Listed || r.At.Sub(at.Time) < unlistedTTL }
	if x.FailingSince != nil && matters(*x.FailingSince) {
		return true
	}
	return slices.ContainsFunc(r.Replies, func(s SiteReply) bool {
		return !s.Ordinary && matters(s.At) && (r.DeliveredAt == nil || s.At.After(r.DeliveredAt.Time))
	})
}

// LastReason returns the host and reply of the last failure that is known, even if it is stale, or "".
func (x *Site) LastReason() string {
	if x.Reason != "" || x.Recent == nil || len(x.Recent.Replies) == 0 {
		return x.Reason
	}
	last := &x.Recent.Replies[0]
	return last.Host + ": " + last.Reply
}

// IsProblem reports whether the destination needs attention: it is failing, or has not accepted any of its
// last MinConsecutiveFailures recipients.
func (x *Site) IsProblem() bool {
	s := x.State()
	return s == SiteFailing || ((s == SiteRejecting || s == SiteDeferring) && x.Recent.Undelivered >= MinConsecutiveFailures)
}

// LastFailure returns the last deferral or rejection, or nil if mail has been delivered since.
func (x *Site) LastFailure() *SiteReply {
	if r := x.Recent; r != nil && r.Undelivered > 0 && len(r.Replies) > 0 {
		return &r.Replies[0]
	}
	return nil
}

// MergeSites combines the destinations of several nodes, sorted by key. It sums their connections and waiting
// jobs, and ignores failures that are stale or that a later delivery on another node has outdated. nodes may
// have nil values, and is not modified.
func MergeSites(nodes map[string]*Sites) []Site {
	byKey := map[string][]Site{}
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if s := nodes[node]; s != nil {
			for _, x := range s.Sites {
				byKey[x.Key] = append(byKey[x.Key], x)
			}
		}
	}
	var all []Site
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		all = append(all, mergeSite(byKey[key]))
	}
	return all
}

// mergeSite combines the views that several nodes have of one destination. It sums the connections, limits and waiting
// mail, and takes the earliest failure and backoff times and the newest reason.
func mergeSite(views []Site) Site {
	merged := views[0]
	merged.Connections = 0
	merged.Limit = 0
	merged.Waiting = 0
	merged.BackoffUntil = nil
	merged.FailingSince = nil
	merged.Reason = ""
	merged.Recent = mergeOutcomes(views)
	var reasonAt time.Time
	for i := range views {
		view := &views[i]
		merged.Connections += view.Connections
		merged.Limit += view.Limit
		merged.Waiting += view.Waiting
		merged.MailSuspended = merged.MailSuspended || view.MailSuspended
		// Skip a view without a failure, and one whose failure is stale unless the combined outcome is too.
		if (view.BackoffUntil == nil && view.FailingSince == nil) || (view.Recent != nil && view.Recent.Stale && !merged.Recent.Stale) {
			continue
		}
		if view.Recent == nil && view.BackoffUntil == nil && slices.ContainsFunc(views, isConnected) {
			continue // an older version, which does not report that its state is stale
		}
		merged.BackoffUntil = earlier(merged.BackoffUntil, view.BackoffUntil)
		merged.FailingSince = earlier(merged.FailingSince, view.FailingSince)
		merged.Reason = cmp.Or(merged.Reason, view.Reason)
		if view.Recent != nil {
			merged.Recent.Error = cmp.Or(merged.Recent.Error, view.Recent.Error)
			merged.Recent.Refusing = merged.Recent.Refusing || view.Recent.Refusing
			merged.Recent.Limited = merged.Recent.Limited || view.Recent.Limited
		}
		if at := view.reasonTime(); at.After(reasonAt) { // an idle node does not notice that the reply has changed
			reasonAt = at
			merged.Reason = view.Reason
			merged.Recent.Error = view.Recent.Error
			merged.Recent.Limited = view.Recent.Limited
		}
	}
	merged.addHangs(views)
	return merged
}

// reasonTime returns when a node last had the failure in x.Reason, or the zero time if that is unknown.
func (x *Site) reasonTime() time.Time {
	if x.Recent == nil {
		return time.Time{}
	}
	_, reply, _ := strings.Cut(x.Reason, ": ")
	for _, r := range x.Recent.Replies {
		if similarReplies(r.Reply, reply) {
			return r.At.Time
		}
	}
	return time.Time{}
}

// isConnected reports whether a node has connections to a destination and does not consider it failing.
func isConnected(site Site) bool {
	return site.Connections > 0 && site.BackoffUntil == nil && site.FailingSince == nil
}

// mergeOutcomes combines the outcomes that several nodes have seen at one destination. It returns nil if none
// of them reports any.
func mergeOutcomes(views []Site) *SiteOutcomes {
	if !slices.ContainsFunc(views, func(view Site) bool { return view.Recent != nil }) {
		return nil
	}
	merged := &SiteOutcomes{}
	for i := range views {
		if r := views[i].Recent; r != nil && r.DeliveredAt != nil && (merged.DeliveredAt == nil || r.DeliveredAt.After(merged.DeliveredAt.Time)) {
			merged.DeliveredAt = r.DeliveredAt
		}
	}
	// Only failures after the last delivery on any node count. The result is stale if no node has a current one.
	anyStale := false
	anyCurrent := false
	for i := range views {
		view := &views[i]
		last := views[i].LastFailure()
		failedSinceDelivery := last != nil && (merged.DeliveredAt == nil || last.At.After(merged.DeliveredAt.Time))
		if view.Recent == nil {
			anyCurrent = true
			continue
		}
		merged.Configured = merged.Configured || view.Recent.Configured
		merged.Listed = merged.Listed || view.Recent.Listed
		if view.Recent.At.After(merged.At.Time) {
			merged.At = view.Recent.At
		}
		merged.addReplies(view.Recent.Replies)
		switch {
		case view.Recent.Stale:
			anyStale = anyStale || failedSinceDelivery || merged.DeliveredAt == nil
		case failedSinceDelivery:
			count, since := view.Recent.undeliveredAfter(merged.DeliveredAt)
			merged.Undelivered += count
			merged.Since = earlier(merged.Since, since)
			merged.Domains = append(merged.Domains, view.Recent.Domains...)
			anyCurrent = true
		case view.BackoffUntil != nil || view.FailingSince != nil:
			anyCurrent = true
		}
	}
	slices.Sort(merged.Domains)
	merged.Domains = slices.Compact(merged.Domains)
	merged.Stale = anyStale && !anyCurrent
	return merged
}

// undeliveredAfter returns how many of a node's undelivered recipients are known to have followed a delivery on
// any node, and the time of the first. The node's last failure must be later than delivered, which may be nil.
func (o *SiteOutcomes) undeliveredAfter(delivered *Time) (count int, since *Time) {
	if delivered == nil || len(o.Times) == 0 || (o.Since != nil && o.Since.After(delivered.Time)) {
		return o.Undelivered, o.Since
	}
	first := slices.IndexFunc(o.Times, func(at Time) bool { return at.After(delivered.Time) })
	if first < 0 { // the same mailbox has failed again
		return 1, &o.Replies[0].At
	}
	return len(o.Times) - first, &o.Times[first]
}

// addReplies merges another node's replies into o.Replies.
func (o *SiteOutcomes) addReplies(replies []SiteReply) {
	for _, r := range replies {
		i := slices.IndexFunc(o.Replies, func(old SiteReply) bool { return old.Error == r.Error && similarReplies(old.Reply, r.Reply) })
		switch {
		case i < 0:
			o.Replies = append(o.Replies, r)
		case r.At.After(o.Replies[i].At.Time):
			r.Count += o.Replies[i].Count
			o.Replies[i] = r
		default:
			o.Replies[i].Count += r.Count
		}
	}
	slices.SortStableFunc(o.Replies, func(a, b SiteReply) int { return b.At.Compare(a.At.Time) })
}

// replyCodes matches the code and enhanced code at the start of an SMTP reply.
var replyCodes = regexp.MustCompile(`^[2-5]\d\d\b(?:[- ][245]\.\d+\.\d+)?`)

// similarReplies reports whether two SMTP replies have the same codes, or two errors the same text.
func similarReplies(a, b string) bool {
	return cmp.Or(replyCodes.FindString(a), a) == cmp.Or(replyCodes.FindString(b), b)
}

// earlier returns the earlier of two optional times.
func earlier(a, b *Time) *Time {
	if a == nil || (b != nil && b.Before(a.Time)) {
		return b
	}
	return a
}
