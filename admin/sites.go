package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
	"quorumta/queue/state"
)

// Sites gives the server access to the delivery state of destinations. All fields except WarmUps, SuspendedHops and Lookup
// are required.
type Sites struct {
	// Key returns the key of the shared entry for a suspension, or false if the subject is unknown. Parse is
	// its inverse.
	Key   func(subject, name string) (key string, ok bool)
	Parse func(key string) (subject, name string, ok bool)
	// ThrottlePrefix and SuspensionPrefix are the key prefixes of the shared entries for adaptive throttling and for
	// suspensions.
	ThrottlePrefix, SuspensionPrefix string
	// PausePrefix, followed by an application, is the key of the suspension that its team has made.
	PausePrefix string
	// ReroutePrefix is the key prefix of routing overrides. CheckHost validates one of their hosts.
	ReroutePrefix string
	CheckHost     func(host string) error
	// SelectiveRouters names the routers that take only a part of a domain's mail. It may be nil.
	SelectiveRouters func(domain string) []string
	// All lists this node's destinations.
	All func() []api.Site
	// Notable is like All for the configured destinations, those with the given keys, and at least the limit worst others.
	Notable func(keys []string, limit int) []api.Site
	// SuspendedHops returns the keys of the suspended next hops, and those for which a router has no other upstream.
	SuspendedHops func() (all, blocking []string)
	// Lookup reports whether a router lists name as a next hop. If name is instead that of a router, transport or site
	// rule, it returns that kind of setting, and the hosts that belong to it.
	Lookup func(name string) (isHop bool, setting string, hosts []string)
	// WarmUps lists the progress of the IP addresses that are being warmed up. It may be nil.
	WarmUps func() []api.WarmUp
	// Retry makes all nodes retry hosts immediately. The keys are lowercase host names or destination keys.
	Retry func(hosts map[string]bool)
	// RetryPastCutoff does that for the hosts whose mail bounces without an attempt. It may be nil.
	RetryPastCutoff func()
}

// SetSites enables the procedures for destinations. Call it before Serve.
func (s *Server) SetSites(sites Sites) { s.sites = sites }

// peerSitesTimeout is how long a list of destinations waits for the other nodes.
const peerSitesTimeout = time.Second

// listSites returns the destinations that match the requested name, and the mail that waits for them.
func (s *Server) listSites(ctx context.Context, q *api.SitesRequest) (*api.Sites, error) {
	out := s.clusterSites(ctx, q.Name)
	if s.sites.All == nil {
		return out, nil
	}
	out.Waiting = s.currentWaiting(ctx)
	if q.Name != "" {
		out.Waiting.Hops = slices.DeleteFunc(out.Waiting.Hops, func(h api.HopBacklog) bool {
			return !netutil.NextHopMatches(h.Key, q.Name) && !slices.ContainsFunc(out.Cluster, func(x api.Site) bool { return netutil.NextHopKey(x.Key) == h.Key })
		})
	}
	return out, nil
}

// clusterSites returns this node's state for the destinations that match name, and their combined state on all nodes.
func (s *Server) clusterSites(ctx context.Context, name string) *api.Sites {
	out := s.LocalSites(name)
	if s.ui.sites != nil {
		ctx, cancel := context.WithTimeout(ctx, peerSitesTimeout)
		defer cancel()
		out.Cluster = api.MergeSites(s.ui.sites(ctx, name))
	}
	return out
}

// LocalSites returns this node's destinations, and the suspensions, throttling entries, warm-ups and routing
// overrides, that match name. It returns all of them if name is "".
func (s *Server) LocalSites(name string) *api.Sites {
	out := &api.Sites{Suspensions: []api.SiteSuspension{}, Throttles: []api.Throttle{}, Sites: []api.Site{}}
	if s.sites.All == nil {
		return out
	}
	reroutes := s.reroutes("")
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
	for _, entry := range s.queue.ListEntries(s.sites.ThrottlePrefix) {
		if name == "" || slices.Contains(siteKeys, throttledSiteKey(entry)) || netutil.NextHopHasHost(throttledSiteKey(entry), name) {
			out.Throttles = append(out.Throttles, api.Throttle{Details: json.RawMessage(entry.Value), At: api.Time{Time: entry.At}, Until: optionalTime(entry.Until)})
		}
	}
	out.WarmUps = s.warmUps(name, out.Sites)
	out.Reroutes = s.reroutes(name)
	return out
}

// NotableSites returns the destinations that Sites.Notable selects.
func (s *Server) NotableSites(keys []string, limit int) []api.Site {
	if s.sites.Notable == nil {
		return nil
	}
	reroutes := s.reroutes("")
	list := s.sites.Notable(keys, limit)
	for i := range list {
		if isRerouted(&list[i], reroutes) {
			list[i].Recent.Stale = true
		}
	}
	return list
}

// suspensions returns the operators' suspensions that match.
func (s *Server) suspensions(match func(subject, name string) bool) (list []api.SiteSuspension) {
	for _, n := range s.queue.ListEntries(s.sites.SuspensionPrefix) {
		if subject, name, ok := s.sites.Parse(n.Key); ok && match(subject, name) {
			list = append(list, api.SiteSuspension{
				Subject: subject, Name: name, By: n.By, Reason: n.Reason, At: api.Time{Time: n.At}, Until: optionalTime(n.Until), Pause: n.Key == s.sites.PausePrefix+name,
			})
		}
	}
	return list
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

// isRerouted reports whether all domains that a destination has been rejecting permanently were rerouted after its last
// rejection.
func isRerouted(site *api.Site, reroutes []api.Reroute) bool {
	last := site.LastFailure()
	return last != nil && last.Permanent && !slices.ContainsFunc(site.Recent.Domains, func(domain string) bool {
		return !slices.ContainsFunc(reroutes, func(r api.Reroute) bool {
			return strings.EqualFold(r.Domain, domain) && r.At != nil && r.At.After(last.At.Time)
		})
	})
}

// warmUps returns the warm-ups whose address or provider is name, or whose provider serves one of the sites.
// It returns all of them if name is "".
func (s *Server) warmUps(name string, sites []api.Site) []api.WarmUp {
	if s.sites.WarmUps == nil {
		return nil
	}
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
