// Package readiness decides whether a node should be given new mail. /readyz, the SMTP greeting, the alerts,
// "cluster status" and the web UI all report this one decision.
//
// Conditions that normally pass within moments, such as an election, count only after a grace period. Every
// node sees the same election, so reporting it at once would take all of them out of a load balancer together.
package readiness

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/system/ctxtime"
	"quorumta/node/internal/withdrawal"
	"quorumta/queue"
)

const (
	// gracePeriod is how long an election or a slow disk may last before the node is not ready.
	gracePeriod = 5 * time.Second
	// pollInterval is how often Run checks the node.
	pollInterval = 200 * time.Millisecond
)

// Reason is the kind of problem that makes a node not ready. It is a metric label and a JSON value.
type Reason string

// The reasons.
const (
	Starting   Reason = "starting"    // not a member yet, or no shard has accepted mail since the start
	NoQuorum   Reason = "no_quorum"   // at most half of the members are reachable
	NoShard    Reason = "no_shard"    // every shard lacks a leader or a required second zone
	MissingKey Reason = "missing_key" // the node lacks an encryption key that the cluster needs
	DiskFull   Reason = "disk_full"
	SlowDisk   Reason = "slow_disk"
	Draining   Reason = "draining"
	Dependency Reason = "dependency" // a filter, lookup or login server fails here, but works on another node
	Overloaded Reason = "overloaded" // the node lacks memory or file descriptors, but another node accepts clients
)

// Problem describes why a node is not ready.
type Problem struct {
	Reason Reason
	Detail string
}

// Error implements error.
func (p *Problem) Error() string { return p.Detail }

// Observation is the state of a node at one moment.
type Observation struct {
	Draining, SlowDisk bool
	// Waiting is what a new node is waiting for, or nil once it is a member.
	Waiting error
	// Keys is nil unless the node lacks an encryption key.
	Keys error
	// Dependency is nil unless a service or resource that mail needs fails on this node and works on a ready peer.
	Dependency error
	// Queue is nil if some shard accepts mail.
	Queue error
	// Reachable counts the members that respond, including this node. It and Members are needed only if Queue
	// is not nil.
	Reachable, Members int
}

// Monitor tracks a node's readiness. It is safe for concurrent use.
type Monitor struct {
	observe func() Observation
	// unavailable is set while the latest observation found no shard that accepts mail, or there is none yet.
	unavailable atomic.Bool
	// running is set during Run. Metrics are exported once more at exit, when the node's stores are closed.
	running atomic.Bool

	mu sync.Mutex // guards the fields below
	// lastAvailable is the latest time at which a shard accepted mail, and lastFast the latest at which the
	// disk was not slow.
	lastAvailable, lastFast time.Time
}

// New returns a Monitor and exports its metric. observe must not block, and is called concurrently.
func New(observe func() Observation, meter metric.Meter) (*Monitor, error) {
	m := &Monitor{observe: observe}
	m.unavailable.Store(true)
	_, err := meter.Int64ObservableGauge("quorumta_not_ready",
		metric.WithDescription("1 while the node is not ready for mail: starting, no_quorum, no_shard, missing_key, disk_full, slow_disk, draining, dependency, overloaded; by reason"),
		metric.WithInt64Callback(m.export))
	return m, err
}

// Run checks the node periodically until ctx ends, so that grace periods start on time.
func (m *Monitor) Run(ctx context.Context) error {
	m.running.Store(true)
	defer m.running.Store(false)
	for ctxtime.Sleep(ctx, ctxtime.UntilTick(pollInterval)) {
		m.Check()
	}
	return nil
}

// Check returns why the node is not ready, or nil if it is.
func (m *Monitor) Check() *Problem {
	o := m.observe()
	outage, slow := m.record(o)
	switch {
	case o.Draining:
		return &Problem{Draining, "draining"}
	case outage != nil:
		return outage
	case errors.Is(o.Queue, queue.ErrDiskFull):
		return &Problem{DiskFull, o.Queue.Error()}
	case errors.Is(o.Dependency, withdrawal.ErrOverloaded):
		return &Problem{Overloaded, o.Dependency.Error()}
	case slow:
		return &Problem{SlowDisk, "the disk is slow or has failed"}
	case o.Dependency != nil:
		return &Problem{Dependency, o.Dependency.Error()}
	}
	return nil
}

// Err is Check with the result as an error.
func (m *Monitor) Err() error {
	if p := m.Check(); p != nil {
		return p
	}
	return nil
}

// RejectsConnections reports whether SMTP clients should get 421 instead of a greeting, so that they try
// another node. It costs one atomic load while mail is being accepted.
//
// A node that is draining or has a slow disk is not ready but still accepts mail, which spares the clients
// that a load balancer sends before it has noticed. Full disks affect all nodes alike and get the more
// specific reply 452. A failing dependency defers only the mail that needs it.
func (m *Monitor) RejectsConnections() bool {
	if !m.unavailable.Load() {
		return false
	}
	outage, _ := m.record(m.observe())
	return outage != nil
}

// record updates the grace periods. It returns the outage of the queue, if there is one that counts, and
// whether the disk has been slow for too long.
func (m *Monitor) record(o Observation) (outage *Problem, slow bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if !o.SlowDisk {
		m.lastFast = now
	}
	unavailable := o.Waiting != nil || o.Keys != nil || o.Queue != nil && !errors.Is(o.Queue, queue.ErrDiskFull)
	m.unavailable.Store(unavailable)
	switch {
	case !unavailable:
		m.lastAvailable = now
	case o.Waiting != nil:
		outage = &Problem{Starting, o.Waiting.Error()}
	case o.Keys != nil:
		outage = &Problem{MissingKey, o.Keys.Error()}
	case o.Reachable <= o.Members/2:
		// No election can end this, and members count as unreachable only after a timeout of their own.
		outage = &Problem{NoQuorum, fmt.Sprintf("no quorum: only %d of %d nodes can be reached", o.Reachable, o.Members)}
	case m.lastAvailable.IsZero():
		outage = &Problem{Starting, o.Queue.Error()}
	case now.Sub(m.lastAvailable) >= gracePeriod:
		outage = &Problem{NoShard, o.Queue.Error()}
	}
	return outage, now.Sub(m.lastFast) >= gracePeriod
}

// export reports one series per reason, so that alerts need not handle absent series.
func (m *Monitor) export(_ context.Context, o metric.Int64Observer) error {
	if !m.running.Load() {
		return nil
	}
	p := m.Check()
	for _, reason := range []Reason{Starting, NoQuorum, NoShard, MissingKey, DiskFull, SlowDisk, Draining, Dependency, Overloaded} {
		var value int64
		if p != nil && p.Reason == reason {
			value = 1
		}
		o.Observe(value, metric.WithAttributes(attribute.String("reason", string(reason))))
	}
	return nil
}
