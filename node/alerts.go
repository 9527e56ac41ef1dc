package node

import (
	"path/filepath"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/site"
	"quorumta/node/compile"
	"quorumta/node/notify"
)

// wireNotifier creates the sender of alert notifications.
func (n *node) wireNotifier() (err error) {
	n.notifier, err = notify.New(notify.Options{
		Node: n.file.Node,
		Alerts: func() ([]api.Alert, bool) {
			all, complete := n.webUI.Alerts()
			return all, complete && !n.draining.Load()
		},
		Verdict:     n.admin.CriticalVerdict,
		AcceptsMail: func() bool { return n.readiness.Err() == nil },
		Peers:       n.notifierPeers,
		Call:        n.cluster.Call,
		Registry:    n.cluster,
		File:        filepath.Join(n.file.Data, notify.LedgerFile),
		Log:         n.log,
		Meter:       n.telemetry.Meter("alert"),
	})
	n.admin.SetAlertTester(n.notifier.Test)
	n.admin.OnRateReset(n.liftResetQuota)
	return err
}

// shortage implements alert.Options.Shortage.
func (n *node) shortage() alert.Shortage {
	s := alert.Shortage{Memory: n.memory.Exhausted(), Files: n.files.Exhausted()}
	if !s.Memory && !s.Files {
		return s
	}
	if self, _ := n.cluster.Map().Member(n.cluster.Name()); self.Quiet || self.Witness { // it has no clients
		return alert.Shortage{}
	}
	s.Withdrawn = n.readiness.Check() != nil
	return s
}

// notifierPeers returns the other members.
func (n *node) notifierPeers() (peers []notify.Peer) {
	for _, m := range n.cluster.Nodes() {
		if m.Name != n.file.Node {
			peers = append(peers, notify.Peer{Name: m.Name, Alive: m.Alive, Witness: m.Witness})
		}
	}
	return peers
}

// configureNotifier applies f to alerts and their channels. r holds the delivery rules of f.
func (n *node) configureNotifier(f *config.File, r delivery.Rules) {
	sender := &notify.DirectSender{
		Router: r.Router, Transports: r.Transports, TLS: r.TLS, Outgoing: r.Outgoing, Logins: n.loginBudget,
		Sites: site.Options{SMTP: compile.SMTPClientOptions(n.file), Tokens: n.tokens, Dial: n.machine.nextHopDialer()},
	}
	env := notify.Environment{Route: sender.Send, Submit: sender.Submit, MemberAt: n.loopGuard.MemberAt, Start: n.startCommand}
	if n.machine.network != nil {
		env.Dial = n.machine.network.Dial
	}
	if n.file.Web.Listen != "" {
		env.WebURL = webURL(n.file)
	}
	for _, fault := range notify.CheckFiles(f) {
		n.log.Error("configuration problem; this node cannot send some alert notifications", "fault", fault.String())
	}
	n.notifier.Configure(notify.NewSettings(f, env))
	n.liftChangedQuotas(f)
}
