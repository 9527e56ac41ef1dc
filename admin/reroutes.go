package admin

import (
	"context"
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// reroutes returns the routing override for a domain, or all overrides if domain is "".
func (s *Server) reroutes(domain string) (list []api.Reroute) {
	for _, n := range s.queue.ListEntries(s.sites.ReroutePrefix) {
		if name := strings.TrimPrefix(n.Key, s.sites.ReroutePrefix); domain == "" || name == mail.Fold(domain) {
			list = append(list, api.Reroute{Domain: name, Hosts: strings.Fields(n.Value), By: n.By, Reason: n.Reason, At: optionalTime(n.At), Until: optionalTime(n.Until)})
		}
	}
	return list
}

// checkHosts returns an error if any of the hosts is not a usable next hop.
func (s *Server) checkHosts(hosts []string) error {
	if _, _, err := event.CutTLSMode(hosts); err != nil {
		return invalidArgumentf("%v", err)
	}
	for _, host := range hosts {
		if len(strings.Fields(host)) != 1 {
			return invalidArgumentf("%q is not a valid host; use name, name:port, [address]:port or name/mx", host)
		}
		if s.sites.CheckHost == nil {
			continue
		}
		if err := s.sites.CheckHost(host); err != nil {
			return invalidArgumentf("%v", err)
		}
	}
	return nil
}

// warnOfOlderNodes adds a warning to the result of a reroute, which may be nil, during an upgrade.
func (s *Server) warnOfOlderNodes(result *api.Result, hosts []string) {
	if formatVersion := s.node.Map().FormatVersion; result != nil && len(hosts) > 0 && formatVersion > 0 && formatVersion < formatversion.ProtectedReroutes {
		result.Warn("the upgrade is not finished; nodes that run an older version reroute without requiring TLS, and defer the mail if you give a TLS mode")
	}
}

// warnOfSelectiveRouters names the routers whose special hosts the reroute of a domain replaces. result may be nil.
func (s *Server) warnOfSelectiveRouters(result *api.Result, domain string) {
	if result == nil || s.sites.SelectiveRouters == nil {
		return
	}
	if names := s.sites.SelectiveRouters(domain); len(names) > 0 {
		result.Warn("the reroute also overrides these routers, which may send some of the mail for " + domain + " elsewhere: " + strings.Join(names, ", "))
	}
}

// rerouteDomain sets a domain's routing override, or removes it if the request has no hosts.
func (s *Server) rerouteDomain(ctx context.Context, q *api.Reroute) (*api.Result, error) {
	by := actorName(ctx, q.By)
	domain := mail.Fold(q.Domain)
	// Validate the domain by parsing an address in it.
	a, err := mail.ParseAddress("postmaster@" + domain)
	switch {
	case by == "":
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	case s.sites.ReroutePrefix == "":
		return nil, invalidArgumentf("this node does not deliver mail; send the request to another node")
	case err != nil || a.Domain == "" || strings.Contains(domain, "@"):
		return nil, invalidArgumentf("%q is not a valid domain name", q.Domain)
	}
	if err := s.checkHosts(q.Hosts); err != nil {
		return nil, err
	}
	entry := state.Entry{Key: s.sites.ReroutePrefix + domain, Value: strings.Join(q.Hosts, " "), By: by, Reason: q.Reason, Until: timeOrZero(q.Until)}
	if len(q.Hosts) > 0 {
		result, err := s.setEntry(ctx, entry)
		s.warnOfSelectiveRouters(result, domain)
		s.warnOfOlderNodes(result, q.Hosts)
		return result, err
	}
	result, err := s.removeEntry(ctx, entry.Key, by, q.Reason)
	if err == nil && result.Changed == 0 {
		result.Warn("the domain " + domain + " has no routing override; quorumta site list shows the overrides")
	}
	return result, err
}
