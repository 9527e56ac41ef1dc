package node

import (
	"crypto/sha256"
	"log/slog"
	"sync"
	"sync/atomic"

	"quorumta/admin"
	"quorumta/admin/alert"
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
	"quorumta/node/retention"
	"quorumta/node/rollout"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/queue"
	"quorumta/queue/fallback"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/telemetry"
	"quorumta/telemetry/mailflow"
)

// node holds the components of one node, grouped by subject.
type node struct {
	startConfig *config.File
	version     string
	machine     machine
	cluster     *cluster.Node
	queue       *queue.Queue

	// These fields hold the components that accept mail.
	smtp *smtp.Server
	// fallback holds the mail of clients that never retry while the cluster cannot commit.
	fallback *fallback.Queue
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
	// filterMeters holds the filter metrics.
	filterMeters *filter.Meters
	// routers and callouts verify recipients before they are accepted.
	routers  atomic.Pointer[route.Table]
	callouts *callouts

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
	admin        *admin.Server
	adminOptions admin.Options
	webUI        *webServices
	records      admin.Records
	// activity records what applications do, for the alerts about them.
	activity *alert.Activity
	// mailFlow holds the recent results of mail.
	mailFlow *mailflow.Tracker
	// retention holds the cluster's limits on how long data is retained.
	retention *retention.Manager
	// backups serves backups.
	backups *backup.Service
	// notifier sends alert notifications.
	notifier *notify.Notifier

	// These fields identify the node within its cluster.
	//
	// clusterCert is the node's certificate, which authority renews. ca is the hash of the configured CA
	// certificate.
	clusterCert   *certs.Certificate
	caFingerprint [sha256.Size]byte
	caRotator     *pki.Rotator
	// keySource holds the keys for encryption at rest.
	keySource *encryption.KeyLoader

	// These fields hold the state that a reload replaces or compares against.
	//
	// loaded is the most recently applied configuration. The goroutine that wires and reloads owns it.
	loadedConfig  *config.File
	reloadMetrics reloadMetrics
	// certificatesMatch says whether listenerCerts has the certificates of loaded. It has the same owner.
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
	// configured is closed once the node may handle mail with its configuration. See watchCatchUp.
	configured chan struct{}
	// env holds the networks and lists for expressions. grace is how long /readyz fails before the listeners
	// close, in nanoseconds.
	env             atomic.Pointer[policy.Env]
	drainGraceNanos atomic.Int64
	// minLogLevel is the lowest level that is logged.
	minLogLevel slog.LevelVar

	// These fields hold the node's log and telemetry.
	logOutput *nodeLog
	telemetry *telemetry.Telemetry
	log       *slog.Logger

	// These fields report memory and file descriptor pressure.
	memoryGauge     *pressure.MemoryMonitor
	descriptorGauge *pressure.FileMonitor
	// memoryOptions configures memory. Only a node that has its own process steers the collector.
	memoryOptions pressure.MemoryOptions

	// These fields track the progress of a drain.
	//
	// drain receives drain requests. draining makes /readyz fail. inboundStopped is set once the node accepts
	// no more mail and may leave the cluster.
	drainRequested chan struct{}
	draining       atomic.Bool
	inboundStopped atomic.Bool
	stopInboundMu  sync.Mutex // held while the listeners close
	// memo lets the steps of a configuration change share their parsed tables and expressions.
	memo memo.Store
}
