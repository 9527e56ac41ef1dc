package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/cluster"
	"quorumta/delivery/suspension"
	"quorumta/internal/netutil"
	"quorumta/internal/rpc"
	"quorumta/queue"
	"quorumta/queue/state"
)

// Sites is the delivery state of this node's destinations. DeliverySites implements it.
type Sites interface {
	// All lists this node's destinations.
	All() []api.Site
	// Notable is like All for the configured destinations, those with the given keys, and at least the limit worst others.
	Notable(keys []string, limit int) []api.Site
	// Routes returns the keys of the next hops that each router names.
	Routes() map[string][]string
	// SuspendedHops returns the keys of the suspended next hops, and those for which a router has no other upstream.
	SuspendedHops() (all, blocking []string)
	// Lookup reports whether a router lists name as a next hop. If name is instead that of a router, transport or site
	// rule, it returns that kind of setting, and the hosts that belong to it.
	Lookup(name string) (isHop bool, setting string, hosts []string)
	// SelectiveRouters names the routers that take only a part of a domain's mail.
	SelectiveRouters(domain string) []string
	// NextHopsOf returns the keys of the next hops that a domain's mail normally goes to, if they are known.
	NextHopsOf(ctx context.Context, domain string) []string
	// CheckOverride returns an error if a host of a routing override leads back to this relay.
	CheckOverride(ctx context.Context, host string) error
	// WarmUps lists the progress of the IP addresses that are being warmed up.
	WarmUps() []api.WarmUp
	// Retry makes all nodes retry hosts immediately. The keys are lowercase host names or destination keys.
	Retry(hosts map[string]bool)
	// RetryPastCutoff does that for the hosts whose mail bounces without an attempt.
	RetryPastCutoff()
}

// callSites is the RPC for a node's destinations that match a name.
const callSites rpc.Method[string, *api.Sites] = "view.sites"

// Destinations reports the state of the next hops and the mail that waits for them, and suspends and reroutes delivery.
type Destinations struct {
	node  *cluster.Node
	queue *queue.Queue
	sites Sites
}

// NewDestinations returns the Destinations of a node. It registers an RPC handler, so call it before the node runs.
func NewDestinations(node *cluster.Node, q *queue.Queue, sites Sites) *Destinations {
	s := &Destinations{node: node, queue: q, sites: sites}
	callSites.Handle(node, func(_ context.Context, name string) (*api.Sites, error) { return s.LocalSites(name), nil })
	return s
}

// peerSitesTimeout is how long a list of destinations waits for the other nodes. maxCollectTime limits CollectSites if its
// context has no earlier deadline.
const (
	peerSitesTimeout = time.Second
	maxCollectTime   = 30 * time.Second
)

// listSites returns the destinations that match the requested name, and the mail that waits for them.
func (s *Destinations) listSites(ctx context.Context, q *api.SitesRequest) (*api.Sites, error) {
	s.queue.AwaitSettledEntries(ctx)
	out := s.clusterSites(ctx, q.Name)
	var err error
	out.Stale, err = s.queue.StaleEntryShards()
	if err != nil {
		return nil, err
	}
	out.Waiting = s.currentWaiting(ctx)
	if q.Name != "" {
		out.Waiting.Hops = slices.DeleteFunc(out.Waiting.Hops, func(h api.HopBacklog) bool {
			return !netutil.NextHopMatches(h.Key, q.Name) &&
				!slices.ContainsFunc(out.Cluster, func(x api.Site) bool { return netutil.NextHopKey(x.Key) == h.Key })
		})
	}
	return out, nil
}

// clusterSites returns this node's state for the destinations that match name, and their combined state on all nodes.
func (s *Destinations) clusterSites(ctx context.Context, name string) *api.Sites {
	out := s.LocalSites(name)
	ctx, cancel := context.WithTimeout(ctx, peerSitesTimeout)
	defer cancel()
	out.Cluster = sitestate.Merge(s.CollectSites(ctx, name))
	return out
}

// CollectSites returns every node's LocalSites, by node name. The value is nil for a node that does not respond.
func (s *Destinations) CollectSites(ctx context.Context, name string) map[string]*api.Sites {
	all := rpc.Responses(callSites.CallAll(ctx, s.node.Call, s.node.LivePeers(), maxCollectTime, name))
	for _, n := range s.node.Nodes() {
		if _, responded := all[n.Name]; !responded {
			all[n.Name] = nil
		}
	}
	all[s.node.Name()] = s.LocalSites(name)
	return all
}

