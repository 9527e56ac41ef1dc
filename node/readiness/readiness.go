package readiness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/timeutil"
	"quorumta/queue/intake"
)

const (
	// gracePeriod is how long an election or a slow disk may last before the node is not ready.
	gracePeriod = 5 * time.Second
	// pollInterval is how often Run checks the node.
	pollInterval = 200 * time.Millisecond
	// maxGap is how much of the time between two checks counts as running time. The rest is a pause of the process, as
	// during a snapshot of its virtual machine.
	maxGap = 3 * pollInterval
	// resumeGrace is how long the other members have to respond after such a pause.
	resumeGrace = 1500 * time.Millisecond
)

// Reason is the kind of problem that makes a node not ready. It is a metric label and a JSON value.
type Reason string

// The reasons.
const (
	Starting   Reason = "starting"    // not a member yet, no shard has accepted mail since the start, or fetching a configuration
	StoodDown  Reason = "stood_down"  // a recovery on another node has replaced the cluster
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
	// WaitingErr is what a new node is waiting for, or nil once it is a member.
	WaitingErr error
	// StandDownErr is nil unless the node has stood down. WaitingErr is then set too.
	StandDownErr error
	// KeysErr is nil unless the node lacks an encryption key.
	KeysErr error
	// DependencyErr is nil unless a service or resource that mail needs fails on this node and works on a ready peer.
	DependencyErr error
	// ConfigErr is nil unless the node is fetching a configuration that it has missed.
	ConfigErr error
	// QueueErr is nil if some shard accepts mail.
	QueueErr error
	// Reachable counts the members that respond, including this node. It and Members are needed only if QueueErr
	// is not nil.
	Reachable, Members int
	// MaxWait is how long into an outage our own clients may wait for its end.
	MaxWait time.Duration
}

// Monitor tracks a node's readiness. It is safe for concurrent use.
type Monitor struct {
	observe func() Observation
	// running is set during Run. Metrics are exported once more at exit, when the node's stores are closed.
	running atomic.Bool

	mu sync.Mutex // guards the fields below
	// checkedAt is the time of the latest observation, and totalPaused the length of all pauses before it. The times below
	// exclude those pauses.
	checkedAt   time.Time
	totalPaused time.Duration
	// lastAvailableAt is the latest time at which a shard accepted mail, and lastFastDiskAt the latest at which the
	// disk was not slow.
	lastAvailableAt, lastFastDiskAt time.Time
	// outageStart is when the queue became unavailable, or zero while it is available.
	outageStart time.Time
	// resumedAt is when the process last resumed from a pause before which it had a quorum. undecided is set while the
	// queue is unavailable soon after that, but the outage does not count yet.
	resumedAt time.Time
	undecided bool
	// hadQuorum is set if the latest observation found a quorum, and rejectsConnections if it found an outage that counts.
	hadQuorum, rejectsConnections bool
	// waitLimit is Observation.MaxWait while clients may wait, and otherwise 0.
	waitLimit time.Duration
	// changed wakes the waiting clients. It is nil if nothing waits for it.
	changed chan struct{}
}

// New returns a Monitor and exports its metric. observe must not block, and is called concurrently.
func New(observe func() Observation, meter metric.Meter) (*Monitor, error) {
	m := &Monitor{observe: observe}
	_, err := meter.Int64ObservableGauge("quorumta_not_ready",
		metric.WithDescription("1 while the node is not ready for mail: starting, stood_down, no_quorum, no_shard, missing_key, disk_full, slow_disk, draining, dependency, overloaded; by reason"),
		metric.WithInt64Callback(m.observeMetric))
	return m, err
}

// Run checks the node periodically until ctx ends, so that grace periods start on time.
func (m *Monitor) Run(ctx context.Context) error {
	m.running.Store(true)
	defer m.running.Store(false)
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(pollInterval)) {
		m.Check()
	}
	return nil
}

