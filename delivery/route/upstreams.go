package route

import (
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"

	"quorumta/mail"
	"quorumta/security/tlspolicy"
)

// Upstream is one of a router's upstreams: hosts with their own transport, forming their own destination. The
// fields are those of Router.
type Upstream struct {
	Hosts           [][]string
	Transport       string
	Port            uint16
	TLS             TLSMode
	TLSRequirements tlspolicy.Requirements
	// Weight is its share of the mail among adjacent upstreams that also have a weight. With 0 it keeps its
	// position.
	Weight int
}

// Upstreams lists the upstreams that may take a recipient's mail.
type Upstreams struct {
	// Targets are in the router's order.
	Targets []Target
	// Incomplete is set if an upstream is missing because of a temporary failure. It may later accept mail
	// that all others reject.
	Incomplete bool
}

// parseUpstreams builds one router per upstream.
func parseUpstreams(r *Router) ([]router, error) {
	var all []router
	for i, upstream := range r.HostOptions.Upstreams {
		one := *r
		one.HostOptions.Upstreams = nil
		one.Hosts = upstream.Hosts
		one.Transport = upstream.Transport
		one.Port = upstream.Port
		one.TLS = upstream.TLS
		one.TLSRequirements = upstream.TLSRequirements
		checked, err := newRouter(one)
		if err != nil {
			return nil, fmt.Errorf("upstream %d: %w", i+1, err)
		}
		all = append(all, checked)
	}
	return all, nil
}

// routeByUpstreams resolves all upstreams and omits those without hosts. If none is left, the recipient is
// deferred, unless an Action overrides that for every upstream.
func (t *Table) routeByUpstreams(ctx context.Context, r *router) Decision {
	var upstreams Upstreams
	var failure Decision
	for i := range r.upstreams {
		d := t.routeByHosts(ctx, &r.upstreams[i])
		if d.Kind == Deliver {
			d.Target.Weight = r.HostOptions.Upstreams[i].Weight
			upstreams.Targets = append(upstreams.Targets, d.Target)
			continue
		}
		upstreams.Incomplete = upstreams.Incomplete || d.Kind == Defer
		if failure.Kind != Defer {
			failure = d
		}
	}
	if len(upstreams.Targets) == 0 {
		return failure
	}
	return Decision{Kind: Deliver, Router: r.Name, Target: upstreams.Targets[0], Upstreams: &upstreams}
}

// Ordered returns the targets in the order in which a message tries them. Adjacent targets with weights are
// shuffled by weight. The order depends only on id, so the recipients of a message stay together.
func (ups *Upstreams) Ordered(id mail.MessageID) []Target {
	seed := fnv.New64a()
	_, _ = seed.Write([]byte(id)) // writing to a hash never fails
	random := rand.New(rand.NewPCG(seed.Sum64(), 0))
	list := slices.Clone(ups.Targets)
	for i := range list {
		total := 0
		for j := i; j < len(list) && list[j].Weight > 0; j++ {
			total += list[j].Weight
		}
		if total == 0 {
			continue
		}
		j := i
		for n := random.IntN(total); n >= list[j].Weight; j++ {
			n -= list[j].Weight
		}
		list[i], list[j] = list[j], list[i]
	}
	return list
}
