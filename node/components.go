package node

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/route"
	"quorumta/internal/encryption"
	"quorumta/internal/memo"
	"quorumta/internal/pressure"
	"quorumta/node/backup"
	"quorumta/node/certs"
	"quorumta/node/counters"
	"quorumta/node/domaincheck"
	"quorumta/node/hopcheck"
	"quorumta/node/notify"
	"quorumta/node/oauth"
	"quorumta/node/pki"
	"quorumta/node/readiness"
	"quorumta/node/recovery"
	"quorumta/node/rollout"
	"quorumta/node/setup"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/queue"
	"quorumta/queue/fallback"
	"quorumta/security/credential"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/telemetry"
	"quorumta/telemetry/mailflow"
	"quorumta/telemetry/transcript"
	"quorumta/toolchain/inbound"
)

// node holds the components of one node, grouped by subject.
type node struct {
	startConfig *config.File
	version     string
	machine     machine
	cluster     *cluster.Node
	view        *clusterView
	queue       *queue.Queue

	// These fields hold the components that accept mail.
	smtp *smtp.Server
	// fallback holds the mail of clients that never retry while the cluster cannot commit.
	fallback     *fallback.Queue
	fallbackGate *fallbackGate
	// readiness decides whether the node should be given new mail.
	readiness  *readiness.Monitor
	withdrawal *readiness.WithdrawalMonitor
	// floatingAddress observes the floating address.
	floatingAddress *readiness.FloatingMonitor
	// listeners holds the current listeners. A reload replaces them and signals listenersChanged.
	listeners        atomic.Pointer[listenerSet]
	listenersChanged chan struct{}
	// listenerCerts are the certificates presented to mail clients. acmeCerts manages those issued through
	// ACME.
	listenerCerts certs.Listeners
	acmeCerts     *certs.ACMEManager
	// apiListener is the HTTP API port, or nil.
	apiListener *apiListener
	// counters are the cluster-wide rate limit counters.
	counters counters.Shared
	// lockouts tracks failed logins, and loginGuard applies the failed-login rate limits.
	lockouts   login.Lockout
	loginGuard atomic.Pointer[counters.LoginGuard]
	// appCredentials holds the credentials of applications.
	appCredentials *credential.Store
	// filterMeters holds the filter metrics.
	filterMeters *filter.Meters
	// routers and callouts verify recipients before they are accepted.
	routers  atomic.Pointer[route.Table]
	callouts *inbound.Callouts

	// These fields hold the components that deliver mail.
	delivery *delivery.Deliverer
	ruleBuilder
	// loopGuard recognizes the addresses of the cluster's own listeners.
	loopGuard *route.LoopGuard
	// hopCheck tries next hops without sending mail.
	hopCheck *hopcheck.Checker
	// outboundTLS provides the outbound TLS policies.
	outboundTLS *outboundTLS
	// oauthTokens holds the OAuth tokens for next hops.
	oauthTokens *oauth.Manager

	// These fields hold the components that serve operators.
	admin   *admin.Server
	webUI   *webServices
	records admin.Records
	drops   *dropSearch
	// activity records what applications do, for the alerts about them.
	activity *activityRecorder
	// accounts lists the logins, API keys and web users, and audits their changes.
	accounts accountDirectory
	// transcripts records the SMTP sessions that an operator captures.
	transcripts transcript.Recorder
	// mailFlow holds the recent results of mail.
	mailFlow *mailflow.Tracker
	// retention holds the cluster's limits on how long data is retained.
	retention retentionLimits
	// backups serves backups, and backupWriter adds the node's settings.
	backups      *backup.Service
	backupWriter *backupWriter
	bouncer      *bouncer
	// notifier sends alert notifications.
	notifier *notify.Notifier
	// silence keeps a restored cluster from acting in the name of the original.
	silence *recovery.Silence

	// These fields identify the node within its cluster.
	//
	// clusterCert is the node's certificate, which caRotator renews. caFingerprint is the hash of the
	// configured CA certificate.
	credentials   clusterTLS
	clusterCert   *certs.Certificate
	caFingerprint [sha256.Size]byte
	caRotator     *pki.Rotator
	// joins admits other nodes.
	joins *joinService
	// keySource holds the keys for encryption at rest.
	keySource *encryption.KeyLoader

	// These fields hold the state that a reload replaces or compares against.
	//
	// loadedConfig is the most recently applied configuration. The goroutine that wires and reloads owns it.
	loadedConfig  *config.File
	reloadMetrics reloadMetrics
	// certificatesMatch says whether listenerCerts has the certificates of loadedConfig. It has the same owner.
	certificatesMatch bool
	// lastReload is the result of the last successful reload.
	lastReload atomic.Pointer[api.ReloadResponse]
	// runningConfig is the same configuration for other goroutines. drift compares its files with the other nodes'.
	runningConfig atomic.Pointer[config.File]
	drift         *rollout.DriftMonitor
	// tlsKeys caches the result of neededTLSKeys.
	tlsKeys atomic.Pointer[tlsKeys]
	// domainCheck checks the DNS records of our domains.
	domainCheck *domaincheck.Monitor
	// pushes handles cluster-wide configuration pushes.
	pushes pushState
	edits  editReporter
	// checker validates pushed configurations, and previews replays past mail through them.
	checker  *pushChecker
	previews *previewer
	// configGate delays mail until the node has the current configuration.
	configGate *configGate
	// env holds the networks and lists for expressions. drainGraceNanos is how long /readyz fails before the
	// listeners close.
	env             atomic.Pointer[policy.Env]
	drainGraceNanos atomic.Int64
	// minLogLevel is the lowest level that is logged.
	minLogLevel slog.LevelVar

	// These fields hold the node's log and telemetry.
	logOutput *nodeLog
	telemetry *telemetry.Telemetry
	log       *slog.Logger

	// These fields report memory and file descriptor pressure.
	resources *resourceGauges
	// memoryOptions configures memory. Only a node that has its own process steers the collector.
	memoryOptions pressure.MemoryOptions

	// These fields track the progress of a drain.
	//
	// drainRequested receives drain requests. draining makes /readyz fail. inboundStopped is set once the node accepts
	// no more mail and may leave the cluster.
	drainRequested chan struct{}
	draining       atomic.Bool
	inboundStopped atomic.Bool
	stopInboundMu  sync.Mutex // held while the listeners close
	// memo lets the steps of a configuration change share their parsed tables and expressions.
	memo memo.Store
}

