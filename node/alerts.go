package node

import (
	"context"
	"path/filepath"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/site"
	"quorumta/node/notify"
	"quorumta/toolchain/compile"
)

// wireNotifier creates the sender of alert notifications.
func (n *node) wireNotifier() (err error) {
	n.notifier, err = notify.New(notify.Options{
		Node: n.startConfig.Node,
		Alerts: func() ([]api.Alert, bool) {
			all, complete := n.webUI.Alerts()
			return all, complete && !n.draining.Load()
		},
		Impact:      func(ctx context.Context) string { return n.admin.Reporter.CriticalVerdict(ctx) },
		AcceptsMail: func() bool { return n.readiness.Err() == nil },
		Peers:       n.view.notifierPeers,
		Call:        n.cluster.Call,
		Registry:    n.cluster,
		File:        filepath.Join(n.startConfig.DataDir, notify.LedgerFile),
		Log:         n.log,
		Meter:       n.telemetry.Meter("alert"),
	})
	return err
}

// shortage implements alert.Options.Shortage.
func (n *node) shortage() alert.Shortage {
	s := alert.Shortage{Memory: n.resources.memoryGauge.Exhausted(), Descriptors: n.resources.descriptorGauge.Exhausted()}
	if !s.Memory && !s.Descriptors {
		return s
	}
	if self, _ := n.cluster.Map().Member(n.cluster.Name()); self.AcceptsNoMail || self.Witness { // it has no clients
		return alert.Shortage{}
	}
	s.Withdrawn = n.readiness.Check() != nil
	return s
}

// notifierPeers returns the other members.
func (n *clusterView) notifierPeers() (peers []notify.Peer) {
	for _, m := range n.cluster.Nodes() {
		if m.Name != n.cluster.Name() {
			peers = append(peers, notify.Peer{Name: m.Name, Alive: m.Alive, Witness: m.Witness})
		}
	}
	return peers
}

// configureNotifier applies f to alerts and their channels. r holds the delivery rules of f.
func (n *node) configureNotifier(f *config.File, r delivery.Rules) {
	sender := &notify.DirectSender{
		Router: r.Router, Transports: r.Transports, TLS: r.TLS, Outgoing: r.Outgoing, LoginBudget: n.loginBudget,
		Sites: site.Options{SMTP: compile.SMTPClientOptions(n.startConfig), Tokens: n.oauthTokens, Dial: n.machine.nextHopDialer()},
	}
	env := notify.Environment{SendRouted: sender.Send, Submit: sender.Submit, MemberAt: n.loopGuard.MemberAt, Start: n.startCommand}
	if n.machine.network != nil {
		env.Dial = n.machine.network.Dial
	}
	if n.startConfig.Web.Listen != "" {
		env.WebURL = webURL(n.startConfig)
	}
	for _, configErr := range notify.CheckFiles(f) {
		n.log.Error("configuration problem; this node cannot send some alert notifications", "fault", configErr.String())
	}
	n.notifier.Configure(notify.NewSettings(f, env))
	n.activity.clearChangedRateAlerts(f)
}
