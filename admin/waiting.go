package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/delivery/suspension"
	"quorumta/queue/query"
)

const (
	// waitingTimeout is how long the status and the list of destinations wait for the count of waiting mail. A slower
	// scan continues, and a later request gets its result.
	waitingTimeout = 3 * time.Second
	// maxStatusHops limits the next hops in the status.
	maxStatusHops = 100
)

// countWaiting returns the mail that waits for each next hop and each suspension. Failures are listed in the result.
func (s *Destinations) countWaiting(ctx context.Context) query.WaitingMail {
	w, err := s.queue.WaitingMail(ctx)
	if err != nil {
		w.Missing = append(w.Missing, err.Error())
	}
	return w
}

// currentWaiting is countWaiting in API form, within waitingTimeout.
func (s *Destinations) currentWaiting(ctx context.Context) *api.WaitingMail {
	ctx, cancel := context.WithTimeout(ctx, waitingTimeout)
	defer cancel()
	w := s.countWaiting(ctx)
	return s.toAPIWaiting(&w)
}

// toAPIWaiting converts a count of waiting mail to its API form.
func (s *Destinations) toAPIWaiting(w *query.WaitingMail) *api.WaitingMail {
	out := &api.WaitingMail{
		Hops: []api.HopBacklog{}, SuspendedDue: uint64(w.SuspendedDue), AsOf: optionalTime(w.AsOf), Missing: w.Missing, Unlocated: uint64(w.Unlocated),
	}
	out.Unrouted = uint64(w.Unrouted)
	for key, h := range w.Hops {
		hop := api.HopBacklog{
			Key: key, Messages: uint64(h.Messages), Recipients: uint64(h.Recipients),
			Oldest: api.Time{Time: h.Oldest}, Configured: h.Configured, Blocked: h.Blocked,
		}
		if len(h.Domains) == 1 {
			hop.Domain = slices.Collect(maps.Keys(h.Domains))[0]
		}
		out.Hops = append(out.Hops, hop)
	}
	slices.SortFunc(out.Hops, func(a, b api.HopBacklog) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Key, b.Key))
	})
	keys := slices.AppendSeq(slices.Collect(maps.Keys(w.Suspensions)), maps.Keys(w.Held))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if subject, name, ok := parseSuspensionKey(key); ok {
			out.Suspensions = append(out.Suspensions, api.SuspensionBacklog{
				Subject: subject, Name: name, Messages: uint64(w.Suspensions[key]), Held: uint64(w.Held[key]),
			})
		}
	}
	return out
}

// completeBacklog leaves suspended mail out of the deferred recipients of b, since it is not tried and keeps its last
// error after a repair. If withHops is set, it also adds the waiting mail, and the next hops of each domain.
func (s *Destinations) completeBacklog(ctx context.Context, b *api.Backlog, withHops bool) {
	hasDeferred := slices.ContainsFunc(b.Domains, func(d api.DomainBacklog) bool { return d.Deferred > 0 })
	if !withHops && (!hasDeferred || len(s.queue.ListEntries(suspension.SuspensionPrefix)) == 0) {
		return
	}
	w := s.countWaiting(ctx)
	for i := range b.Domains {
		d := &b.Domains[i]
		d.Suspended = min(d.Deferred, w.SuspendedDeferred[d.Domain])
		d.Deferred -= d.Suspended
	}
	if !withHops {
		return
	}
	b.Waiting = s.toAPIWaiting(&w)
	if w.Totals != nil {
		b.Totals = toAPITotals(w.Totals)
	}
	index := map[string]int{}
	for i := range b.Domains {
		index[b.Domains[i].Domain] = i
	}
	for _, h := range b.Waiting.Hops {
		for domain := range w.Hops[h.Key].Domains {
			if i, listed := index[domain]; listed {
				b.Domains[i].NextHops = append(b.Domains[i].NextHops, h.Key)
			}
		}
	}
}

// addInterventions adds the suspensions and routing overrides to a status that already has its problems. If mail is
// suspended or a next hop has a problem, it also adds the waiting mail.
func (s *Destinations) addInterventions(ctx context.Context, status *api.Status) {
	if s.node.Restricted() {
		return
	}
	status.Suspensions = s.suspensions(func(string, string) bool { return true })
	status.Reroutes = s.reroutes()
	if len(status.Suspensions) == 0 && !slices.ContainsFunc(status.Problems, api.Alert.IsAboutSite) {
		return
	}
	_, status.SuspendedHops = s.sites.SuspendedHops()
	w := s.currentWaiting(ctx)
	for _, h := range w.Hops {
		if h.Configured && h.Blocked && !slices.Contains(status.SuspendedHops, h.Key) { // its hosts come from a table or an override
			status.SuspendedHops = append(status.SuspendedHops, h.Key)
		}
	}
	s.dropRecovered(ctx, status, w)
	for _, list := range [][]api.Alert{status.Alerts, status.Problems} {
		for i := range list {
			if list[i].IsAboutSite() {
				list[i].Count = w.ForHop(list[i].Subject).Messages
			}
		}
	}
	w.Omitted = max(0, len(w.Hops)-maxStatusHops)
	w.Hops = w.Hops[:len(w.Hops)-w.Omitted]
	status.Waiting = w
}

// dropRecovered removes the problems of the next hops that have accepted all of their mail. The alert watcher keeps
// those for a few more seconds, because it does not know whether another node still has mail to try.
func (s *Destinations) dropRecovered(ctx context.Context, status *api.Status, w *api.WaitingMail) {
	var sites []api.Site
	recovered := map[string]bool{}
	for _, a := range status.Problems {
		if !a.IsAboutSite() || a.Impact == "" || w.ForHop(a.Subject).MayHaveMail() {
			continue
		}
		if sites == nil {
			sites = s.clusterSites(ctx, "").Cluster
		}
		recovered[a.ID] = slices.ContainsFunc(sites, func(x api.Site) bool { return x.Key == a.Subject && hasRecovered(&x, a) })
	}
	isRecovered := func(a api.Alert) bool { return recovered[a.ID] }
	status.Alerts = slices.DeleteFunc(status.Alerts, isRecovered)
	status.Problems = slices.DeleteFunc(status.Problems, isRecovered)
}

// hasRecovered reports whether a delivery has ended the problem a of a destination for which no mail waits.
func hasRecovered(site *api.Site, a api.Alert) bool {
	r := site.Recent
	if r == nil || r.DeliveredAt == nil || !r.DeliveredAt.After(a.Since.Time) || site.Hang != nil {
		return false
	}
	return !slices.ContainsFunc(r.Replies, func(reply api.SiteReply) bool {
		// A host that rejects mail leaves none waiting, and may accept its own domains meanwhile.
		mayPersist := reply.Permanent && reply.At.After(a.Since.Time) && sitestate.IsProblem(site)
		return !reply.Ordinary && (mayPersist || reply.At.After(r.DeliveredAt.Time))
	})
}
