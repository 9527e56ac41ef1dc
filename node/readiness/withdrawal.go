package readiness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

// methodSubstitute asks a peer whether it is ready, and whether these services and its own work there.
const methodSubstitute rpc.Method[[]errutil.Dependency, bool] = "readiness.substitute"

const (
	// probeInterval separates the rounds of probes. A new failure counts if it is still there after confirmDelay.
	probeInterval = 5 * time.Second
	confirmDelay  = time.Second
	probeTimeout  = 10 * time.Second
	callTimeout   = probeTimeout + 2*time.Second
	// suspectTTL is how long a service that fails on every node is probed after it last deferred a client.
	suspectTTL = 5 * time.Minute
	// maxSuspects limits the reported services, since an expression can compute the address of a policy service.
	maxSuspects = 64
)

// errOverloaded is wrapped by the error of a node that has withdrawn because it lacks a resource.
var errOverloaded = errors.New("refusing all clients")

// WithdrawalOptions configures a WithdrawalMonitor. Every field is required, and the functions are called concurrently.
type WithdrawalOptions struct {
	Registry rpc.Registry
	Call     rpc.Transport
	// Peers returns the other full nodes that respond and are not draining. It must not block.
	Peers func() []string
	// ServesClients reports whether this node has listeners and is ready.
	ServesClients func() bool
	// Required returns the services that are probed even if no client has been deferred.
	Required func() []errutil.Dependency
	// Probe checks a service, and returns when ctx ends. The error may be errutil.ErrDependencyNotConfigured.
	Probe func(context.Context, errutil.Dependency) error
	// TrySample runs a sample through the current policy, and returns when ctx ends.
	TrySample func(context.Context, Sample) SampleOutcome
	Log       *slog.Logger
}

// WithdrawalMonitor decides whether this node withdraws. It is safe for concurrent use.
//
// Decisions rest on probes, because a withdrawn node gets no mail that could show its recovery, and an idle peer has
// had none that shows its health. Required filters are always probed. Any other service is probed once it has caused
// a client to be deferred, which leaves out those that only delivery uses or whose errors a rule skips. Memory and
// file descriptors count as required services once the node has lacked them for longer than a brief peak.
//
// If all services respond, but the node has deferred a client and accepted nothing since, it compares outcomes. It
// repeats that envelope, and some that it used to accept, in test sessions. It has failed if it defers them all,
// whatever the cause.
//
// A node withdraws only while a substitute exists: a ready peer that has just passed the same probes, and has no
// failure of its own. A node records its failures before it asks, so two nodes never rely on each other.
type WithdrawalMonitor struct {
	o       WithdrawalOptions
	samples sampleSet

	mu sync.Mutex // guards the rest
	// suspects holds the time at which each service last deferred a client or kept the node withdrawn.
	suspects map[errutil.Dependency]time.Time
	// failures holds the errors of the latest round of probes.
	failures map[errutil.Dependency]error
	// substitutes lists the peers on which everything worked. It is empty unless there are failures.
	substitutes []string
}

// NewWithdrawalMonitor returns a WithdrawalMonitor and registers its RPC handlers.
func NewWithdrawalMonitor(o WithdrawalOptions) *WithdrawalMonitor {
	m := &WithdrawalMonitor{o: o, suspects: map[errutil.Dependency]time.Time{}}
	methodSubstitute.Handle(o.Registry, m.serveSubstitute)
	methodAccepts.Handle(o.Registry, m.serveAccepts)
	return m
}

// ReportDeferral notes the error with which a client was deferred. It ignores errors that no service caused.
func (m *WithdrawalMonitor) ReportDeferral(err error) {
	id, ok := errutil.FailedDependency(err)
	if !ok {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.suspects[id]; known || len(m.suspects) < maxSuspects {
		m.suspects[id] = time.Now()
	}
}

// Reset discards the reported services, which a new configuration may not need.
func (m *WithdrawalMonitor) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.suspects)
}

// Err returns why the node has withdrawn, or nil. It omits the services' errors, because /readyz is public.
func (m *WithdrawalMonitor) Err() error {
	m.mu.Lock()
	failures := m.failures
	substitutes := slices.Clone(m.substitutes)
	m.mu.Unlock()
	substitutes = slices.DeleteFunc(substitutes, func(name string) bool { return !slices.Contains(m.o.Peers(), name) })
	if len(substitutes) == 0 {
		return nil
	}
	var names, resources []string
	for id := range failures {
		names = append(names, id.String())
		if id.Kind == errutil.DependencyResource {
			resources = append(resources, id.Name)
		}
	}
	slices.Sort(names)
	slices.Sort(resources)
	if len(resources) > 0 {
		return fmt.Errorf("%w for lack of %s; mail is accepted on %s", errOverloaded, strings.Join(resources, " and "), strings.Join(substitutes, ", "))
	}
	return fmt.Errorf("%s: failing on this node, but working on %s", strings.Join(names, ", "), strings.Join(substitutes, ", "))
}

