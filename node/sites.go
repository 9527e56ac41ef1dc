package node

import (
	"slices"
	"strings"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/explain"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/internal/netutil"
	"quorumta/node/compile"
)

// wireSites registers the admin API handlers for destinations.
func (n *node) wireSites() {
	n.admin.SetSites(admin.Sites{
		Key: func(subject, name string) (string, bool) {
			key := suspension.Key(suspension.Subject(subject), name)
			_, _, ok := suspension.ParseKey(key)
			// An existing entry may use another spelling.
			for _, entry := range n.queue.ListEntries(suspension.SuspensionPrefix) {
				if s, parsedName, ok := suspension.ParseKey(entry.Key); ok && suspension.Key(s, parsedName) == key && !strings.HasPrefix(entry.Key, suspension.PausePrefix) {
					return entry.Key, true
				}
			}
			return key, ok
		},
		Parse: func(key string) (string, string, bool) {
			subject, name, ok := suspension.ParseKey(key)
			return string(subject), name, ok
		},
		SuspensionPrefix: suspension.SuspensionPrefix, PausePrefix: suspension.PausePrefix, ThrottlePrefix: suspension.ThrottlePrefix,
		ReroutePrefix: suspension.ReroutePrefix, CheckHost: route.CheckHost,
		SelectiveRouters: func(domain string) []string { return compile.SelectiveRouters(n.runningConfig.Load(), domain) },
		SuspendedHops:    n.delivery.SuspendedHops, Lookup: n.lookupSiteName,
		All:     func() []api.Site { return n.newDestinationLister().listAll() },
		Notable: func(keys []string, limit int) []api.Site { return n.newDestinationLister().listNotable(keys, limit) },
		WarmUps: n.listWarmUps, Retry: n.delivery.Retry, RetryPastCutoff: n.delivery.RetryPastCutoff,
	})
}

// lookupSiteName implements admin.Sites.Lookup. It reports whether name is a next hop, which kind of setting has that
// name, if any, and the next hops of the router or transport with that name.
func (n *node) lookupSiteName(name string) (isHop bool, setting string, hosts []string) {
	for router, keys := range n.delivery.Routes() {
		for _, key := range keys {
			isHop = isHop || netutil.NextHopHasHost(key, name) || strings.EqualFold(key, name)
			if strings.EqualFold(router, name) || strings.EqualFold(netutil.NextHopTransport(key), name) {
				hosts = append(hosts, netutil.NextHopLabel(key))
			}
		}
	}
	slices.Sort(hosts)
	f := n.runningConfig.Load()
	switch {
	case slices.ContainsFunc(f.Routers, func(r config.Router) bool { return strings.EqualFold(r.Name, name) }):
		setting = "router"
	case slices.ContainsFunc(f.Transports, func(t config.Transport) bool { return strings.EqualFold(t.Name, name) }):
		setting = "transport"
	case slices.ContainsFunc(f.Sites, func(s value.Site) bool { return strings.EqualFold(s.Name, name) }):
		setting = "site rule"
	}
	return isHop, setting, slices.Compact(hosts)
}

// destinationLister converts this node's destinations to their API form.
type destinationLister struct {
	all []*site.Site
	// waiting counts the jobs of each destination. listed holds the next hops that the routers name.
	waiting map[string]int
	listed  map[string]bool
	// isStale may read the queue's database.
	isStale     func(*site.Site) bool
	isSuspended func(suspension.Site) bool
}

// newDestinationLister returns a lister for the current destinations.
func (n *node) newDestinationLister() *destinationLister {
	all, waiting, suspensions := n.delivery.Sites()
	l := &destinationLister{all: all, waiting: waiting, listed: map[string]bool{}, isStale: n.delivery.IsStale, isSuspended: suspensions.IsSuspended}
	for _, keys := range n.delivery.Routes() {
		for _, key := range keys {
			l.listed[netutil.NextHopKey(key)] = true
		}
	}
	return l
}

// listAll returns all destinations, sorted by key.
func (l *destinationLister) listAll() []api.Site {
	list := make([]api.Site, 0, len(l.all))
	for _, destination := range l.all {
		list = append(list, l.describe(destination, l.isStale(destination)))
	}
	return sortSites(list)
}

