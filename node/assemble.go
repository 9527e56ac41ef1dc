package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin"
	"quorumta/admin/webui/auth"
	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/failures"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/pressure"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/node/backup"
	"quorumta/node/certs"
	"quorumta/node/compile"
	"quorumta/node/readiness"
	"quorumta/policy/filter"
	"quorumta/queue"
	"quorumta/queue/state"
	"quorumta/queue/unconfirmed"
	"quorumta/security/clientlimit"
	"quorumta/smtp"
)

// storeMemoryBytes limits the memtables and caches of a node's stores, in bytes. With the C allocator they may use
// twice as much.
const storeMemoryBytes = 192 << 20

// wire creates the node's components in dependency order, without starting them.
func (n *node) wire() error {
	n.runningConfig.Store(n.startConfig)
	n.wireKeySource()
	if err := n.wireCluster(); err != nil {
		return err
	}
	n.env.Store(n.startConfig.Env())
	n.drainGraceNanos.Store(int64(n.startConfig.DrainGrace))
	spool := filepath.Join(n.startConfig.DataDir, "spool")
	if err := os.MkdirAll(spool, 0o700); err != nil {
		return fmt.Errorf("cannot create the spool directory: %w", err)
	}
	n.wireRetention()
	n.queue = queue.New(n.cluster, queue.Options{
		SubmitTimeout:   time.Duration(n.startConfig.SubmitWait),
		Retention:       n.queueRetention,
		IsTrustedClient: n.isOwnAddress,
		SpoolDir:        spool,
		UnconfirmedFile: filepath.Join(n.startConfig.DataDir, unconfirmed.FileName),
		IndexDir:        indexDir(n.startConfig),
		CompileFilter:   compile.MessageFilter(n.env.Load, time.Now),
		HoldInDoubt:     n.startConfig.InDoubt == "hold",
		FormatVersion:   n.formatVersion,
		Keys:            n.cluster.Keys(),
		OnLeaderRecords: n.logOutput.Recorder(),
		OnApplied: func(shard uint16, index uint64, records []state.Record, changes []state.Change) {
			n.records.Stats.OnApplied(shard, index, records, changes)
			n.pushes.RecordAppliedEntry(records)
		},
		Log:    n.log,
		Tracer: n.telemetry.Tracer("queue"),
		Meter:  n.telemetry.Meter("queue"),
	})
	n.admin = admin.NewServer(n.cluster, n.queue, n.beginDrain)
	n.backups = backup.NewService(n.cluster)
	n.backups.FloatingAddresses = n.floatingRouterIDs
	n.admin.SetCAAndBackup(n.caFingerprint, n.writeBackup)
	n.admin.SetLogger(n.log)
	n.admin.SetLocalStatus(n.localStatus)
	if err := errors.Join(n.wireRecords(), n.wirePushes(), n.wireCounters(), n.wireDomainCheck(), n.registerEncryptionMetrics()); err != nil {
		return err
	}
	if err := errors.Join(n.wireDrift(), n.wireNotifier(), n.wireDelivery(), n.wireFallback()); err != nil {
		return err
	}
	n.logins.OnFailed = n.pushes.RecordLoginFailure
	n.wireSites()
	n.wireExplain()
	n.wireBounce()
	n.wireWithdrawal()
	n.wireFloating()
	var err error
	n.readiness, err = readiness.New(n.observeReadiness, n.telemetry.Meter("node"))
	if err != nil {
		return err
	}
	n.telemetry.SetCaughtUp(readiness.NewCatchUp(n.startConfig.Node, n.readiness.Err, n.admin.Replication).Err)
	if err := n.wireSMTP(); err != nil {
		return err
	}
	n.wireApplications()
	n.webUI, err = newWebServices(webOptions{
		File: n.startConfig, Cluster: n.cluster, Admin: n.admin, TLS: n.listenerCerts.ServerConfig(n.startConfig.Web.Certificate), Logins: n.logins.Logins,
		Flow: n.mailFlow, DeadLetters: n.listDeadLetters, OldMail: n.newOldMailScanner(), Shortage: n.shortage, Floating: n.floatingAddress,
		Activity: n.activity, ExpectedApplications: n.expectedApplications, Meter: n.telemetry.Meter("node"),
		ConnectionGuard: n.connectionGuard(), Lockouts: &n.lockouts, LoginGuard: func() auth.LockoutTracker { return n.loginGuard.Load() },
		Gather: n.telemetry.Gather, Log: n.log,
	})
	return err
}