// componentSpec declares a component. It has either run or serve.
type componentSpec struct {
	name  string // appears in the error if the component fails
	run   func(context.Context) error
	serve func(ctx context.Context, listening func()) error // later components start only once it listens
	phase stopPhase
	// beforeStart, unless nil, delays this component and all later ones until it returns.
	beforeStart func(context.Context)
}

// stopPhase is a step of the shutdown. The phases run in this order, so that a component stops before those that it uses.
type stopPhase int

const (
	stopHopCheck stopPhase = iota
	stopNotifier
	stopInbound
	stopDelivery // a drain runs this phase ahead of the others
	stopFallback
	stopTLSPolicies
	stopFileWatchers
	stopMaintenance
	stopCarryover
	stopRecords
	stopQueue
	stopCluster
	stopAdmin
	stopTelemetry
	stopWatchdog
	stopPhaseCount
)

// listComponents returns the components in the order in which they start. metrics is the metrics listener, or nil.
// The start is announced only if failures is still empty.
func (n *node) listComponents(metrics net.Listener, failures <-chan error) []componentSpec {
	carryover := setup.NewCarryover(n.cluster, n.startConfig.DataDir, n.log)
	serveMetrics := func(ctx context.Context) error {
		if metrics == nil {
			return nil
		}
		return n.telemetry.Serve(ctx, metrics, n.readiness.Err)
	}
	announceStart := func(context.Context) {
		if len(failures) == 0 {
			n.announceStart()
		}
	}
	return []componentSpec{
		{name: "log", run: n.logOutput.Run, phase: stopTelemetry},
		{name: "encryption keys", run: n.keySource.Run, phase: stopCluster},
		{name: "cluster", run: n.cluster.Run, phase: stopCluster},
		{name: "queue", run: n.queue.Run, phase: stopQueue},
		{name: "readiness", run: n.readiness.Run, phase: stopQueue, beforeStart: n.view.awaitMembership},
		{name: "dependencies", run: n.withdrawal.Run, phase: stopQueue},
		{name: "stats", run: n.records.Stats.Run, phase: stopQueue},
		{name: "refusals", run: n.records.Rejections.Run, phase: stopRecords},
		{name: "discards", run: n.records.Discards.Run, phase: stopQueue},
		{name: "audit", run: n.runAudit, phase: stopRecords},
		{name: "counters", run: n.counters.Run, phase: stopCluster},
		{name: "credentials", run: n.appCredentials.Run, phase: stopDelivery}, // it stores the last uses before a drain leaves the cluster
		{name: "catch-up", run: n.configGate.watchCatchUp, phase: stopFallback},
		{name: "delivery", run: n.delivery.Run, phase: stopDelivery},
		{name: "fallback queue", run: n.fallback.Run, phase: stopFallback},
		{name: "next hop check", run: n.unlessSilent(n.hopCheck.Run), phase: stopHopCheck},
		{name: "tls policies", run: n.unlessSilent(n.outboundTLS.Run), phase: stopTLSPolicies},
		{name: "tables", run: func(ctx context.Context) error { return n.tables.Watch(ctx, n.log) }, phase: stopFileWatchers},
		{name: "edits", run: n.watchFiles, phase: stopFileWatchers},
		{name: "inherited", run: carryover.Run, phase: stopCarryover},
		{name: "acme", run: carryover.RunAfter(n.acmeCerts.Run), phase: stopMaintenance},
		{name: "oauth", run: carryover.RunAfter(n.oauthTokens.Run), phase: stopCarryover},
		{name: "configuration", run: carryover.RunAfter(n.pushes.Run), phase: stopMaintenance},
		{name: "joins", run: carryover.RunAfter(n.joins.runJoinPreparation), phase: stopMaintenance},
		{name: "retention", run: carryover.RunAfter(n.retention.Run), phase: stopMaintenance},
		{name: "accounts", run: carryover.RunAfter(n.accounts.Run), phase: stopMaintenance},
		{name: "drift", run: n.drift.Run, phase: stopMaintenance},
		{name: "domain check", run: n.domainCheck.Run, phase: stopMaintenance},
		{name: "certificates", run: n.caRotator.RunRenewals, phase: stopMaintenance},
		{name: "admin", serve: n.serveAdmin, phase: stopAdmin},
		{name: "mailq", serve: n.serveMailq, phase: stopAdmin},
		{name: "set aside", run: n.sweepSetAside, phase: stopRecords},
		{name: "recovery", run: n.followRecovery, phase: stopRecords},
		{name: "floating address", run: n.floatingAddress.Run, phase: stopAdmin},
		{name: "view", serve: n.webUI.Serve, phase: stopAdmin},
		{name: "notifications", run: n.unlessSilent(n.notifier.Run), phase: stopNotifier},
		{name: "smtp", run: n.runInbound, phase: stopInbound}, // after admin and view, so that both are up once SMTP greets
		{name: "api", run: n.runSendAPI, phase: stopInbound},
		{name: "metrics", run: serveMetrics, phase: stopTelemetry},
		{name: "watchdog", run: n.runWatchdog, phase: stopWatchdog, beforeStart: announceStart},
	}
}
