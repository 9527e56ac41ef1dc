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

	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/failures"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/node/backup"
	"quorumta/node/certs"
	"quorumta/node/readiness"
	"quorumta/policy/applications"
	"quorumta/policy/filter"
	"quorumta/queue"
	"quorumta/queue/state"
	"quorumta/queue/unconfirmed"
	"quorumta/security/clientlimit"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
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
	n.view = &clusterView{cluster: n.cluster}
	n.env.Store(n.startConfig.Env())
	n.drainGraceNanos.Store(int64(n.startConfig.DrainGrace))
	spool := filepath.Join(n.startConfig.DataDir, "spool")
	if err := os.MkdirAll(spool, 0o700); err != nil {
		return fmt.Errorf("cannot create the spool directory: %w", err)
	}
	n.wireRetention()
	n.wireSilence()
	n.queue = queue.New(n.cluster, queue.Options{
		SubmitTimeout:   time.Duration(n.startConfig.SubmitWait),
		Retention:       n.retention.queueRetention,
		IsTrustedClient: n.isOwnAddress,
		SpoolDir:        spool,
		UnconfirmedFile: filepath.Join(n.startConfig.DataDir, unconfirmed.FileName),
		DecisionsFS:     n.dataFS(),
		DecisionsFile:   decisionsFile(n.startConfig),
		IndexDir:        indexDir(n.startConfig),
		CompileFilter:   compile.MessageFilter(n.env.Load, time.Now),
		HoldInDoubt:     n.startConfig.InDoubt == "hold",
		FormatVersion:   n.view.formatVersion,
		Keys:            n.cluster.Keys(),
		OnLeaderRecords: n.logOutput.Recorder(),
		OnReleased:      n.silence.RecordRelease,
		OnApplied: func(shard uint16, index uint64, records []state.Record, changes []state.Change) {
			n.records.Stats.OnApplied(shard, index, records, changes)
			n.pushes.RecordAppliedEntry(records)
		},
		Log:    n.log,
		Tracer: n.telemetry.Tracer("queue"),
		Meter:  n.telemetry.Meter("queue"),
	})
	n.backups = backup.NewService(n.cluster)
	n.backups.FloatingAddresses = n.floatingRouterIDs
	if err := errors.Join(n.wireRecords(), n.wirePushes(), n.wireCounters(), n.wireDomainCheck(), n.registerEncryptionMetrics()); err != nil {
		return err
	}
	n.wireConfigGate()
	n.wireAppCredentials()
	if err := errors.Join(n.wireDrift(), n.wireNotifier(), n.wireFallback(), n.wireDelivery()); err != nil {
		return err
	}
	n.logins.OnFailed = n.pushes.RecordLoginFailure
	var err error
	n.filterMeters, err = filter.NewMeters(n.telemetry.Meter("filter"))
	if err != nil {
		return err
	}
	n.wireWithdrawal()
	n.wireFloating()
	n.wireJoins()
	n.readiness, err = readiness.New(n.observeReadiness, n.telemetry.Meter("node"))
	if err != nil {
		return err
	}
	if err := n.wireSMTP(); err != nil {
		return err
	}
	return n.wireOperatorServices()
}

