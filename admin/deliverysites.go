package admin

import (
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery"
	"quorumta/delivery/explain"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/internal/netutil"
)

// DeliverySites implements Sites with a node's deliverer.
type DeliverySites struct {
	*delivery.Deliverer
	// Config returns the running configuration.
	Config func() *config.File
	// FindSelectiveRouters is SelectiveRouters for a given configuration.
	FindSelectiveRouters func(f *config.File, domain string) []string
}

// All implements Sites.
func (n *DeliverySites) All() []api.Site { return n.newDestinationLister().listAll() }

// Notable implements Sites.
func (n *DeliverySites) Notable(keys []string, limit int) []api.Site {
	return n.newDestinationLister().listNotable(keys, limit)
}

// SelectiveRouters implements Sites.
func (n *DeliverySites) SelectiveRouters(domain string) []string {
	return n.FindSelectiveRouters(n.Config(), domain)
}

// Lookup implements Sites.
func (n *DeliverySites) Lookup(name string) (isHop bool, setting string, hosts []string) {
	for router, keys := range n.Routes() {
		for _, key := range keys {
			isHop = isHop || netutil.NextHopHasHost(key, name) || strings.EqualFold(key, name)
			if strings.EqualFold(router, name) || strings.EqualFold(netutil.NextHopTransport(key), name) {
				hosts = append(hosts, netutil.NextHopLabel(key))
			}
		}
	}
	slices.Sort(hosts)
	f := n.Config()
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
func (n *DeliverySites) newDestinationLister() *destinationLister {
	all, waiting, suspensions := n.Sites()
	l := &destinationLister{all: all, waiting: waiting, listed: map[string]bool{}, isStale: n.IsStale, isSuspended: suspensions.IsSuspended}
	for _, keys := range n.Routes() {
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
		case (t.Failing || t.Undelivered >= sitestate.MinConsecutiveFailures) && !l.isSuspended(destination):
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
		if sitestate.IsProblem(&x) {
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
	return &api.SiteHang{
		Host: last.Failure.Host, Error: last.Failure.Kind.String(), Sessions: len(all),
		Since: api.Time{Time: first.Since}, NoticedAt: api.Time{Time: last.NoticedAt},
	}
}

// toAPIOutcomes converts a destination's recent outcomes to their API form.
func toAPIOutcomes(s *site.Status) *api.SiteOutcomes {
	o := &s.Outcomes
	out := &api.SiteOutcomes{Undelivered: o.Undelivered, Domains: o.Domains, Error: s.Failure.Kind.String(), Limited: s.Limited, At: api.Time{Time: time.Now()}}
	out.DeliveredAt = optionalTime(o.Delivered)
	out.Since = optionalTime(o.Since)
	out.WaitingSince = optionalTime(o.WaitingSince)
	for _, at := range o.Times {
		out.Times = append(out.Times, api.Time{Time: at})
	}
	for _, u := range o.Replies {
		r := api.SiteReply{
			Host: u.Failure.Host, Reply: u.Failure.Reply.Text, Error: u.Failure.Kind.String(), Permanent: u.Permanent, At: api.Time{Time: u.At}, Count: u.Count,
		}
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

// WarmUps implements Sites.
func (n *DeliverySites) WarmUps() (list []api.WarmUp) {
	for _, s := range n.Deliverer.WarmUps() {
		list = append(list, api.WarmUp{
			Address: s.Address, Provider: s.Provider, Date: s.Date, State: s.State(),
			Limit: s.Limit, Assigned: s.Assigned, Delivered: s.Delivered, ReputationFailures: s.Blamed,
		})
	}
	return list
}
