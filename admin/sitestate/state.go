// Package sitestate combines what several nodes report about a destination, and judges its state. The commands, the web UI
// and the alerts share these rules.
package sitestate

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
)

// State summarizes a destination. The command line and the web UI both show it.
type State string

// The states of a destination.
const (
	Suspended State = "suspended"         // by an operator or by adaptive throttling
	Failing   State = "failing"           // no session can be opened, its sessions hang, or it refuses us
	Limiting  State = "limiting our rate" // it accepts mail, but more slowly than we offer it
	Rejecting State = "rejecting mail"    // its last recipients were rejected
	Deferring State = "deferring mail"    // its last recipients were deferred
	Healthy   State = "works"             // its last recipients were delivered
	Untried   State = "no result yet"     // no attempt has finished
	Unknown   State = "unknown"           // a configured next hop has failed, and no mail is left to try it with
	Idle      State = "idle"              // any other stale failure
)

const (
	// MinConsecutiveFailures is the number of consecutive undelivered recipients that make a destination a problem.
	MinConsecutiveFailures = 3
	// deliveryGrace is how long after a delivery a shorter run does not change a destination's state.
	deliveryGrace = time.Minute
	// unlistedTTL is how long a stale failure matters at a next hop that may never be used again.
	unlistedTTL = time.Hour
)

// Of returns the destination's state.
func Of(x *api.Site) State {
	r := x.Recent
	switch {
	case x.MailSuspended:
		return Suspended
	case r != nil && r.Stale && r.Configured && hasUnresolvedFailure(x):
		return Unknown
	case r != nil && r.Stale:
		return Idle
	case isOnlyLimited(x):
		return Limiting
	case x.BackoffUntil != nil || x.FailingSince != nil:
		return Failing
	case r == nil || (r.DeliveredAt == nil && LastFailure(x) == nil):
		return Untried
	}
	switch last := LastFailure(x); {
	// A few failures shortly after a delivery do not change the state.
	case last == nil, r.Undelivered < MinConsecutiveFailures && r.DeliveredAt != nil && last.At.Sub(r.DeliveredAt.Time) < deliveryGrace:
		return Healthy
	case last.Permanent:
		return Rejecting
	}
	return Deferring
}

// hasUnresolvedFailure reports whether the destination has delivered nothing since a failure that working hosts do
// not cause, and may be needed again. x.Recent must be set.
func hasUnresolvedFailure(x *api.Site) bool {
	r := x.Recent
	matters := func(at api.Time) bool { return r.Listed || r.At.Sub(at.Time) < unlistedTTL }
	if x.FailingSince != nil && matters(*x.FailingSince) {
		return true
	}
	return slices.ContainsFunc(r.Replies, func(s api.SiteReply) bool {
		return !s.Ordinary && matters(s.At) && (r.DeliveredAt == nil || s.At.After(r.DeliveredAt.Time))
	})
}

// LastReason returns the host and reply of the last failure that is known, even if it is stale, or "".
func LastReason(x *api.Site) string {
	if x.Reason != "" || x.Recent == nil || len(x.Recent.Replies) == 0 {
		return x.Reason
	}
	last := &x.Recent.Replies[0]
	return last.Host + ": " + last.Reply
}

// IsProblem reports whether the destination needs attention: it is failing, or has not accepted any of its
// last MinConsecutiveFailures recipients.
func IsProblem(x *api.Site) bool {
	s := Of(x)
	return s == Failing || ((s == Rejecting || s == Deferring) && x.Recent.Undelivered >= MinConsecutiveFailures)
}

// LastFailure returns the last deferral or rejection, or nil if mail has been delivered since.
func LastFailure(x *api.Site) *api.SiteReply {
	if r := x.Recent; r != nil && r.Undelivered > 0 && len(r.Replies) > 0 {
		return &r.Replies[0]
	}
	return nil
}

// Merge combines the destinations of several nodes, sorted by key. It sums their connections and waiting
// jobs, and ignores failures that are stale or that a later delivery on another node has outdated. nodes may
// have nil values, and is not modified.
func Merge(nodes map[string]*api.Sites) []api.Site {
	byKey := map[string][]api.Site{}
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if s := nodes[node]; s != nil {
			for _, x := range s.Sites {
				byKey[x.Key] = append(byKey[x.Key], x)
			}
		}
	}
	var all []api.Site
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		all = append(all, mergeSite(byKey[key]))
	}
	return all
}

