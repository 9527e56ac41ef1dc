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

// suspendOrResume suspends or resumes delivery for a destination, sender, domain or login. Resuming a
// destination also clears its adaptive throttling and retries its hosts.
func (s *Server) suspendOrResume(ctx context.Context, q *api.SuspendRequest) (*api.Done, error) {
	by := actorName(ctx, q.By)
	if by == "" {
		return nil, invalid("the request must name a user in its \"by\" field, for the audit log")
	}
	if s.sites.Key == nil {
		return nil, invalid("this node does not deliver mail; send the request to another node")
	}
	key, ok := s.sites.Key(q.Subject, q.Name)
	if !ok || q.Name == "" {
		return nil, invalid("cannot suspend or resume %q; give both a type (site, sender, domain or login) and a name", q.Subject)
	}
	if !q.Resume {
		n := queue.Note{Key: key, By: by, Why: q.Reason}
		if q.Until != nil {
			n.Until = q.Until.Time
		}
		return &api.Done{Count: 1}, s.queue.NoteBy(ctx, n)
	}
	done, err := s.endSuspension(ctx, key, by, q.Reason)
	if err != nil {
		return nil, err
	}
	var ends []string
	hosts := map[string]bool{}
	if q.Subject == "site" {
		_, name, _ := s.sites.Parse(key)
		list := s.LocalSites(name)
		hosts[name] = true
		if host, _, err := net.SplitHostPort(name); err == nil && !strings.Contains(name, " ") {
			hosts[host] = true // failures are tracked by host name
		}
		for _, x := range list.Sites {
			for _, host := range x.Hosts {
				hosts[strings.ToLower(host)] = true
			}
			if x.Suspended != nil {
				done.Count++
			}
		}
		for _, n := range s.queue.Notes(s.sites.ThrottlePrefix) {
			site := throttleSite(n)
			if strings.EqualFold(site, name) || hasHost(site, name) || slices.ContainsFunc(list.Sites, func(x api.Site) bool { return x.Key == site || x.BaseKey == site }) {
				ends = append(ends, n.Key)
			}
		}
	}
	for _, key := range ends {
		if err := s.queue.Unnote(ctx, key, by, q.Reason); err != nil {
			return done, err
		}
		done.Count++
	}
	if len(hosts) > 0 {
		s.sites.Retry(hosts)
	}
	return done, nil
}

// endSuspension removes a suspension or routing override, even one that has not reached this node yet. The result's
// count is 1 if this node knew of it.
func (s *Server) endSuspension(ctx context.Context, key, by, reason string) (*api.Done, error) {
	done := &api.Done{}
	if _, known := s.queue.Noted(key); known {
		done.Count = 1
	}
	return done, s.queue.Unnote(ctx, key, by, reason)
}
