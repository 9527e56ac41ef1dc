// Package domaincheck compares a domain's DNS records with the way in which the cluster sends and receives its
// mail, and works out the records that correct them.
//
// Each full node describes itself in a profile: its source addresses, keys and certificates. The node that runs
// the check collects the profiles and judges them with the verifiers that it uses for other domains' mail. It
// bypasses the node's DNS cache, so that a correction shows at once.
//
// Whatever cannot be determined is unknown, and neither passes nor fails. A proposed record keeps what the existing
// one allows. Nothing is proposed from an internal view of a zone, or in place of a record that another server may need.
package domaincheck

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/delivery/outgoing"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

const (
	// methodProfile is the RPC that returns a node's profile.
	methodProfile rpc.Method[profileRequest, profile] = "domain.profile"
	// profileTimeout limits that RPC, and checkTimeout a whole check.
	profileTimeout = 15 * time.Second
	checkTimeout   = time.Minute
	// The first periodic check waits startDelay for the other nodes to start. One that does not pass is repeated
	// after retryInterval at the latest.
	startDelay    = 30 * time.Second
	retryInterval = 5 * time.Minute
	// maxChecks limits concurrent checks. Further ones wait.
	maxChecks = 4
)

// Cluster is the part of *cluster.Node that a Monitor uses.
type Cluster interface {
	Nodes() []health.NodeStatus
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
	Handle(method string, h wire.Handler)
}

// Options configures a Monitor.
type Options struct {
	Node Cluster
	// Hostname is the host name with which the node was started.
	Hostname string
	// Listeners returns the running SMTP listeners.
	Listeners func() []Listener
	Log       *slog.Logger
	Meter     metric.Meter
}

// Listener is an SMTP listener. TLS is nil if it has no certificate.
type Listener struct {
	Settings value.Listener
	TLS      *tls.Config
}

// Settings are the running configuration and the rules compiled from it.
type Settings struct {
	File     *config.File
	Outgoing *outgoing.Rules
	// BounceAuthor returns the From address of a DSN.
	BounceAuthor func() mail.Address
}

// Monitor checks domains on request, and those in domain_check.domains periodically. It is safe for concurrent use.
type Monitor struct {
	o        Options
	host     host
	settings atomic.Pointer[Settings]
	// reloaded signals new settings, and running holds a value for each check in progress.
	reloaded, slots chan struct{}

	mu sync.Mutex // guards latest
	// latest holds the state of the configured domains that have been checked.
	latest map[string]domainStatus
}

// domainStatus is what the metrics show of a domain.
type domainStatus struct {
	// errors counts the errors by check.
	errors     map[string]int
	incomplete bool
}

// New returns a Monitor, and registers its RPC and its metrics. Set must be called before the node runs.
func New(o Options) (*Monitor, error) {
	m := &Monitor{o: o, host: localHost(), reloaded: make(chan struct{}, 1), slots: make(chan struct{}, maxChecks), latest: map[string]domainStatus{}}
	methodProfile.Handle(rpc.RegistryFor(o.Node), m.profile)
	_, err := o.Meter.Int64ObservableGauge("quorumta_domain_check_errors",
		metric.WithDescription("Errors in the DNS records of each entry of domain_check.domains. An error remains until a complete check does not find it; by domain, check"),
		metric.WithInt64Callback(m.observeErrors))
	if err != nil {
		return m, err
	}
	_, err = o.Meter.Int64ObservableGauge("quorumta_domain_check_incomplete",
		metric.WithDescription("1 if a node or a server did not respond during the latest check of a domain; by domain"),
		metric.WithInt64Callback(m.observeIncomplete))
	return m, err
}

// Configure applies new settings. After a reload, the configured domains are checked at once.
func (m *Monitor) Configure(s Settings) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.latest, func(domain string, _ domainStatus) bool { return !slices.Contains(s.domains(), domain) })
	if m.settings.Swap(&s) != nil {
		select {
		case m.reloaded <- struct{}{}:
		default: // already signaled
		}
	}
}

// domains returns the domains to check periodically.
func (s *Settings) domains() (all []string) {
	for _, text := range s.File.DomainCheck.Domains {
		if domain, err := config.ParseDomain(text); err == nil && !s.File.Cluster.Witness { // already validated
			all = append(all, domain)
		}
	}
	return all
}

