package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/verify"
	"quorumta/dns"
	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/node/compile"
	"quorumta/node/readiness"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// wireWithdrawal creates the monitor of the services that this node needs to accept mail.
func (n *node) wireWithdrawal() {
	n.withdrawal = readiness.NewWithdrawalMonitor(readiness.WithdrawalOptions{
		Registry:      n.cluster,
		Call:          n.cluster.Call,
		Peers:         n.servingPeers,
		ServesClients: n.servesClients,
		Required:      n.requiredDependencies,
		Probe:         n.probeDependency,
		TrySample:     n.trySample,
		Log:           n.log,
	})
	n.logins.OnError = n.withdrawal.ReportDeferral
}

// servingPeers returns the other full nodes that respond and are not about to stop.
func (n *node) servingPeers() []string {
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
	return !self.AcceptsNoMail && n.readiness.Check() == nil && n.checkResources() == nil
}

// checkResources returns an error while this node refuses clients for lack of memory or file descriptors.
func (n *node) checkResources() error {
	if n.memoryGauge.Low() || n.descriptorGauge.Low() {
		return errors.New("the node is refusing new clients")
	}
	return nil
}

// exhaustedResources returns the resources that this node has lacked for longer than a brief peak.
func (n *node) exhaustedResources() (ids []errutil.Dependency) {
	if n.memoryGauge.Exhausted() {
		ids = append(ids, errutil.Dependency{Kind: errutil.DependencyResource, Name: "memory"})
	}
	if n.descriptorGauge.Exhausted() {
		ids = append(ids, errutil.Dependency{Kind: errutil.DependencyResource, Name: "file descriptors"})
	}
	return ids
}

// requiredDependencies returns the exhausted resources, and the filters whose failure defers mail.
func (n *node) requiredDependencies() []errutil.Dependency {
	if self, _ := n.cluster.Map().Member(n.cluster.Name()); self.AcceptsNoMail || self.Witness {
		return nil
	}
	ids := n.exhaustedResources()
	for _, f := range n.filterMeters.Chain() {
		if !f.FailOpen {
			ids = append(ids, errutil.Dependency{Kind: errutil.DependencyFilter, Name: f.Name})
		}
	}
	return ids
}

// probeDependency checks a service of the running configuration.
// Any regular answer counts as success, including "not found" and "wrong password".
func (n *node) probeDependency(ctx context.Context, id errutil.Dependency) error {
	switch id.Kind {
	case errutil.DependencyFilter:
		for _, f := range n.filterMeters.Chain() {
			if f.Name == id.Name {
				return f.Probe(ctx)
			}
		}
	case errutil.DependencyResource:
		return n.checkResources()
	case errutil.DependencyLookup:
		return n.tables.Probe(ctx, id.Name)
	case errutil.DependencyAuthBackend:
		return n.logins.Probe(ctx, id.Name)
	case errutil.DependencyPolicyService:
		return n.callouts.services.Probe(ctx, id.Name)
	}
	return errutil.ErrDependencyNotConfigured
}

// newSample returns a sample of a client's transaction.
func newSample(c event.Client, from, to string) readiness.Sample {
	return readiness.Sample{Listener: c.Listener, IP: c.IP, Helo: c.Helo, Login: c.Login, TLS: c.TLS != "", From: from, To: to}
}

// sampleAccepted implements smtp.Options.OnAccepted.
func (n *node) sampleAccepted(c event.Client, from, to mail.Address) {
	n.withdrawal.Observe(newSample(c, from.String(), to.String()))
}

// sampleDeferred passes a rejection on to the withdrawal monitor if it is temporary. It ignores failed logins and the
// HTTP API.
func (n *node) sampleDeferred(r *smtp.Rejection) {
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
func (n *node) trySample(ctx context.Context, s readiness.Sample) readiness.SampleOutcome {
	f := n.runningConfig.Load()
	i := slices.IndexFunc(f.Listeners, func(l value.Listener) bool { return l.Name == s.Listener })
	if i < 0 {
		return readiness.SampleUnknown
	}
	settings, err := compile.DNS(f)
	if err != nil {
		return readiness.SampleUnknown
	}
	resolver, err := dns.New(settings, 0, noop.Meter{})
	if err != nil {
		return readiness.SampleUnknown
	}
	defer resolver.Close()
	log := slog.New(slog.DiscardHandler)
	p, err := n.buildSamplePolicy(f, resolver, log)
	if err != nil {
		return readiness.SampleUnknown
	}
	l := toSMTPListener(f, &f.Listeners[i])
	return runSampleSession(ctx, smtp.Options{
		Hostname: n.startConfig.Hostname, Postmaster: mail.Address(n.startConfig.Postmaster), Limits: smtpLimits(f), Policy: p,
		Listeners:     []smtp.Listener{{Name: l.Name, TLS: smtp.TLSOff, Submission: l.Submission, Options: l.Options}},
		LookupReverse: resolver.LookupAddr, Log: log,
	}, f.ProviderProfiles(), s)
}

// buildSamplePolicy is like buildInboundPolicy, but leaves out rate limits and greylisting.
func (n *node) buildSamplePolicy(f *config.File, resolver *dns.Resolver, log *slog.Logger) (smtp.Policy, error) {
	p, err := compilePolicy(f)
	if err != nil {
		return p, err
	}
	p.Inspection, err = buildInspection(f, resolver, n.queue.Now, log)
	if err != nil {
		return p, err
	}
	p.Inspection.Filters = n.filterMeters.Chain()
	p.Inspection.Routers = func() smtp.Routers { return n.routers.Load() }
	p.ClientNames = compile.UsesClientName(f)
	clients := &callouts{hops: verify.New(n.delivery.CalloutOptions()), services: n.callouts.services}
	p.Sources = newPolicySources(resolver, p.Rewrites, n.routers.Load, clients, log)
	p.Sources.SenderVerified = n.callouts.hops.VerifySender // the cache spares other organizations' servers
	p.Sources.RateUsage = func(context.Context, string, *policy.Input) (int64, error) { return 0, nil }
	return p, nil
}

// annotateLookupFailures wraps a query that runs the routers, so that its error names the lookup that failed. Routers
// return only a reply. Their tables are queried with ctx, and their conditions through facts.Queries.
func annotateLookupFailures[T any](query func(context.Context, *policy.Input) (T, error)) func(context.Context, *policy.Input) (T, error) {
	return func(ctx context.Context, facts *policy.Input) (T, error) {
		earlier := len(facts.Queries.Completed())
		recorded, recorder := errutil.RecordDependencies(ctx)
		result, err := query(recorded, facts)
		if err == nil {
			return result, nil
		}
		if id, ok := recorder.Last(); ok {
			return result, errutil.WrapDependency(ctx, id, err)
		}
		for _, q := range facts.Queries.Completed()[earlier:] {
			if id, ok := errutil.FailedDependency(q.Err); ok {
				return result, errutil.WrapDependency(ctx, id, err)
			}
		}
		return result, err
	}
}
