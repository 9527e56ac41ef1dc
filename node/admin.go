package node

import (
	"context"

	"quorumta/admin"
	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/config"
	"quorumta/node/readiness"
	"quorumta/node/rollout"
	"quorumta/sendapi"
	"quorumta/toolchain/compile"
)

// wireOperatorServices creates the alert watcher, the admin server and its in-process clients: the API port and the web UI.
func (n *node) wireOperatorServices() error {
	sites := &admin.DeliverySites{Deliverer: n.delivery, Config: n.runningConfig.Load, FindSelectiveRouters: compile.SelectiveRouters}
	web := webOptions{
		File: n.startConfig, Cluster: n.cluster, Sites: sites, Destinations: admin.NewDestinations(n.cluster, n.queue, sites),
		TLS: n.listenerCerts.ServerConfig(n.startConfig.Web.Certificate), Logins: n.logins.Logins,
		Flow: n.mailFlow, OldMail: admin.NewOldMailScanner(n.cluster, n.queue, n.runningConfig.Load), Shortage: n.shortage, Floating: n.floatingAddress,
		DeadLetters: func(ctx context.Context) ([]alert.DeadLetter, error) {
			return admin.SummarizeDeadLetters(ctx, n.cluster, n.queue)
		},
		Activity: n.activity.Activity, ExpectedApplications: n.activity.expectedApplications, Meter: n.telemetry.Meter("node"),
		ConnectionGuard: n.resources.connectionGuard(), Lockouts: &n.lockouts, LoginGuard: func() auth.LockoutTracker { return n.loginGuard.Load() },
		ExpiringCredentials: n.appCredentials.Expiring, Gather: n.telemetry.Gather, Log: n.log,
	}
	n.webUI = newWebServices(web)
	watcher := rollout.NewAccountWatcher(n.pushes.Manager, n.records.Audit.Submit, n.webUI.recordLostGrants)
	n.accounts = newAccountDirectory(watcher, n.cluster, n.activity)
	n.wireAdmin(web.Destinations)
	n.wireImportRelay()
	n.telemetry.SetCaughtUp(readiness.NewCatchUp(n.startConfig.Node, n.readiness.Err, n.admin.Replication).Err)
	if err := n.wireAPIListener(); err != nil {
		return err
	}
	web.Admin = n.admin
	return n.webUI.enableWebUI(web)
}

// wireAdmin creates the admin server. All that it depends on must exist, except for the API port and the web UI server.
func (n *node) wireAdmin(destinations *admin.Destinations) {
	applications := &admin.ApplicationSources{
		Node: n.cluster, Counters: n.counters.Counters, Activity: n.activity.Activity, Config: n.runningConfig.Load,
		LocalAttempts:  func(name string) []api.WebhookAttempt { return n.apiListener.WebhookAttempts(name) },
		LocalKeys:      func() []api.Application { return n.apiListener.Applications() },
		DescribeStored: func(name string) api.Application { return sendapi.DescribeApplication(n.queue, name) },
	}
	applications.RegisterHandlers()
	pushes := n.pushes.Manager
	n.bouncer = newBouncer(n.cluster, n.delivery)
	n.backupWriter = &backupWriter{backups: n.backups, cluster: n.cluster, pushes: pushes, startConfig: n.startConfig, runningConfig: &n.runningConfig}
	survival := &survivalSwitch{
		fallback: n.fallback, fallbackGate: n.fallbackGate, cluster: n.cluster, queue: n.queue, pushes: pushes,
		readiness: n.readiness, floatingAddress: n.floatingAddress, draining: &n.draining, startConfig: n.startConfig,
	}
	ca := n.caRotator
	d := admin.Dependencies{
		Node: n.cluster, Queue: n.queue, Destinations: destinations, Records: n.records, Transcripts: &n.transcripts, Log: n.log,

		Explain:           newExplainer(n.cluster, n.delivery, n.log).explain,
		Bounce:            n.bouncer.bounce,
		Applications:      applications,
		Credentials:       n.appCredentials,
		Rates:             n.counters.AdminRates().ReportingResets(n.activity.clearResetRateAlerts),
		Domains:           admin.Domains{Parse: config.ParseDomain, Check: n.domainCheck.Check},
		DeliveryTests:     admin.DeliveryTests{Validate: n.hopCheck.Validate, Run: n.hopCheck.Test},
		ResolveName:       n.resolver.LookupAddr,
		NewClientExaminer: n.newClientExaminer,

		Configurations: admin.Configurations{
			Push: pushes.Push, Show: pushes.Show, Diff: pushes.Diff, List: pushes.List, Confirm: pushes.Confirm, Unconfirmed: pushes.Unconfirmed,
			Outdated: pushes.IsOutdated, Stage: pushes.Stage, Upload: pushes.Upload, Complete: pushes.CompleteCheckout,
			Preview: n.previews.previewImpact, Impact: n.previews.summarizeImpact,
		},
		Backup:       n.backupWriter.writeBackup,
		Survive:      survival.survive,
		TestAlert:    n.notifier.Test,
		Drain:        n.beginDrain,
		Reload:       n.reloadAndReport,
		SyncMap:      pushes.SyncMap,
		LocalStatus:  n.localStatus,
		Drift:        n.compareFiles,
		FillProblems: n.webUI.alerts.FillStatus,

		Authority:     admin.Authority{Sign: ca.Sign, CA: ca.NewestCA, Rotate: ca.Rotate, Renew: ca.Renew, Signers: ca.Signers},
		CAHash:        n.caFingerprint,
		Accounts:      admin.Accounts{List: n.accounts.list, DescribeCredential: n.accounts.describeCredential},
		LookupWebUser: n.webUI.lookupUser,
	}
	if n.startConfig.Web.Listen != "" {
		d.WebLink = func(name, role string) string {
			return webURL(n.startConfig) + n.webUI.authenticator.LoginLink(name, role)
		}
	}
	n.admin = admin.NewServer(d)
}

// serveAdmin serves the admin API until ctx ends. It calls listening once its socket and port are open.
func (n *node) serveAdmin(ctx context.Context, listening func()) error {
	f := &n.startConfig.Admin
	return n.admin.Serve(ctx, admin.Options{
		Socket: f.Socket, Listen: f.Listen, TLS: n.credentials.mutual, Guard: n.resources.connectionGuard(), Listening: listening,
	})
}

// serveMailq serves the public queue listing socket, if one is configured, until ctx ends. It calls listening once
// the socket is open.
func (n *node) serveMailq(ctx context.Context, listening func()) error {
	if n.startConfig.Admin.QueueSocket == "" {
		return nil
	}
	return n.admin.ServePublic(ctx, n.startConfig.Admin.QueueSocket, n.resources.connectionGuard(), listening)
}
