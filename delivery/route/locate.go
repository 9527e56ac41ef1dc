package route

import (
	"context"
	"slices"

	"quorumta/internal/netutil"
)

// Location says which next hops would get a recipient. It is zero if none would, as for an alias.
type Location struct {
	Router string
	// Hops holds the keys of the configured next hops, of which any one may take the recipient.
	Hops []string
	// MX is set instead if the DNS records of the recipient's domain name the hosts.
	MX bool
	// Unresolved is set instead if a condition or a lookup has failed, so that any next hop may get the recipient.
	Unresolved bool
}

// Locate runs the routers for a recipient. It queries the DNS only if the result can select another router.
func (t *Table) Locate(ctx context.Context, q Request) Location {
	w := t.newWalk(q, new(preview))
	if normal := w.findOverriddenRoute(ctx); normal != nil {
		r, hasTLS, err := parseOverride(q.OverrideHosts)
		if err != nil {
			return Location{}
		}
		if !hasTLS {
			r.TLS = normal.tls
		}
		r.Transport, _ = t.chooseTransport(normal.router, slices.Concat(r.groups...))
		return Location{Router: OverrideName, Hops: []string{siteKey(&r.Router, r.groups)}}
	}
	w.OverrideHosts = nil
	d := w.route(ctx)
	r := w.preview.decider
	switch {
	case d.Kind != Deliver:
		return Location{Unresolved: d.IsUnresolved()}
	case r == nil || r.Name != d.Router: // a command or a file
		return Location{Router: d.Router, Hops: []string{netutil.NextHopKey(d.Target.Key)}}
	case r.MX:
		return Location{Router: r.Name, MX: true}
	}
	return Location{Router: r.Name, Hops: r.hopKeys()}
}

// hopKeys returns the keys of the router's configured next hops, or nil if it has none or they depend on the mail.
func (r *router) hopKeys() (keys []string) {
	if r.Accept != "" {
		return []string{localTarget(r.Accept).Key}
	}
	for _, one := range r.destinations() {
		if len(one.groups) > 0 {
			keys = append(keys, one.key)
		}
	}
	return keys
}

// Routes returns the keys of the next hops of each router that names its hosts or its transport, by its name.
func (t *Table) Routes() map[string][]string {
	routes := map[string][]string{}
	for i := range t.routers {
		if keys := t.routers[i].hopKeys(); len(keys) > 0 {
			routes[t.routers[i].Name] = keys
		}
	}
	return routes
}