// Check returns why the node is not ready, or nil if it is.
func (m *Monitor) Check() *Problem {
	o := m.observe()
	outage, slowDisk := m.record(o)
	switch {
	case o.Draining:
		return &Problem{Draining, "draining"}
	case outage != nil:
		return outage
	case o.ConfigErr != nil:
		return &Problem{Starting, o.ConfigErr.Error()}
	case errors.Is(o.QueueErr, intake.ErrDiskFull):
		return &Problem{DiskFull, o.QueueErr.Error()}
	case errors.Is(o.DependencyErr, errOverloaded):
		return &Problem{Overloaded, o.DependencyErr.Error()}
	case slowDisk:
		return &Problem{SlowDisk, "the disk is slow or has failed"}
	case o.DependencyErr != nil:
		return &Problem{Dependency, o.DependencyErr.Error()}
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
// another node. It is cheap while mail is being accepted.
//
// A node that is draining or has a slow disk is not ready but still accepts mail, which spares the clients
// that a load balancer sends before it has noticed. Full disks affect all nodes alike and get the more
// specific reply 452. A failing dependency defers only the mail that needs it.
//
// After a pause of the process, it blocks until the queue is available or its outage counts, at most for gracePeriod.
func (m *Monitor) RejectsConnections() bool {
	for !m.isKnownAvailable() {
		m.record(m.observe())
		decided, outage := m.pendingDecision()
		if decided == nil {
			return outage
		}
		select {
		case <-decided:
		case <-time.After(gracePeriod): // Run has ended
			return true
		}
	}
	return false
}

// isKnownAvailable reports whether a recent observation found a shard that accepts mail.
func (m *Monitor) isKnownAvailable() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.outageStart.IsZero() && time.Since(m.checkedAt) <= maxGap
}

// pendingDecision returns a channel that is closed when a node that has resumed from a pause knows whether it can accept
// mail. If the node knows already, it returns nil and whether there is an outage that counts.
func (m *Monitor) pendingDecision() (decided <-chan struct{}, outage bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.undecided {
		return nil, m.rejectsConnections
	}
	return m.changedLocked(), false
}

// OutageWait returns how long one of our own clients may wait for the queue, or 0 if it may not. changed is closed at the
// latest when a check finds the queue available, or ends all waiting.
func (m *Monitor) OutageWait() (changed <-chan struct{}, limit time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitLimit == 0 {
		return nil, 0
	}
	return m.changedLocked(), m.waitLimit
}

// changedLocked returns the channel that wakeLocked closes.
func (m *Monitor) changedLocked() <-chan struct{} {
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// wakeLocked makes the waiting clients check again.
func (m *Monitor) wakeLocked() {
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// record updates the grace periods and the wait limit, and wakes the waiting clients if their wait is over. It returns
// the outage of the queue, if there is one that counts, and whether the disk has been slow for too long.
func (m *Monitor) record(o Observation) (outage *Problem, slowDisk bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.advanceLocked()
	if !o.SlowDisk {
		m.lastFastDiskAt = now
	}
	unavailable := o.WaitingErr != nil || o.KeysErr != nil || (o.QueueErr != nil && !errors.Is(o.QueueErr, intake.ErrDiskFull))
	m.hadQuorum = !unavailable || o.Reachable > o.Members/2
	if unavailable {
		outage = m.classifyLocked(o, now)
		m.outageStart = cmp.Or(m.outageStart, now)
	} else {
		m.lastAvailableAt = now
		m.outageStart = time.Time{}
	}
	m.rejectsConnections = outage != nil
	wasUndecided := m.undecided
	m.undecided = unavailable && outage == nil && now.Sub(m.resumedAt) < gracePeriod
	couldWait := m.waitLimit > 0
	m.waitLimit = o.MaxWait
	// A missing key and a node that has stood down need an operator.
	if o.KeysErr != nil || o.StandDownErr != nil || (unavailable && now.Sub(m.outageStart) >= o.MaxWait) {
		m.waitLimit = 0
	}
	if !unavailable || (wasUndecided && !m.undecided) || (couldWait && m.waitLimit == 0) {
		m.wakeLocked()
	}
	return outage, now.Sub(m.lastFastDiskAt) >= gracePeriod
}

// advanceLocked notices whether the process has been paused since the previous observation, and returns the current time
// without all pauses.
func (m *Monitor) advanceLocked() time.Time {
	now := time.Now()
	gap := now.Sub(m.checkedAt)
	resumed := m.running.Load() && !m.checkedAt.IsZero() && gap > maxGap
	m.checkedAt = now
	if resumed {
		m.totalPaused += gap - maxGap
	}
	now = now.Add(-m.totalPaused)
	if resumed && m.hadQuorum {
		m.resumedAt = now
	}
	return now
}

// classifyLocked returns why the queue is unavailable, or nil if that does not count yet.
func (m *Monitor) classifyLocked(o Observation, now time.Time) *Problem {
	justResumed := now.Sub(m.resumedAt) < resumeGrace
	switch {
	case o.StandDownErr != nil:
		return &Problem{StoodDown, o.StandDownErr.Error()}
	case o.WaitingErr != nil:
		return &Problem{Starting, o.WaitingErr.Error()}
	case o.KeysErr != nil:
		return &Problem{MissingKey, o.KeysErr.Error()}
	case o.Reachable <= o.Members/2 && !justResumed:
		// No election can end this, and members count as unreachable only after a timeout of their own.
		return &Problem{NoQuorum, fmt.Sprintf("no quorum: only %d of %d nodes can be reached", o.Reachable, o.Members)}
	case m.lastAvailableAt.IsZero():
		return &Problem{Starting, o.QueueErr.Error()}
	case now.Sub(m.lastAvailableAt) >= gracePeriod:
		return &Problem{NoShard, o.QueueErr.Error()}
	}
	return nil
}

// observeMetric reports one series per reason, so that alerts need not handle absent series.
func (m *Monitor) observeMetric(_ context.Context, o metric.Int64Observer) error {
	if !m.running.Load() {
		return nil
	}
	p := m.Check()
	for _, reason := range []Reason{Starting, StoodDown, NoQuorum, NoShard, MissingKey, DiskFull, SlowDisk, Draining, Dependency, Overloaded} {
		var value int64
		if p != nil && p.Reason == reason {
			value = 1
		}
		o.Observe(value, metric.WithAttributes(attribute.String("reason", string(reason))))
	}
	return nil
}