// mergeSite combines the views that several nodes have of one destination. It sums the connections, limits and waiting
// mail, and takes the start of the current outage, the earliest backoff time and the newest reason.
func mergeSite(views []api.Site) api.Site {
	merged := views[0]
	merged.Connections = 0
	merged.Limit = 0
	merged.Waiting = 0
	merged.BackoffUntil = nil
	merged.Reason = ""
	merged.Recent = mergeOutcomes(views)
	var reasonAt time.Time
	var failing []*api.Site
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
		merged.BackoffUntil = earlier(merged.BackoffUntil, view.BackoffUntil)
		failing = append(failing, view)
		merged.Reason = cmp.Or(merged.Reason, view.Reason)
		if view.Recent != nil {
			merged.Recent.Error = cmp.Or(merged.Recent.Error, view.Recent.Error)
			merged.Recent.Refusing = merged.Recent.Refusing || view.Recent.Refusing
			merged.Recent.Limited = merged.Recent.Limited || view.Recent.Limited
		}
		if at := reasonTime(view); at.After(reasonAt) { // an idle node does not notice that the reply has changed
			reasonAt = at
			merged.Reason = view.Reason
			merged.Recent.Error = view.Recent.Error
			merged.Recent.Limited = view.Recent.Limited
		}
	}
	merged.FailingSince = outageStart(failing, merged.Recent)
	addHangs(&merged, views)
	return merged
}

// outageStart returns when the current outage began, given the failing views and the outcomes of all nodes, which may
// be nil. A node that has sent nothing since a repair still has the start of the previous outage. A start before the
// last delivery therefore counts only if no node has a later one.
func outageStart(failing []*api.Site, all *api.SiteOutcomes) *api.Time {
	isOutdated := func(start *api.Time) bool {
		return start != nil && all != nil && all.DeliveredAt != nil && all.DeliveredAt.After(start.Time)
	}
	var current, outdated *api.Time
	for _, view := range failing {
		start := view.FailingSince
		if r := view.Recent; isOutdated(start) && r != nil && r.WaitingSince != nil && !isOutdated(r.WaitingSince) {
			start = r.WaitingSince
		}
		if isOutdated(start) {
			outdated = earlier(outdated, start)
		} else {
			current = earlier(current, start)
		}
	}
	return cmp.Or(current, outdated)
}

// reasonTime returns when a node last had the failure in x.Reason, or the zero time if that is unknown.
func reasonTime(x *api.Site) time.Time {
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

// mergeOutcomes combines the outcomes that several nodes have seen at one destination. It returns nil if none
// of them reports any.
func mergeOutcomes(views []api.Site) *api.SiteOutcomes {
	if !slices.ContainsFunc(views, func(view api.Site) bool { return view.Recent != nil }) {
		return nil
	}
	merged := &api.SiteOutcomes{}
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
		last := LastFailure(&views[i])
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
		addReplies(merged, view.Recent.Replies)
		switch {
		case view.Recent.Stale:
			anyStale = anyStale || failedSinceDelivery || merged.DeliveredAt == nil
		case failedSinceDelivery:
			count, since := undeliveredAfter(view.Recent, merged.DeliveredAt)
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
func undeliveredAfter(o *api.SiteOutcomes, delivered *api.Time) (count int, since *api.Time) {
	if delivered == nil || len(o.Times) == 0 || (o.Since != nil && o.Since.After(delivered.Time)) {
		return o.Undelivered, o.Since
	}
	first := slices.IndexFunc(o.Times, func(at api.Time) bool { return at.After(delivered.Time) })
	if first < 0 { // the same mailbox has failed again
		return 1, &o.Replies[0].At
	}
	return len(o.Times) - first, &o.Times[first]
}

// addReplies merges another node's replies into o.Replies.
func addReplies(o *api.SiteOutcomes, replies []api.SiteReply) {
	for _, r := range replies {
		i := slices.IndexFunc(o.Replies, func(old api.SiteReply) bool { return old.Error == r.Error && similarReplies(old.Reply, r.Reply) })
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
	slices.SortStableFunc(o.Replies, func(a, b api.SiteReply) int { return b.At.Compare(a.At.Time) })
}

// replyCodes matches the code and enhanced code at the start of an SMTP reply.
var replyCodes = regexp.MustCompile(`^[2-5]\d\d\b(?:[- ][245]\.\d+\.\d+)?`)

// similarReplies reports whether two SMTP replies have the same codes, or two errors the same text.
func similarReplies(a, b string) bool {
	return cmp.Or(replyCodes.FindString(a), a) == cmp.Or(replyCodes.FindString(b), b)
}

// earlier returns the earlier of two optional times.
func earlier(a, b *api.Time) *api.Time {
	if a == nil || (b != nil && b.Before(a.Time)) {
		return b
	}
	return a
}
