package route

import (
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"

	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
)

// WayOut is hosts of a router that have a transport of their own: one provider among several.
// Each is a site by itself. The fields are those of a Router.
type WayOut struct {
	Hosts     [][]string
	Transport string
	Port      uint16
	TLS       TLSMode
	Demand    tlspolicy.Demand
	// Weight is its share of the mail among its neighbours that have a weight too; 0: it
	// keeps its place in the order.
	Weight int
}

// WaysOut are the sites that may take a recipient's mail.
type WaysOut struct {
	// Targets are in the router's order.
	Targets []Target
	// Incomplete: a way out is missing because it cannot be used now. It may take later what
	// all others refuse.
	Incomplete bool
}

// parseWaysOut makes a router of each way out.
func parseWaysOut(r *Router) ([]router, error) {
	var all []router
	for i, way := range r.Find.WaysOut {
		one := *r
		one.Find.WaysOut = nil
		one.Hosts, one.Transport, one.Port, one.TLS, one.Demand = way.Hosts, way.Transport, way.Port, way.TLS, way.Demand
		checked, err := newRouter(one)
		if err != nil {
			return nil, fmt.Errorf("upstream %d: %w", i+1, err)
		}
		all = append(all, checked)
	}
	return all, nil
}

// byWaysOut finds the hosts of all ways out. One without hosts is left out. If none has any,
// the recipient waits, unless the router says something else of each of them.
func (t *Table) byWaysOut(ctx context.Context, r *router) Decision {
	var ways WaysOut
	var none Decision
	for i := range r.waysOut {
		d := t.byHosts(ctx, &r.waysOut[i])
		if d.Kind == Deliver {
			d.Target.Weight = r.Find.WaysOut[i].Weight
			ways.Targets = append(ways.Targets, d.Target)
			continue
		}
		ways.Incomplete = ways.Incomplete || d.Kind == Defer
		if none.Kind != Defer {
			none = d
		}
	}
	if len(ways.Targets) == 0 {
		return none
	}
	return Decision{Kind: Deliver, Router: r.Name, Target: ways.Targets[0], WaysOut: &ways}
}

// Ordered are the targets in the order in which a message tries them. Neighbours with weights
// are shuffled, each coming first as often as its weight says. The order depends on the id
// alone, so that the recipients of a message stay together.
func (w *WaysOut) Ordered(id mail.MessageID) []Target {
	seed := fnv.New64a()
	_, _ = seed.Write([]byte(id)) // a hash does not fail
	random := rand.New(rand.NewPCG(seed.Sum64(), 0))
	list := slices.Clone(w.Targets)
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
