package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/queue"
)

// Sites gives the server access to the delivery state of destinations. All fields except WarmUps are required.
type Sites struct {
	// Key returns the key of the shared entry for a suspension, or false if the subject is unknown. Parse is
	// its inverse.
	Key   func(subject, name string) (key string, ok bool)
	Parse func(key string) (subject, name string, ok bool)
	// ThrottlePrefix and SuspensionPrefix are the key prefixes of the shared entries for adaptive throttling and for
	// suspensions.
	ThrottlePrefix, SuspensionPrefix string
	// ReroutePrefix is the key prefix of routing overrides. CheckHost validates one of their hosts.
	ReroutePrefix string
	CheckHost     func(host string) error
	// All lists this node's destinations.
	All func() []api.Site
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

// siteList returns this node's state for the destinations that match the requested name, and their combined
// state on all nodes.
func (s *Server) siteList(ctx context.Context, q *api.SitesRequest) (*api.Sites, error) {
	out := s.LocalSites(q.Name)
	if s.ui.sites != nil {
		ctx, cancel := context.WithTimeout(ctx, peerSitesTimeout)
		defer cancel()
		out.Cluster = api.MergeSites(s.ui.sites(ctx, q.Name))
	}
	return out, nil
}

// LocalSites returns this node's destinations, and the suspensions, throttling entries, warm-ups and routing
// overrides, that match name. It returns all of them if name is "".
func (s *Server) LocalSites(name string) *api.Sites {
	out := &api.Sites{Suspensions: []api.SiteSuspension{}, Throttles: []api.Throttle{}, Sites: []api.Site{}}
	if s.sites.All == nil {
		return out
	}
	reroutes := s.reroutes("")
	var keys []string
	for _, x := range s.sites.All() {
		if name == "" || isCalled(&x, name) {
			if isRerouted(&x, reroutes) {
				x.Recent.Stale = true
			}
			out.Sites = append(out.Sites, x)
			keys = append(keys, x.Key, cmp.Or(x.BaseKey, x.Key))
		}
	}
	for _, n := range s.queue.Notes(s.sites.SuspensionPrefix) {
		subject, about, ok := s.sites.Parse(n.Key)
		if ok && (name == "" || strings.EqualFold(about, name)) {
			out.Suspensions = append(out.Suspensions, api.SiteSuspension{
				Subject: subject, Name: about, By: n.By, Reason: n.Why, At: api.Time{Time: n.At}, Until: optionalTime(n.Until),
			})
		}
	}
	for _, n := range s.queue.Notes(s.sites.ThrottlePrefix) {
		if name == "" || slices.Contains(keys, throttleSite(n)) || hasHost(throttleSite(n), name) {
			out.Throttles = append(out.Throttles, api.Throttle{Details: json.RawMessage(n.Value), At: api.Time{Time: n.At}, Until: optionalTime(n.Until)})
		}
	}
	out.WarmUps, out.Reroutes = s.warmUps(name, out.Sites), s.reroutes(name)
	return out
}

// isCalled reports whether name is a destination's key, its provider, or one of its hosts with or without the
// port.
func isCalled(x *api.Site, name string) bool {
	names := append([]string{x.Key, x.BaseKey, x.Provider}, x.Hosts...)
	return hasHost(x.Key, name) || slices.ContainsFunc(names, func(one string) bool { return strings.EqualFold(one, name) })
}

// isRerouted reports whether all domains that a destination has been rejecting were rerouted after its last
// rejection.
func isRerouted(x *api.Site, reroutes []api.Reroute) bool {
	last := x.LastFailure()
	return last != nil && last.Permanent && !slices.ContainsFunc(x.Recent.Domains, func(domain string) bool {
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
		exists := slices.ContainsFunc(sites, func(x api.Site) bool { return x.Provider == w.Provider })
		return name != "" && !exists && !strings.EqualFold(w.Address, name) && !strings.EqualFold(w.Provider, name)
	})
}

// hasHost reports whether a destination key contains host, which may have a port. This lets a node find
// throttling entries for destinations that it has not contacted itself.
func hasHost(key, host string) bool {
	hosts, _, _ := strings.Cut(key, " ")
	return slices.ContainsFunc(strings.FieldsFunc(hosts, func(r rune) bool { return r == ',' || r == '|' }), func(h string) bool {
		name, _, err := net.SplitHostPort(h)
		return err == nil && (strings.EqualFold(name, host) || strings.EqualFold(h, host))
	})
}

// throttleSite returns the key of the destination that an adaptive throttling entry applies to.
func throttleSite(n queue.Note) string {
	var about struct {
		Site string `json:"site"`
	}
	_ = json.Unmarshal([]byte(n.Value), &about)
	return about.Site
}
