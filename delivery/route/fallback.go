package route

import (
	"context"
	"strings"
)

// parseFallback parses a router's fallback hosts into one group each.
func parseFallback(r *Router) ([][]endpoint, error) {
	if r.HostOptions.Templates.hasTemplates(r.HostOptions.Fallback) {
		return nil, nil // evalHostTemplates resolves them per recipient
	}
	var groups [][]endpoint
	for _, host := range r.HostOptions.Fallback {
		group, err := parseGroup([]string{host}, r.Port)
		if err != nil {
			return nil, err
		}
		groups = append(groups, group)
	}
	return groups, nil
}

// addFallbackHosts appends the router's fallback hosts to a Deliver decision as its last groups (Exim's
// fallback_hosts). Hosts that do not resolve are omitted.
func (t *Table) addFallbackHosts(ctx context.Context, r *router, d Decision) Decision {
	if d.Kind != Deliver || len(r.fallback) == 0 {
		return d
	}
	groups, secure, _ := t.expandMX(ctx, r.fallback)
	d.Target.TLSRequirements.Secure = d.Target.TLSRequirements.Secure && secure
	more, _ := t.resolveHosts(ctx, groups)
	more, _ = r.HostOptions.dropIgnored(more)
	more, _ = t.dropOwnListeners(more)
	r.markVerified(more)
	last := d.Target.Hosts[len(d.Target.Hosts)-1].Group
	hosts := append([]Host(nil), d.Target.Hosts...)
	for _, h := range more {
		h.Group += last + 1
		hosts = append(hosts, h)
	}
	d.Target.Hosts = hosts
	d.Target.Key += " or " + strings.Join(r.HostOptions.Fallback, ",")
	if r.verifiesNamed && r.MX {
		d.Target.Key += verifiesNamedKey
	}
	return d
}