// LocalSites returns this node's destinations, and the suspensions, throttling entries, warm-ups and routing
// overrides, that match name. It returns all of them if name is "".
func (s *Destinations) LocalSites(name string) *api.Sites {
	out := &api.Sites{Suspensions: []api.SiteSuspension{}, Throttles: []api.Throttle{}, Sites: []api.Site{}}
	reroutes := s.reroutes()
	var siteKeys []string
	for _, site := range s.sites.All() {
		if name == "" || siteMatchesName(&site, name) {
			if isRerouted(&site, reroutes) {
				site.Recent.Stale = true
			}
			out.Sites = append(out.Sites, site)
			siteKeys = append(siteKeys, site.Key, cmp.Or(site.BaseKey, site.Key))
		}
	}
	out.Suspensions = append(out.Suspensions, s.suspensions(func(subject, suspendedName string) bool {
		return name == "" || strings.EqualFold(suspendedName, name) || (subject == "site" && suspensionAppliesTo(name, out.Sites, suspendedName))
	})...)
	for _, entry := range s.queue.ListEntries(suspension.ThrottlePrefix) {
		if name == "" || slices.Contains(siteKeys, throttledSiteKey(entry)) || netutil.NextHopHasHost(throttledSiteKey(entry), name) {
			out.Throttles = append(out.Throttles, api.Throttle{
				Details: json.RawMessage(entry.Value), At: api.Time{Time: entry.At}, Until: optionalTime(entry.Until),
			})
		}
	}
	out.WarmUps = s.warmUps(name, out.Sites)
	out.Reroutes = slices.DeleteFunc(reroutes, func(r api.Reroute) bool { return name != "" && !rerouteAppliesTo(&r, name, out.Sites) })
	if name == "" {
		out.NextHops = s.configuredHops()
	}
	return out
}

// configuredHops returns the next hops that the routers name, sorted by key.
func (s *Destinations) configuredHops() (hops []api.ConfiguredHop) {
	routersByHop := map[string][]string{}
	for router, keys := range s.sites.Routes() {
		for _, key := range keys {
			hop := netutil.NextHopKey(key)
			routersByHop[hop] = append(routersByHop[hop], router)
		}
	}
	suspended, _ := s.sites.SuspendedHops()
	for _, key := range slices.Sorted(maps.Keys(routersByHop)) {
		slices.Sort(routersByHop[key])
		hops = append(hops, api.ConfiguredHop{Key: key, Routers: slices.Compact(routersByHop[key]), Suspended: slices.Contains(suspended, key)})
	}
	return hops
}

// NotableSites returns the destinations that Sites.Notable selects.
func (s *Destinations) NotableSites(keys []string, limit int) []api.Site {
	reroutes := s.reroutes()
	list := s.sites.Notable(keys, limit)
	for i := range list {
		if isRerouted(&list[i], reroutes) {
			list[i].Recent.Stale = true
		}
	}
	return list
}

// suspensions returns the operators' suspensions that match.
func (s *Destinations) suspensions(match func(subject, name string) bool) (list []api.SiteSuspension) {
	for _, n := range s.queue.ListEntries(suspension.SuspensionPrefix) {
		if subject, name, ok := parseSuspensionKey(n.Key); ok && match(subject, name) {
			list = append(list, toAPISuspension(n))
		}
	}
	return list
}

// toAPISuspension converts the shared entry of a suspension.
func toAPISuspension(n state.Entry) api.SiteSuspension {
	subject, name, _ := parseSuspensionKey(n.Key)
	out := api.SiteSuspension{
		Subject: subject, Name: name, By: n.By, Reason: n.Reason, At: api.Time{Time: n.At}, Until: optionalTime(n.Until), Pause: suspension.IsPause(n.Key),
	}
	if subject == "application" {
		out.Owner = personOf(n.By)
	}
	return out
}

// suspensionAppliesTo reports whether the suspension of the site suspended applies to name, or to one of its known destinations.
func suspensionAppliesTo(name string, known []api.Site, suspended string) bool {
	return netutil.NextHopHasHost(name, suspended) || netutil.NextHopHasHost(suspended, name) ||
		slices.ContainsFunc(known, func(x api.Site) bool { return x.MailSuspended && siteMatchesName(&x, suspended) })
}

// siteMatchesName reports whether name is a destination's key or that of its next hop, its provider, or one of its hosts
// with or without the port.
func siteMatchesName(site *api.Site, name string) bool {
	names := append([]string{site.Key, site.BaseKey, netutil.NextHopKey(site.Key), site.Provider}, site.Hosts...)
	return netutil.NextHopHasHost(site.Key, name) || slices.ContainsFunc(names, func(candidate string) bool { return strings.EqualFold(candidate, name) })
}

// isRerouted reports whether a destination, or all domains that it has been rejecting permanently, were rerouted after
// its last rejection.
func isRerouted(site *api.Site, reroutes []api.Reroute) bool {
	last := sitestate.LastFailure(site)
	return last != nil && last.Permanent && !slices.ContainsFunc(site.Recent.Domains, func(domain string) bool {
		return !slices.ContainsFunc(reroutes, func(r api.Reroute) bool {
			return rerouteAppliesTo(&r, domain, []api.Site{*site}) && r.At != nil && r.At.After(last.At.Time)
		})
	})
}

// warmUps returns the warm-ups whose address or provider is name, or whose provider serves one of the sites.
// It returns all of them if name is "".
func (s *Destinations) warmUps(name string, sites []api.Site) []api.WarmUp {
	return slices.DeleteFunc(s.sites.WarmUps(), func(w api.WarmUp) bool {
		servesSite := slices.ContainsFunc(sites, func(x api.Site) bool { return x.Provider == w.Provider })
		return name != "" && !servesSite && !strings.EqualFold(w.Address, name) && !strings.EqualFold(w.Provider, name)
	})
}

// throttledSiteKey returns the key of the destination that an adaptive throttling entry applies to.
func throttledSiteKey(n state.Entry) string {
	var throttle struct {
		Site string `json:"site"`
	}
	_ = json.Unmarshal([]byte(n.Value), &throttle)
	return throttle.Site
}
