package node

import (
	"quorumta/delivery"
	"quorumta/internal/admin"
	"quorumta/internal/config"
	"quorumta/internal/policy/rewrite"
	"quorumta/node/internal/hopcheck"
	"quorumta/node/rules"
)

// wireHopCheck sets up "test delivery" and the periodic check of next hops, with delivery's first rules.
func (n *node) wireHopCheck(first delivery.Rules) error {
	rewrites, err := rules.Rewrites(n.file)
	if err != nil {
		return err
	}
	_, _, suspensions := n.delivery.Sites()
	n.hopCheck, err = hopcheck.New(hopcheck.Options{
		Node: n.cluster, Queue: n.queue, Sites: n.delivery.Hops().Sites, Suspensions: suspensions, Log: n.log, Meter: n.telemetry.Meter("delivery"),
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