// indexDir returns the directory of the search index, or "" for a witness.
func indexDir(f *config.File) string {
	if f.Cluster.Witness {
		return ""
	}
	return filepath.Join(f.DataDir, "index")
}

// wireDelivery creates the deliverer and its dependencies, including the pressure gauges and callouts.
func (n *node) wireDelivery() error {
	f := n.startConfig
	n.loopGuard = route.NewLoopGuard(route.LoopGuardOptions{
		Name:      f.Node,
		Listeners: func() []net.Addr { return n.smtp.Addresses() },
		Members:   n.memberAddresses,
		QueryMember: func(ctx context.Context, member string) ([]netip.AddrPort, error) {
			return callListeners.Call(ctx, n.cluster.Call, member, struct{}{})
		},
	})
	failures := n.wireFailureTable()
	callListeners.Handle(n.cluster, func(context.Context, struct{}) ([]netip.AddrPort, error) { return n.loopGuard.LocalAddresses() })
	var err error
	n.outboundTLS, err = newOutboundTLS(n.queue, n.log, n.telemetry.Meter("delivery"))
	if err != nil {
		return err
	}
	if err := n.wireTokens(); err != nil {
		return err
	}
	first, err := n.installDeliveryRules(f)
	if err != nil {
		return err
	}
	n.memoryOptions.Log = n.log
	n.memoryOptions.Meter = n.telemetry.Meter("memory")
	n.memoryGauge, err = pressure.NewMemoryMonitor(n.memoryOptions)
	if err != nil {
		return err
	}
	n.descriptorGauge, err = pressure.NewFileMonitor(n.log, n.telemetry.Meter("files"))
	if err != nil {
		return err
	}
	n.delivery, err = delivery.New(delivery.Options{
		Process:        n.queue.Process(),
		Queue:          n.queue,
		Domains:        mail.RelayDomains(f.Hostname),
		Accounts:       func(login string) []string { return n.logins.AllAccountNames(login, mail.RelayDomains(f.Hostname)) },
		Rules:          first,
		Peers:          n.cluster,
		LoopGuard:      n.loopGuard,
		Failures:       failures,
		Flow:           n.mailFlow,
		Sites:          site.Options{SMTP: compile.SMTPClientOptions(f), Permit: n.connectionPermit, Tokens: n.oauthTokens, Transcripts: n.admin.Transcripts(), Dial: n.machine.nextHopDialer()},
		Unsuppress:     n.endMistakenSuppression,
		ReserveWarmUp:  n.counters.Reserve,
		MayDeliver:     n.mayDeliver,
		ConfigLoaded:   n.configured,
		MemoryPressure: func() bool { return n.memoryGauge.Low() || n.descriptorGauge.Low() },
		Log:            n.log,
		Tracer:         n.telemetry.Tracer("delivery"),
		Meter:          n.telemetry.Meter("delivery"),

		Propagator: n.telemetry.Propagator(),
	})
	if err != nil {
		return err
	}
	if err := n.wireHopCheck(first); err != nil {
		return err
	}
	hops := n.delivery.CalloutOptions()
	hops.SharedCache = n.counters
	n.callouts, err = n.newCallouts(f, hops, n.loopGuard.MemberAt)
	return err
}

// wireFailureTable creates the table of failing hosts, which the nodes share through callFailures.
func (n *node) wireFailureTable() *failures.Table {
	failureTable := failures.New(failures.Options{
		Name: n.startConfig.Node,
		Now:  n.queue.Now,
		OtherMembers: func() []string {
			others := n.memberAddresses()
			delete(others, n.startConfig.Node)
			return slices.Collect(maps.Keys(others))
		},
		Send: func(ctx context.Context, member string, b failures.Batch) (failures.Batch, error) {
			return callFailures.Call(ctx, n.cluster.Call, member, b)
		},
	})
	callFailures.Handle(n.cluster, failureTable.HandleBatch)
	return failureTable
}

// callFailures is the RPC that exchanges host failures and recoveries.
const callFailures rpc.Method[failures.Batch, failures.Batch] = "delivery.failures"

// connectionPermit returns this node's leased share of a cluster-wide connection limit.
func (n *node) connectionPermit(key string, connections int) site.Permit {
	return n.queue.Permit(key, connections)
}

// callListeners is the RPC that returns a member's SMTP addresses.
const callListeners rpc.Method[struct{}, []netip.AddrPort] = "relay.listeners"