// decisionsFile returns the path of the saved suspensions and suppressions, or "" for a witness.
func decisionsFile(f *config.File) string {
	if f.Cluster.Witness {
		return ""
	}
	return filepath.Join(f.DataDir, "decisions")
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
		Members:   n.view.memberAddresses,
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
	n.resources, err = newResourceGauges(n.memoryOptions, n.telemetry)
	if err != nil {
		return err
	}
	n.delivery, err = delivery.New(delivery.Options{
		Process:   n.queue.Process(),
		Queue:     n.queue,
		Domains:   mail.RelayDomains(f.Hostname),
		Accounts:  func(login string) []string { return n.logins.AllAccountNames(login, mail.RelayDomains(f.Hostname)) },
		Rules:     first,
		Peers:     n.cluster,
		LoopGuard: n.loopGuard,
		Failures:  failures,
		Flow:      n.mailFlow,
		Sites: site.Options{
			SMTP: compile.SMTPClientOptions(f), Permit: n.connectionPermit, Tokens: n.oauthTokens, Transcripts: &n.transcripts, Dial: n.machine.nextHopDialer(),
		},
		Unsuppress:     n.endMistakenSuppression,
		ReserveWarmUp:  n.counters.Reserve,
		MayDeliver:     n.view.mayDeliver,
		ConfigLoaded:   n.configGate.configWait.configured,
		MemoryPressure: func() bool { return n.resources.memoryGauge.Low() || n.resources.descriptorGauge.Low() },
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
	n.callouts, err = inbound.NewCallouts(f, hops, route.Options{Resolver: n.resolver, MemberAt: n.loopGuard.MemberAt})
	return err
}

// wireFailureTable creates the table of failing hosts, which the nodes share through callFailures.
func (n *node) wireFailureTable() *failures.Table {
	failureTable := failures.New(failures.Options{
		Name: n.startConfig.Node,
		Now:  n.queue.Now,
		OtherMembers: func() []string {
			others := n.view.memberAddresses()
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
func (n *clusterView) memberAddresses() map[string]string {
	members := map[string]string{}
	for _, m := range n.cluster.Nodes() {
		members[m.Name] = m.Address
	}
	return members
}

// mayDeliver reports whether the disk is healthy and this node still leads shard in term, with a valid lease
// and an intact state. A cordoned node leaves the mail to its successor.
func (n *clusterView) mayDeliver(shard uint16, term uint64) bool {
	leaderTerm, ok := n.cluster.Term(shard)
	return ok && leaderTerm == term && n.cluster.Healthy() && !n.cluster.Yields(shard)
}

// wireSMTP creates the SMTP server and its certificates.
func (n *node) wireSMTP() error {
	f := n.startConfig
	listeners := n.listeners.Load()
	o, err := n.buildInbound(f, listeners)
	if err != nil {
		return err
	}
	n.filterMeters.Watch(o.Policy.Inspection.Filters)
	o.Policy.Logins = n.installLoginGuard(o.Policy.Rates)
	sessions := &sessionRecorder{
		records: n.records, activity: n.activity, cluster: n.cluster, pushes: n.pushes.Manager, withdrawal: n.withdrawal, silence: n.silence, drops: n.drops,
	}
	o.Fallback = fallbackStore{n.fallback}
	o.Queue = n.queue
	o.Credentials = n.appCredentials
	o.Listen = n.listenerOpener(listeners)
	o.MemoryPressure = n.resources.memoryGauge.Low
	o.DescriptorPressure = n.resources.descriptorGauge.Overloaded
	o.Unready = n.rejectsConnections
	o.Outage = n.outageWait
	o.AwaitPolicy = n.configGate.awaitPolicy
	o.OnAccepted = sessions.recordAccepted
	o.OnRejected = sessions.recordRejection
	o.OnSessionFailed = sessions.recordFailedSession
	o.OnDiscarded = sessions.recordDiscard
	o.Transcripts = &n.transcripts
	o.OnPolicyError = n.withdrawal.ReportDeferral
	o.Activity = n.activity
	o.Flow = n.mailFlow
	o.IsSuppressed = suppressionChecker(n.queue)
	o.Tracer = n.telemetry.Tracer("smtp")
	o.Propagator = n.telemetry.Propagator()
	o.Meter = n.telemetry.Meter("smtp")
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
	return n.registerOpenRelayMetric()
}

// wireAPIListener opens the application API port, if one is configured.
func (n *node) wireAPIListener() (err error) {
	n.apiListener, err = openAPIListener(apiListenerOptions{
		File: n.startConfig, Node: n.cluster, Queue: n.queue, Admin: n.admin, Logins: n.logins, Connect: n.smtp.Connect, Env: n.env.Load,
		Providers: n.delivery.ProviderProfiles, TLS: n.listenerCerts.ListenerConfig,
		Guard: n.resources.connectionGuard(), Lockouts: &n.lockouts, Log: n.log, Meter: n.telemetry.Meter("api"),
		Tracer: n.telemetry.Tracer("api"), Propagator: n.telemetry.Propagator(), OnKeyUsed: n.activity.RecordKeyUse,
		OnKeyChecked: n.activity.recordKeyCheck, AwaitPolicy: n.configGate.awaitPolicy,
		Fallback: n.fallback, IsSilent: n.isSilent, Discards: n.records.Discards, Config: n.runningConfig.Load,
		Credentials: n.appCredentials, Entries: func() *applications.Set { return n.runningConfig.Load().ApplicationSet() },
	})
	return err
}

// connectionGuard returns the overload protection shared by all non-SMTP listeners.
func (n *resourceGauges) connectionGuard() clientlimit.Guard {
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