// Run repeats the check of the configured domains until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	for wait := startDelay; ; {
		select {
		case <-time.After(wait):
		case <-m.reloaded:
		case <-ctx.Done():
			return nil
		}
		s := m.settings.Load()
		wait = time.Duration(strict.WithDefaults(s.File.DomainCheck).Interval)
		for _, domain := range s.domains() {
			report, err := m.Check(ctx, domain)
			if err != nil && ctx.Err() == nil {
				m.o.Log.Warn("failed to check the DNS records of a domain", "domain", domain, "error", err)
				m.recordReport(&api.DomainReport{Domain: domain, Incomplete: true, Findings: []api.DomainFinding{{Check: checkSetup, Temporary: true}}})
			}
			if err != nil || report.Errors > 0 || report.Incomplete {
				wait = min(wait, retryInterval)
			}
		}
	}
}

// Check checks a domain, which must be a result of config.ParseDomain.
func (m *Monitor) Check(ctx context.Context, domain string) (*api.DomainReport, error) {
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	f := m.settings.Load().File
	resolver, err := compile.PublicResolver(f)
	if err != nil {
		return nil, fmt.Errorf("cannot set up the DNS resolver: %w", err)
	}
	defer resolver.Close()
	checkCtx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c := newChecker(domain, f, resolver, m.host)
	mx := c.lookUpMX(checkCtx)
	m.collectProfiles(checkCtx, c, profileRequest{Domain: domain, Hosts: mx.hosts()})
	report := c.run(checkCtx, mx)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	m.recordReport(report)
	return report, nil
}

// collectProfiles adds the profile of each full node to c, or else a finding.
func (m *Monitor) collectProfiles(ctx context.Context, c *checker, q profileRequest) {
	var nodes []string
	for _, n := range m.o.Node.Nodes() {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	slices.Sort(nodes)
	for _, r := range methodProfile.CallAll(ctx, m.o.Node.Call, nodes, profileTimeout, q) {
		if r.Err != nil {
			c.profilesIncomplete = true
			c.add(temporaryFinding(checkSetup, "The node's addresses, keys and certificates were not checked: %v.", r.Err).forNodes(r.Node))
			continue
		}
		r.Response.Node = r.Node
		c.profiles = append(c.profiles, r.Response)
	}
	if len(nodes) == 0 {
		c.profilesIncomplete = true
		c.add(temporaryFinding(checkSetup, "This node does not know the members of its cluster yet."))
	}
}

// recordReport stores the error counts of a configured domain, and logs the errors of each check whose count has
// changed. A check that is inconclusive, or depends on one that is, keeps its previous errors.
func (m *Monitor) recordReport(r *api.DomainReport) {
	status := domainStatus{errors: map[string]int{}, incomplete: r.Incomplete}
	inconclusive := map[string]bool{}
	for _, f := range r.Findings {
		inconclusive[f.Check] = inconclusive[f.Check] || f.Temporary
		if f.Result == api.DomainError {
			status.errors[f.Check]++
		}
	}
	m.mu.Lock()
	before := m.latest[r.Domain]
	for check, n := range before.errors {
		if inconclusive[check] || inconclusive[checkSetup] || inconclusive[dependsOn[check]] {
			status.errors[check] = max(n, status.errors[check])
		}
	}
	configured := slices.Contains(m.settings.Load().domains(), r.Domain)
	if configured {
		m.latest[r.Domain] = status
	}
	m.mu.Unlock()
	for _, f := range r.Findings {
		if configured && f.Result == api.DomainError && before.errors[f.Check] != status.errors[f.Check] {
			m.o.Log.Warn("a domain check found an error", "domain", r.Domain, "check", f.Check, "nodes", f.Nodes, "problem", f.Text)
		}
	}
}

// dependsOn maps a check to the one whose lookups it needs.
var dependsOn = map[string]string{checkSTS: checkMX, checkTLSA: checkMX, checkEHLO: checkPTR}

// observeErrors reports the errors of each configured domain.
func (m *Monitor) observeErrors(_ context.Context, o metric.Int64Observer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for domain, s := range m.latest {
		for _, check := range checks {
			o.Observe(int64(s.errors[check]), metric.WithAttributes(attribute.String("domain", domain), attribute.String("check", check)))
		}
	}
	return nil
}

// observeIncomplete reports whether the latest check of each configured domain was incomplete.
func (m *Monitor) observeIncomplete(_ context.Context, o metric.Int64Observer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for domain, s := range m.latest {
		value := int64(0)
		if s.incomplete {
			value = 1
		}
		o.Observe(value, metric.WithAttributes(attribute.String("domain", domain)))
	}
	return nil
}
