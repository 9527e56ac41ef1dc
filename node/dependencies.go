package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"quorumta/cluster"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery"
	"quorumta/delivery/route"
	"quorumta/delivery/verify"
	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/node/readiness"
	"quorumta/policy/filter"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
)

// wireWithdrawal creates the monitor of the services that this node needs to accept mail.
func (n *node) wireWithdrawal() {
	probe := &dependencyProbe{
		cluster: n.cluster, queue: n.queue, delivery: n.delivery, resources: n.resources, filterMeters: n.filterMeters, callouts: n.callouts,
		tables: n.tables, logins: n.logins, routers: &n.routers, startConfig: n.startConfig, runningConfig: &n.runningConfig,
	}
	n.withdrawal = readiness.NewWithdrawalMonitor(readiness.WithdrawalOptions{
		Registry:      n.cluster,
		Call:          n.cluster.Call,
		Peers:         n.view.servingPeers,
		ServesClients: n.servesClients,
		Required:      probe.requiredDependencies,
		Probe:         probe.probeDependency,
		TrySample:     probe.trySample,
		Log:           n.log,
	})
	n.logins.OnError = n.withdrawal.ReportDeferral
}

// servingPeers returns the other full nodes that respond and are not about to stop.
func (n *clusterView) servingPeers() []string {
	var names []string
	for _, x := range n.cluster.Nodes() {
		if x.Name != n.cluster.Name() && x.Alive && !x.Witness && !x.Draining && !x.Leaving {
			names = append(names, x.Name)
		}
	}
	return names
}

// servesClients reports whether this node has listeners, is ready and accepts connections.
func (n *node) servesClients() bool {
	self, _ := n.cluster.Map().Member(n.cluster.Name())
	return !self.AcceptsNoMail && n.readiness.Check() == nil && n.resources.checkResources() == nil
}

// checkResources returns an error while this node refuses clients for lack of memory or file descriptors.
func (n *resourceGauges) checkResources() error {
	if n.memoryGauge.Low() || n.descriptorGauge.Low() {
		return errors.New("the node is refusing new clients")
	}
	return nil
}

// exhaustedResources returns the resources that this node has lacked for longer than a brief peak.
func (n *resourceGauges) exhaustedResources() (ids []errutil.Dependency) {
	if n.memoryGauge.Exhausted() {
		ids = append(ids, errutil.Dependency{Kind: errutil.DependencyResource, Name: "memory"})
	}
	if n.descriptorGauge.Exhausted() {
		ids = append(ids, errutil.Dependency{Kind: errutil.DependencyResource, Name: "file descriptors"})
	}
	return ids
}

// dependencyProbe checks the services that the running configuration needs to accept mail.
type dependencyProbe struct {
	cluster       *cluster.Node
	queue         *queue.Queue
	delivery      *delivery.Deliverer
	resources     *resourceGauges
	filterMeters  *filter.Meters
	callouts      *inbound.Callouts
	tables        *compile.TableCache
	logins        *compile.Logins
	routers       *atomic.Pointer[route.Table]
	startConfig   *config.File
	runningConfig *atomic.Pointer[config.File]
}

// requiredDependencies returns the exhausted resources, and the filters whose failure defers mail.
func (n *dependencyProbe) requiredDependencies() []errutil.Dependency {
	if self, _ := n.cluster.Map().Member(n.cluster.Name()); self.AcceptsNoMail || self.Witness {
		return nil
	}
	ids := n.resources.exhaustedResources()
	for _, f := range n.filterMeters.Chain() {
		if !f.FailOpen {
			ids = append(ids, errutil.Dependency{Kind: errutil.DependencyFilter, Name: f.Name})
		}
	}
	return ids
}

// probeDependency checks a service of the running configuration.
// Any regular answer counts as success, including "not found" and "wrong password".
func (n *dependencyProbe) probeDependency(ctx context.Context, id errutil.Dependency) error {
	switch id.Kind {
	case errutil.DependencyFilter:
		for _, f := range n.filterMeters.Chain() {
			if f.Name == id.Name {
				return f.Probe(ctx)
			}
		}
	case errutil.DependencyResource:
		return n.resources.checkResources()
	case errutil.DependencyLookup:
		return n.tables.Probe(ctx, id.Name)
	case errutil.DependencyAuthBackend:
		return n.logins.Probe(ctx, id.Name)
	case errutil.DependencyPolicyService:
		return n.callouts.Services.Probe(ctx, id.Name)
	}
	return errutil.ErrDependencyNotConfigured
}

// newSample returns a sample of a client's transaction.
func newSample(c event.Client, from, to string) readiness.Sample {
	return readiness.Sample{Listener: c.Listener, IP: c.IP, Helo: c.Helo, Login: c.Login, TLS: c.TLS != "", From: from, To: to}
}

// recordAccepted implements smtp.Options.OnAccepted.
func (n *sessionRecorder) recordAccepted(c event.Client, from, to mail.Address) {
	n.silence.RecordAccepted(c)
	n.withdrawal.Observe(newSample(c, from.String(), to.String()))
}

// sampleDeferred passes a rejection on to the withdrawal monitor if it is temporary. It ignores failed logins and the
// HTTP API.
func (n *sessionRecorder) sampleDeferred(r *smtp.Rejection) {
	if !strings.HasPrefix(r.Reply, "4") || r.Stage == "auth" || r.App != "" {
		return
	}
	s := newSample(r.Client, strings.TrimPrefix(r.From, "<>"), "")
	s.Reply = r.Reply
	if len(r.To) > 0 {
		s.To = r.To[0]
	}
	n.withdrawal.Observe(s)
}

// trySample runs a sample through the running configuration. It bypasses the caches of DNS answers and recipient
// callouts, which would hide a failure.
func (n *dependencyProbe) trySample(ctx context.Context, s readiness.Sample) readiness.SampleOutcome {
	f := n.runningConfig.Load()
	i := slices.IndexFunc(f.Listeners, func(l value.Listener) bool { return l.Name == s.Listener })
	if i < 0 {
		return readiness.SampleUnknown
	}
	resolver, err := compile.OpenResolver(f)
	if err != nil {
		return readiness.SampleUnknown
	}
	defer resolver.Close()
	callouts := *n.callouts // the cache of senders spares other organizations' servers
	callouts.Recipients = verify.New(n.delivery.CalloutOptions())
	o, err := inbound.New(f, inbound.ListenerSet{Configured: f.Listeners[i : i+1]}, inbound.Answers{
		Routers: n.routers.Load, Resolver: resolver, Callouts: &callouts, Now: n.queue.Now,
	})
	if err != nil {
		return readiness.SampleUnknown
	}
	o.Hostname = n.startConfig.Hostname // changing these needs a restart
	o.Postmaster = mail.Address(n.startConfig.Postmaster)
	o.Policy.Inspection.Filters = n.filterMeters.Chain()
	o.Listeners[0].Extensions = nil // the probe always announces SMTPUTF8
	return runSampleSession(ctx, o, f.ProviderProfiles(), s)
}
