package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/internal/formatversion"
	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// hostLookupTimeout limits the DNS lookups that check a host for an operator, who may be working around the DNS.
const hostLookupTimeout = 2 * time.Second

// reroutes returns all routing overrides.
func (s *Destinations) reroutes() (list []api.Reroute) {
	for _, n := range s.queue.ListEntries(suspension.ReroutePrefix) {
		r := api.Reroute{Hosts: strings.Fields(n.Value), By: n.By, Reason: n.Reason, At: optionalTime(n.At), Until: optionalTime(n.Until)}
		if hop, ok := strings.CutPrefix(n.Key, suspension.HopReroutePrefix); ok {
			r.NextHop = hop
		} else {
			r.Domain = strings.TrimPrefix(n.Key, suspension.ReroutePrefix)
		}
		list = append(list, r)
	}
	return list
}

// rerouteAppliesTo reports whether r is the routing override of a domain or next hop name, or of one of its known destinations.
func rerouteAppliesTo(r *api.Reroute, name string, known []api.Site) bool {
	if r.NextHop == "" {
		return r.Domain == mail.Fold(name)
	}
	sameName := netutil.NextHopMatches(r.NextHop, name) || netutil.NextHopMatches(name, r.NextHop)
	return sameName || slices.ContainsFunc(known, func(x api.Site) bool { return netutil.NextHopMatches(x.Key, r.NextHop) })
}

// checkHosts returns an error if any of the hosts is not a usable next hop.
func (s *Destinations) checkHosts(ctx context.Context, hosts []string) error {
	if _, _, err := event.CutTLSMode(hosts); err != nil {
		return invalidArgumentf("%v", err)
	}
	for _, host := range hosts {
		if len(strings.Fields(host)) != 1 {
			return invalidArgumentf("%q is not a valid host; use name, name:port, [address]:port or name/mx", host)
		}
		if err := route.CheckHost(host); err != nil {
			return invalidArgumentf("%v", err)
		}
		lookupCtx, cancel := context.WithTimeout(ctx, hostLookupTimeout)
		err := s.sites.CheckOverride(lookupCtx, host)
		cancel()
		if err != nil {
			return invalidArgumentf("%v", err)
		}
	}
	return nil
}

// reroute sets the routing override of a domain or next hop, or removes it if the request has no hosts.
func (s *Destinations) reroute(ctx context.Context, q *api.Reroute) (*api.Result, error) {
	by := actorName(ctx, q.By)
	if by == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	key, err := s.rerouteKey(ctx, q)
	if err == nil {
		err = s.checkHosts(ctx, q.Hosts)
	}
	if err != nil {
		return nil, err
	}
	if len(q.Hosts) == 0 {
		result, err := s.removeEntry(ctx, key, by, q.Reason)
		if err == nil && result.Changed == 0 {
			result.Warn("the " + q.Subject() + " has no routing override; quorumta site list shows the overrides")
		}
		return result, err
	}
	result, err := s.setEntry(ctx, state.Entry{Key: key, Value: strings.Join(q.Hosts, " "), By: by, Reason: q.Reason, Until: timeOrZero(q.Until)})
	if result != nil && q.Domain != "" {
		s.warnOfRouters(result, mail.Fold(q.Domain))
	}
	return result, err
}

// rerouteKey returns the key of the shared entry for a routing override, or an error if it could not take effect.
func (s *Destinations) rerouteKey(ctx context.Context, q *api.Reroute) (string, error) {
	if q.NextHop == "" {
		domain := mail.Fold(q.Domain)
		// Validate the domain by parsing an address in it.
		if a, err := mail.ParseAddress("postmaster@" + domain); err != nil || a.Domain == "" || strings.Contains(domain, "@") {
			return "", invalidArgumentf("%q is not a valid domain name", q.Domain)
		}
		return suspension.ReroutePrefix + domain, nil
	}
	name := suspension.CanonicalName(suspension.SubjectSite, netutil.NextHopKey(q.NextHop))
	switch {
	case q.Domain != "":
		return "", invalidArgumentf("give either a domain or a next hop, but not both")
	case len(q.Hosts) == 0: // the routers may have changed since it was set
	case s.node.Map().FormatVersion < formatversion.HopReroutes:
		return "", failedPreconditionf("a next hop can be rerouted only after quorumta cluster upgrade finish; until then, reroute its queued mail or its domains")
	case !s.isConfiguredHop(ctx, name):
		return "", invalidArgumentf("%q is not a next hop that a router names; give a host from quorumta site list, or reroute a domain", q.NextHop)
	}
	return suspension.HopReroutePrefix + name, nil
}

// isConfiguredHop reports whether a router sends mail to the hosts that name selects.
func (s *Destinations) isConfiguredHop(ctx context.Context, name string) bool {
	isListed, _, _ := s.sites.Lookup(name)
	return isListed || slices.ContainsFunc(s.clusterSites(ctx, "").Cluster, func(x api.Site) bool { // a table may supply the hosts
		return x.Recent != nil && x.Recent.Configured && netutil.NextHopMatches(x.Key, name)
	})
}

// warnOfRouters warns if the reroute of a domain replaces the special hosts of some routers, or was probably meant for
// a next hop.
func (s *Destinations) warnOfRouters(result *api.Result, domain string) {
	if names := s.sites.SelectiveRouters(domain); len(names) > 0 {
		result.Warn("the reroute also overrides these routers, which may send some of the mail for " + domain + " elsewhere: " + strings.Join(names, ", "))
	}
	if isHop, _, _ := s.sites.Lookup(domain); isHop {
		result.Warn("only mail addressed to " + domain + " is rerouted; to reroute all mail for the next hop of that name, add --next-hop")
	}
}