// listNotable returns, sorted by key, the configured destinations, those with the given keys, and the failing ones with
// the most waiting mail, until limit of these are problems. It examines no others in detail.
func (l *destinationLister) listNotable(keys []string, limit int) (list []api.Site) {
	type candidate struct {
		site *site.Site
		// weight is 0 unless the destination may be a problem.
		weight  int
		hanging bool
	}
	wanted := make(map[string]bool, len(keys))
	for _, key := range keys {
		wanted[key] = true
	}
	var troubled []candidate
	for _, destination := range l.all {
		switch t := destination.Trouble(); {
		case t.Configured || wanted[destination.Key()]:
			list = append(list, l.describe(destination, l.isStale(destination)))
		case (t.Failing || t.Undelivered >= api.MinConsecutiveFailures) && !l.isSuspended(destination):
			troubled = append(troubled, candidate{destination, 1 + l.waiting[destination.Key()], t.Hanging})
		case t.Failing || t.Hanging || t.Undelivered > 0:
			troubled = append(troubled, candidate{destination, 0, t.Hanging})
		}
	}
	slices.SortFunc(troubled, func(a, b candidate) int {
		if a.weight != b.weight {
			return b.weight - a.weight
		}
		return strings.Compare(a.site.Key(), b.site.Key())
	})
	added := 0
	problems := 0
	for _, c := range troubled {
		if problems == limit || (added >= limit && c.weight == 0) {
			break
		}
		stale := l.isStale(c.site)
		if stale && !c.hanging {
			continue
		}
		x := l.describe(c.site, stale)
		list = append(list, x)
		added++
		if x.IsProblem() {
			problems++
		}
	}
	return sortSites(list)
}

// sortSites sorts a list by key, and returns it.
func sortSites(list []api.Site) []api.Site {
	slices.SortFunc(list, func(a, b api.Site) int { return strings.Compare(a.Key, b.Key) })
	return list
}

// describe returns the status of one destination.
func (l *destinationLister) describe(destination *site.Site, stale bool) api.Site {
	s := destination.Status()
	x := api.Site{
		Key: s.Key, Hosts: s.Hosts, Connections: s.Connections, Limit: s.Limit, Waiting: l.waiting[s.Key],
		Rules: s.Rules, MailSuspended: l.isSuspended(destination), Provider: s.Provider,
	}
	for i := range s.Used {
		x.Limits = append(x.Limits, s.Used[i].Rule.Describe()...)
	}
	if s.BaseKey != s.Key {
		x.BaseKey = s.BaseKey
	}
	if s.Shared {
		x.Share = &s.Share
	}
	if !s.BackoffUntil.IsZero() {
		x.BackoffUntil = &api.Time{Time: s.BackoffUntil}
	}
	if !s.BackoffUntil.IsZero() || !s.Since.IsZero() {
		x.FailingSince = &api.Time{Time: s.Since}
		x.Reason = explain.FormatFailure(s.Failure.Host, s.Failure.Reply)
	}
	x.Recent = toAPIOutcomes(&s)
	x.Hang = toAPIHang(s.Hangs)
	x.Recent.Stale = stale
	x.Recent.Configured = destination.HasConfiguredHosts()
	x.Recent.Listed = l.listed[netutil.NextHopKey(s.Key)]
	_, x.Recent.Refusing = destination.Refusal()
	return x
}

// toAPIHang summarizes a destination's hanging sessions, or returns nil if it has none.
func toAPIHang(all []site.Hang) *api.SiteHang {
	if len(all) == 0 {
		return nil
	}
	first := all[0]
	last := all[len(all)-1]
	return &api.SiteHang{Host: last.Failure.Host, Error: last.Failure.Kind.String(), Sessions: len(all), Since: api.Time{Time: first.Since}, NoticedAt: api.Time{Time: last.NoticedAt}}
}

// toAPIOutcomes converts a destination's recent outcomes to their API form.
func toAPIOutcomes(s *site.Status) *api.SiteOutcomes {
	o := &s.Outcomes
	out := &api.SiteOutcomes{Undelivered: o.Undelivered, Domains: o.Domains, Error: s.Failure.Kind.String(), Limited: s.Limited, At: api.Time{Time: time.Now()}}
	if !o.Delivered.IsZero() {
		out.DeliveredAt = &api.Time{Time: o.Delivered}
	}
	if !o.Since.IsZero() {
		out.Since = &api.Time{Time: o.Since}
	}
	for _, at := range o.Times {
		out.Times = append(out.Times, api.Time{Time: at})
	}
	for _, u := range o.Replies {
		r := api.SiteReply{Host: u.Failure.Host, Reply: u.Failure.Reply.Text, Error: u.Failure.Kind.String(), Permanent: u.Permanent, At: api.Time{Time: u.At}, Count: u.Count}
		r.Summary = u.Summary
		r.Ordinary = u.Ordinary
		r.IsRateLimit = u.Limit
		if u.Failure.Reply.Code != 0 {
			r.Reply = u.Failure.Reply.String()
		}
		out.Replies = append(out.Replies, r)
	}
	return out
}

// listWarmUps returns the progress of IP warm-ups in API form.
func (n *node) listWarmUps() (list []api.WarmUp) {
	for _, s := range n.delivery.WarmUps() {
		list = append(list, api.WarmUp{
			Address: s.Address, Provider: s.Provider, Date: s.Date, State: s.State(),
			Limit: s.Limit, Assigned: s.Assigned, Delivered: s.Delivered, ReputationFailures: s.Blamed,
		})
	}
	return list
}
