package node

import (
	"context"

	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/limit"
	"quorumta/node/hopcheck"
	"quorumta/policy/rewrite"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/simulation"
)

// wireHopCheck sets up "test delivery" and the periodic check of next hops, with delivery's first rules.
func (n *node) wireHopCheck(initialRules delivery.Rules) error {
	rewrites, err := compile.Rewrites(n.startConfig)
	if err != nil {
		return err
	}
	n.loginBudget().Share(n.cluster, n.cluster.Call, n.view.deliveringPeers)
	_, _, suspensions := n.delivery.Sites()
	n.hopCheck, err = hopcheck.New(hopcheck.Options{
		Node: n.cluster, Queue: n.queue, Sites: n.delivery.CalloutOptions().Sites, Suspensions: suspensions, Schedule: n.delivery.Schedule,
		OnReached: n.delivery.RecordReachable, Log: n.log, Meter: n.telemetry.Meter("delivery"),
	})
	if err != nil {
		return err
	}
	n.setHopCheckRules(n.startConfig, initialRules, rewrites)
	return nil
}

// setHopCheckRules makes tests and checks use the rules that the node applies to mail.
func (n *node) setHopCheckRules(f *config.File, r delivery.Rules, rewrites rewrite.Rules) {
	accept := func(ctx context.Context, m *simulation.Mail) (*simulation.Acceptance, error) {
		return simulation.Accept(ctx, f, r.Router, n.resolver, m)
	}
	n.hopCheck.Configure(hopcheck.Settings{File: f, Router: r.Router, TLS: r.TLS, Outgoing: r.Outgoing, Rewrites: rewrites, Accept: accept})
}

// loginBudget returns the budget of failed logins that delivery, checks and alert mail share.
func (n *node) loginBudget() *limit.LoginBudget { return n.delivery.CalloutOptions().Sites.Logins() }

// deliveringPeers returns the names of the other running members that are not witnesses.
func (n *clusterView) deliveringPeers() (names []string) {
	for _, m := range n.cluster.Nodes() {
		if m.Name != n.cluster.Name() && m.Alive && !m.Witness {
			names = append(names, m.Name)
		}
	}
	return names
}