// memberAddresses maps each member's name to its cluster address.
func (n *node) memberAddresses() map[string]string {
	members := map[string]string{}
	for _, m := range n.cluster.Nodes() {
		members[m.Name] = m.Address
	}
	return members
}

// mayDeliver reports whether the disk is healthy and this node still leads shard in term, with a valid lease
// and an intact state. A cordoned node leaves the mail to its successor.
func (n *node) mayDeliver(shard uint16, term uint64) bool {
	leaderTerm, ok := n.cluster.Term(shard)
	return ok && leaderTerm == term && n.cluster.Healthy() && !n.cluster.Yields(shard)
}

// wireSMTP creates the SMTP server, its certificates and the application API port.
func (n *node) wireSMTP() error {
	f := n.startConfig
	listeners := n.listeners.Load()
	rules, err := n.buildInboundPolicy(f, listeners)
	if err != nil {
		return err
	}
	n.filterMeters, err = filter.NewMeters(n.telemetry.Meter("filter"))
	if err != nil {
		return err
	}
	n.filterMeters.Watch(rules.Inspection.Filters)
	rules.Logins = n.installLoginGuard(rules.Rates)
	n.admin.SetNameResolver(n.resolver.LookupAddr)
	o := smtp.Options{
		Fallback:           fallbackStore{n.fallback},
		Queue:              n.queue,
		Hostname:           f.Hostname,
		Limits:             smtpLimits(f),
		Policy:             rules,
		Postmaster:         mail.Address(f.Postmaster),
		Listen:             n.listenerOpener(listeners),
		LookupReverse:      n.resolver.LookupAddr,
		MemoryPressure:     n.memoryGauge.Low,
		DescriptorPressure: n.descriptorGauge.Overloaded,
		Unready:            n.rejectsConnections,
		Outage:             n.readiness.OutageWait,
		AwaitPolicy:        n.awaitPolicy,
		OnAccepted:         n.sampleAccepted,
		OnRejected:         n.recordRejection,
		OnSessionFailed:    n.recordFailedSession,
		OnDiscarded:        n.recordDiscard,
		Transcripts:        n.admin.Transcripts(),
		OnPolicyError:      n.withdrawal.ReportDeferral,
		Activity:           activityRecorder{n},
		Flow:               n.mailFlow,
		IsSuppressed:       suppressionChecker(n.queue),
		Now:                n.queue.Now,
		Log:                n.log,
		Tracer:             n.telemetry.Tracer("smtp"),
		Propagator:         n.telemetry.Propagator(),
		Meter:              n.telemetry.Meter("smtp"),
	}
	if err := n.wireACME(); err != nil {
		return err
	}
	n.listenerCerts, err = certs.LoadListeners(f, n.acmeCerts, n.log)
	if err != nil {
		return err
	}
	o.Listeners = n.smtpListeners(f, listeners)
	n.smtp, err = smtp.New(o)
	if err != nil {
		return err
	}
	if err := n.registerOpenRelayMetric(); err != nil {
		return err
	}
	n.apiListener, err = openAPIListener(apiListenerOptions{
		File: f, Node: n.cluster, Queue: n.queue, Admin: n.admin, Logins: n.logins, Connect: n.smtp.Connect, Env: n.env.Load,
		Providers: n.delivery.ProviderProfiles, TLS: n.listenerCerts.ListenerConfig, Guard: n.connectionGuard(), Lockouts: &n.lockouts, Log: n.log, Meter: n.telemetry.Meter("api"),
		Tracer: n.telemetry.Tracer("api"), Propagator: n.telemetry.Propagator(), OnKeyChecked: n.recordKeyCheck,
	})
	return err
}

// connectionGuard returns the overload protection shared by all non-SMTP listeners.
func (n *node) connectionGuard() clientlimit.Guard {
	return clientlimit.Guard{Overloaded: n.descriptorGauge.Overloaded, Log: n.log, Meter: n.telemetry.Meter("clients")}
}

// registerNodeExpiryMetric exports the time until the node's cluster certificate expires.
func (n *node) registerNodeExpiryMetric() error {
	_, err := n.telemetry.Meter("raft").Int64ObservableGauge("quorumta_raft_certificate_expiry",
		metric.WithUnit("s"), metric.WithDescription("Time until the node's certificate expires"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(time.Until(n.clusterCert.Expires()).Seconds()))
			return nil
		}))
	return err
}