// Run probes the services until ctx ends.
func (m *WithdrawalMonitor) Run(ctx context.Context) error {
	for delay := probeInterval; ; {
		select {
		case <-time.After(delay):
			delay = m.runRound(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// runRound probes the services, looks for substitutes if any keeps failing, and returns the time until the next round.
func (m *WithdrawalMonitor) runRound(ctx context.Context) time.Duration {
	if len(m.o.Peers()) == 0 {
		m.setSubstitutes(nil)
		return probeInterval
	}
	watched := m.watchedDependencies()
	failures := m.probeAll(ctx, watched)
	maps.DeleteFunc(failures, func(_ errutil.Dependency, err error) bool { return errors.Is(err, errutil.ErrDependencyNotConfigured) })
	if len(failures) == 0 {
		substitutes := m.compareOutcomes(ctx)
		m.setSubstitutes(substitutes)
		if len(substitutes) == 0 {
			m.setFailures(watched, nil)
		}
		return probeInterval
	}
	if failedBefore := m.setFailures(watched, failures); !failedBefore {
		return confirmDelay
	}
	substitutes := findSubstitutes(ctx, m, methodSubstitute, slices.Collect(maps.Keys(failures)))
	if ctx.Err() == nil {
		m.setSubstitutes(substitutes)
	}
	return probeInterval
}

// findSubstitutes returns the peers that answer a request with true.
func findSubstitutes[T any](ctx context.Context, m *WithdrawalMonitor, method rpc.Method[T, bool], request T) (names []string) {
	for _, r := range method.CallAll(ctx, m.o.Call, m.o.Peers(), callTimeout, request) {
		if r.Response {
			names = append(names, r.Node)
		}
	}
	return names
}

// watchedDependencies returns the required and the suspected services.
func (m *WithdrawalMonitor) watchedDependencies() []errutil.Dependency {
	required := m.o.Required()
	m.mu.Lock()
	defer m.mu.Unlock()
	return append(slices.Collect(maps.Keys(m.suspects)), required...)
}

// probeAll probes each of the services once, concurrently, and returns the failures.
func (m *WithdrawalMonitor) probeAll(ctx context.Context, ids []errutil.Dependency) map[errutil.Dependency]error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	errs := make([]error, len(ids))
	var probes sync.WaitGroup
	for i, id := range ids {
		if !slices.Contains(ids[:i], id) {
			probes.Go(func() { errs[i] = m.o.Probe(ctx, id) })
		}
	}
	probes.Wait()
	failures := map[errutil.Dependency]error{}
	for i, err := range errs {
		if err != nil {
			failures[ids[i]] = err
		}
	}
	return failures
}

// setFailures stores the result of a round and updates the suspects. It reports whether the previous round failed.
func (m *WithdrawalMonitor) setFailures(probed []errutil.Dependency, failures map[errutil.Dependency]error) (failedBefore bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range probed {
		last, suspected := m.suspects[id]
		if !suspected {
			continue
		}
		switch {
		case failures[id] == nil, time.Since(last) > suspectTTL:
			delete(m.suspects, id)
		case len(m.substitutes) > 0:
			m.suspects[id] = time.Now()
		}
	}
	failedBefore = len(m.failures) > 0
	m.failures = failures
	return failedBefore
}

// setSubstitutes stores the substitutes, and logs when the node withdraws or returns.
func (m *WithdrawalMonitor) setSubstitutes(names []string) {
	m.mu.Lock()
	wasWithdrawn := len(m.substitutes) > 0
	m.substitutes = names
	failures := m.failures
	m.mu.Unlock()
	switch {
	case len(names) > 0 && !wasWithdrawn:
		for id, err := range failures {
			m.o.Log.Warn("node is not ready because a service fails here but works on other nodes", "service", id.String(), "nodes", names, "error", err)
		}
	case len(names) == 0 && wasWithdrawn:
		m.o.Log.Info("failing services no longer affect readiness: they have recovered, or work on no other ready node")
	}
}

// serveSubstitute implements methodSubstitute.
func (m *WithdrawalMonitor) serveSubstitute(ctx context.Context, ids []errutil.Dependency) (bool, error) {
	if !slices.Contains(m.o.Peers(), rpc.Caller(ctx)) || !m.isHealthy() {
		return false, nil
	}
	failures := m.probeAll(ctx, append(ids, m.watchedDependencies()...))
	return len(failures) == 0 && m.isHealthy(), nil
}

// isHealthy reports whether this node serves clients and its latest probes succeeded.
func (m *WithdrawalMonitor) isHealthy() bool {
	serves := m.o.ServesClients()
	m.mu.Lock()
	defer m.mu.Unlock()
	return serves && len(m.failures) == 0
}
