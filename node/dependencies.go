package node

import (
	"context"

	"quorumta/internal/policy"
	"quorumta/internal/system/dependency"
	"quorumta/node/internal/withdrawal"
)

// wireWithdrawal creates the monitor of the services that this node needs to accept mail.
func (n *node) wireWithdrawal() {
	n.withdrawal = withdrawal.New(withdrawal.Options{
		Registry: n.cluster,
		Call:     n.cluster.Call,
		Peers:    n.servingPeers,
		Serves:   n.servesClients,
		Required: n.requiredFilters,
		Probe:    n.probeDependency,
		Log:      n.log,
	})
	n.logins.Unavailable = n.withdrawal.Report
}

// servingPeers returns the other full nodes that respond and are not about to stop.
func (n *node) servingPeers() []string {
	var names []string
	for _, x := range n.cluster.Nodes() {
		if x.Name != n.cluster.Name() && x.Alive && !x.Witness && !x.Draining && !x.Leaving {
			names = append(names, x.Name)
		}
	}
	return names
}

// servesClients reports whether this node has listeners and is ready.
func (n *node) servesClients() bool {
	self, _ := n.cluster.Map().Member(n.cluster.Name())
	return !self.Quiet && n.readiness.Check() == nil
}

// requiredFilters returns the filters whose failure defers mail.
func (n *node) requiredFilters() []dependency.ID {
	if self, _ := n.cluster.Map().Member(n.cluster.Name()); self.Quiet || self.Witness {
		return nil
	}
	var ids []dependency.ID
	for _, f := range n.filters.Chain() {
		if !f.FailOpen {
			ids = append(ids, dependency.ID{Kind: dependency.Filter, Name: f.Name})
		}
	}
	return ids
}

// probeDependency checks a service of the running configuration.
func (n *node) probeDependency(ctx context.Context, id dependency.ID) error {
	switch id.Kind {
	case dependency.Filter:
		for _, f := range n.filters.Chain() {
			if f.Name == id.Name {
				return f.Probe(ctx)
			}
		}
	case dependency.Lookup:
		return n.directories.Probe(ctx, id.Name)
	case dependency.Login:
		return n.logins.Probe(ctx, id.Name)
	case dependency.PolicyService:
		return n.callouts.services.Probe(ctx, id.Name)
	}
	return dependency.ErrNotConfigured
}

// blameRouterLookups wraps a query that runs the routers, so that its error names the lookup that failed. Routers
// return only a reply. Their tables are queried with ctx, and their conditions through facts.Queries.
func blameRouterLookups[T any](query func(context.Context, *policy.Facts) (T, error)) func(context.Context, *policy.Facts) (T, error) {
	return func(ctx context.Context, facts *policy.Facts) (T, error) {
		earlier := len(facts.Queries.Completed())
		recorded, recorder := dependency.Record(ctx)
		result, err := query(recorded, facts)
		if err == nil {
			return result, nil
		}
		if id, ok := recorder.Last(); ok {
			return result, dependency.Blame(ctx, id, err)
		}
		for _, q := range facts.Queries.Completed()[earlier:] {
			if id, ok := dependency.Cause(q.Err); ok {
				return result, dependency.Blame(ctx, id, err)
			}
		}
		return result, err
	}
}
