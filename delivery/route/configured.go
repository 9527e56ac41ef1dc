package route

import (
	"context"
	"slices"
	"strings"

	"quorumta/policy"
)

// ConfiguredHop is a host or a local transport that a router names, and that does not depend on the mail.
type ConfiguredHop struct {
	Router, Transport string
	// Name is "host:port" or "domain:port/mx". It is "" for a transport without hosts, and if the host's
	// template has failed.
	Name string
	TLS  TLSMode
	// Route resolves the hop as a delivery would. Its decision is Deliver or Defer.
	Route func(context.Context) Decision
}

// ConfiguredHops returns the hops of all routers whose condition can match, including upstreams and fallback hosts.
// p says what is known about the mail.
func (t *Table) ConfiguredHops(ctx context.Context, p policy.PartialEvaluator) (hops []ConfiguredHop) {
	for i := range t.routers {
		r := &t.routers[i]
		if canMatch, _ := p.EvalCondition(r.If.String()); !canMatch {
			continue
		}
		if r.Accept != "" {
			hops = append(hops, decidedHop(Decision{Kind: Deliver, Router: r.Name, Target: localTarget(r.Accept)}))
		}
		for _, one := range append([]router{*r}, r.upstreams...) {
			for _, entry := range append(slices.Concat(one.Hosts...), one.HostOptions.Fallback...) {
				if p.Determines(one.HostOptions.Templates.Hosts[entry]) {
					hops = append(hops, t.hopsOfEntry(ctx, one, entry, p.Input)...)
				}
			}
		}
	}
	return hops
}

// hopsOfEntry returns the hops that one entry in the host list of r stands for.
func (t *Table) hopsOfEntry(ctx context.Context, r router, entry string, f *policy.Input) (hops []ConfiguredHop) {
	if len(r.HostOptions.Fallback) > 0 {
		r.key += " or " + strings.Join(r.HostOptions.Fallback, ",") // a suspension may name the key of the whole destination
	}
	r.MX = false
	r.Hosts = [][]string{{entry}}
	r.HostOptions = HostOptions{Ignore: r.HostOptions.Ignore, Templates: r.HostOptions.Templates}
	if e, err := parseEndpoint(entry, r.Port); err == nil { // otherwise it is a template
		r.groups = [][]endpoint{{e}}
	}
	resolved, d := (&walk{Table: t}).evalHostTemplates(ctx, &r, f)
	switch {
	case resolved == nil && d.Kind == Defer && d.DependsOnNode():
		return []ConfiguredHop{decidedHop(d)}
	case resolved == nil:
		return nil
	}
	for _, e := range slices.Concat(resolved.groups...) {
		single := *resolved
		single.groups = [][]endpoint{{e}}
		hops = append(hops, ConfiguredHop{
			Router: r.Name, Transport: single.Transport, Name: e.String(), TLS: r.TLS,
			Route: func(ctx context.Context) Decision { return t.routeByHosts(ctx, &single) },
		})
	}
	return hops
}

// decidedHop returns a hop that needs no DNS lookup.
func decidedHop(d Decision) ConfiguredHop {
	return ConfiguredHop{Router: d.Router, Transport: d.Target.Transport, Route: func(context.Context) Decision { return d }}
}
