package node

import (
	"quorumta/admin"
	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/limit"
	"quorumta/node/compile"
	"quorumta/node/hopcheck"
	"quorumta/policy/rewrite"
)

// wireHopCheck sets up "test delivery" and the periodic check of next hops, with delivery's first rules.
func (n *node) wireHopCheck(first delivery.Rules) error {
	rewrites, err := compile.Rewrites(n.file)
	if err != nil {
		return err
	}
	n.loginBudget().Share(n.cluster, n.cluster.Call, n.deliveringPeers)
	_, _, suspensions := n.delivery.Sites()
	n.hopCheck, err = hopcheck.New(hopcheck.Options{
		Node: n.cluster, Queue: n.queue, Sites: n.delivery.Hops().Sites, Suspensions: suspensions, Schedule: n.delivery.Schedule,
		Reached: n.delivery.RecordReachable, Log: n.log, Meter: n.telemetry.Meter("delivery"),
	})
	if err != nil {
		return err
	}
	n.setHopCheckRules(n.file, first, rewrites)
	n.admin.SetDeliveryTests(admin.DeliveryTests{Validate: n.hopCheck.Validate, Run: n.hopCheck.Test})
	return nil
}

// setHopCheckRules makes tests and checks use the rules that the node applies to mail.
func (n *node) setHopCheckRules(f *config.File, r delivery.Rules, rewrites rewrite.Rules) {
	n.hopCheck.Set(hopcheck.Settings{File: f, Router: r.Router, TLS: r.TLS, Outgoing: r.Outgoing, Rewrites: rewrites})
}

// loginBudget returns the budget of failed logins that delivery, checks and alert mail share.
func (n *node) loginBudget() *limit.LoginBudget { return n.delivery.Hops().Sites.Logins() }

// deliveringPeers returns the names of the other running members that are not witnesses.
func (n *node) deliveringPeers() (names []string) {
	for _, m := range n.cluster.Nodes() {
		if m.Name != n.file.Node && m.Alive && !m.Witness {
			names = append(names, m.Name)
		}
	}
	return names
}
