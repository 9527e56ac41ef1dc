package notify

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/internal/rpc"
)

const (
	// pollInterval is how often a node compares the alerts with its ledgers.
	pollInterval = 5 * time.Second
	// peerTimeout limits the wait for the other nodes' reports.
	peerTimeout = 2 * time.Second
	// impactTimeout limits the wait for the verdict, which itself may wait for other nodes.
	impactTimeout = 3 * time.Second
)

// Options holds the dependencies of a Notifier. All fields are required.
type Options struct {
	Node string
	// Alerts returns the cluster's alerts, one for each key. ok is false while the node is starting or stopping.
	Alerts func() (all []api.Alert, ok bool)
	// Impact says which mail critical problems stop, or returns "". It may block on a hung disk.
	Impact func(context.Context) string
	// AcceptsMail reports whether the node is ready for mail.
	AcceptsMail func() bool
	// Peers returns the other members.
	Peers    func() []Peer
	Call     rpc.Transport
	Registry rpc.Registry
	// File retains the ledgers across a restart, if it can be written.
	File  string
	Log   *slog.Logger
	Meter metric.Meter
}

// Peer is another member of the cluster.
type Peer struct {
	Name           string
	Alive, Witness bool
}

// Notifier sends one node's share of the notifications. It is safe for concurrent use.
type Notifier struct {
	o        Options
	attempts metric.Int64Counter
	// unsaved signals that a ledger has changed.
	unsaved chan struct{}

	mu       sync.Mutex // guards all below, and the values of states
	settings Settings
	// states has an entry for each destination of the settings, by its ID.
	states map[string]*destinationState
}

// destinationState is what a node knows about one destination.
type destinationState struct {
	tracker
	sendSchedule
	// upToDate is set if the last poll found no change to send.
	upToDate bool
}

// peerReport is what a node shares with the others.
type peerReport struct {
	Active []api.Alert `json:"active,omitempty"`
	// Ledgers and Phases are indexed by destination. Phases is empty while the node sends nothing.
	Ledgers map[string]ledger    `json:"ledgers,omitempty"`
	Phases  map[string]sendPhase `json:"phases,omitempty"`
	// UpToDate lists the destinations for which the node knows of no change.
	UpToDate []string `json:"up_to_date,omitempty"`
}

// callReport is the RPC that returns a node's report.
const callReport rpc.Method[struct{}, peerReport] = "alerts.notified"

// New returns a Notifier without channels, and registers its RPCs and metrics.
func New(o Options) (*Notifier, error) {
	n := &Notifier{o: o, unsaved: make(chan struct{}, 1)}
	callReport.Handle(o.Registry, func(context.Context, struct{}) (peerReport, error) { return n.localReport(), nil })
	callTest.Handle(o.Registry, func(ctx context.Context, channel string) ([]api.AlertTestResult, error) {
		return n.testLocally(ctx, channel), nil
	})
	return n, n.registerMetrics()
}

// Configure replaces the settings. A new destination is told of the active alerts, and a failing one is retried
// soon, since the change may have repaired it.
func (n *Notifier) Configure(settings Settings) {
	n.mu.Lock()
	defer n.mu.Unlock()
	states := map[string]*destinationState{}
	for _, d := range settings.destinations {
		s := n.states[d.id()]
		if s == nil {
			s = &destinationState{ledger: ledger{}, observed: map[string]*observation{}}
		}
		s.shortenBackoff(time.Now())
		states[d.id()] = s
	}
	n.settings = settings
	n.states = states
}

// Run sends notifications and heartbeats until ctx ends.
func (n *Notifier) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { n.persist(ctx) })
	running.Go(func() { n.sendHeartbeats(ctx) })
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if len(n.currentSettings().destinations) == 0 {
			continue
		}
		for _, j := range n.poll(ctx) {
			running.Go(func() {
				if first := j.changes[0]; first.alert.Critical && first.endedAt.IsZero() && j.destination.application == "" {
					j.notification.setImpact(n.fetchImpact(ctx, &running))
				}
				n.deliver(ctx, j)
			})
		}
	}
}

// fetchImpact returns the result of Options.Impact, or "" if that takes longer than impactTimeout. The call then
// continues in a goroutine of running.
func (n *Notifier) fetchImpact(ctx context.Context, running *sync.WaitGroup) string {
	result := make(chan string, 1)
	running.Go(func() { result <- n.o.Impact(ctx) })
	select {
	case impact := <-result:
		return impact
	case <-time.After(impactTimeout):
		return ""
	}
}

// currentSettings returns the settings of the last call of Configure.
func (n *Notifier) currentSettings() Settings {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.settings
}

// localReport returns a copy of this node's state for another node.
func (n *Notifier) localReport() peerReport {
	active, ok := n.o.Alerts()
	r := peerReport{Active: active, Ledgers: map[string]ledger{}, Phases: map[string]sendPhase{}}
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, s := range n.states {
		r.Ledgers[id] = maps.Clone(s.ledger)
		if s.upToDate {
			r.UpToDate = append(r.UpToDate, id)
		}
		if ok || s.sending {
			r.Phases[id] = s.phase(time.Now())
		}
	}
	return r
}

// sendJob is a notification that this node is sending.
type sendJob struct {
	destination  destination
	state        *destinationState
	changes      []alertChange
	notification *notification
}

// poll merges the other nodes' reports with this node's alerts, and starts the jobs for the notifications that this node
// must send. It returns these jobs.
func (n *Notifier) poll(ctx context.Context) []sendJob {
	v := clusterSnapshot{active: map[string]api.Alert{}}
	var senders []string
	for _, p := range n.o.Peers() {
		if !p.Alive {
			v.down = append(v.down, p.Name)
		} else if !p.Witness {
			senders = append(senders, p.Name)
		}
	}
	v.now = time.Now()
	reports := rpc.Responses(callReport.CallAll(ctx, n.o.Call, senders, peerTimeout, struct{}{}))
	active, ok := n.o.Alerts()
	for _, name := range senders {
		n.mergeLedgers(reports[name].Ledgers)
		active = slices.Concat(active, reports[name].Active)
	}
	if !ok {
		return nil
	}
	for _, a := range active {
		if known, exists := v.active[a.Key()]; !exists || isWorse(a, known) {
			v.active[a.Key()] = a
		}
	}
	return n.startJobs(v, reports)
}

// mergeLedgers adopts the notifications that another node or an earlier process has recorded.
func (n *Notifier) mergeLedgers(ledgers map[string]ledger) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, s := range n.states {
		if s.ledger.merge(ledgers[id]) {
			s.recordSuccess(time.Now())
			n.requestSave()
		}
	}
}

// startJobs returns the notifications that are due, and marks their destinations as being sent to.
func (n *Notifier) startJobs(v clusterSnapshot, reports map[string]peerReport) (jobs []sendJob) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range n.settings.destinations {
		s := n.states[d.id()]
		s.observe(v, d)
		changes := s.pending(v.now)
		s.upToDate = len(changes) == 0
		if s.upToDate {
			s.dueAt = time.Time{}
			if len(s.observed) == 0 {
				s.failure = "" // nothing is waiting for the destination
			}
			continue
		}
		wait := time.Duration(n.nodesAhead(d, changes, reports)) * failoverDelay
		if slices.ContainsFunc(changes, func(c alertChange) bool { return alert.IsQuorumLoss(c.alert) }) {
			wait += quorumWait
		}
		if !s.scheduleSend(v.now, wait) {
			continue
		}
		active := 0
		for _, a := range v.active {
			if d.wants(a) {
				active++
			}
		}
		s.sending = true
		from := n.settings.origin
		from.application = d.application
		jobs = append(jobs, sendJob{d, s, changes, newNotification(from, changes, active, v.now)})
	}
	return jobs
}

// nodesAhead returns the number of nodes that are sending to d, or whose turn comes before this node's. A node
// that was down during an alert never learns of it, so it has no turn to report that one.
func (n *Notifier) nodesAhead(d destination, changes []alertChange, reports map[string]peerReport) (count int) {
	onlyMissed := !slices.ContainsFunc(changes, func(c alertChange) bool { return !c.missed })
	for name, r := range reports {
		if onlyMissed && slices.Contains(r.UpToDate, d.id()) {
			continue
		}
		if p := r.Phases[d.id()]; p == phaseSending || (p == phaseIdle && name < n.o.Node) {
			count++
		}
	}
	return count
}

// deliver sends a notification and records the result.
func (n *Notifier) deliver(ctx context.Context, j sendJob) {
	err := j.destination.send(ctx, j.notification)
	n.countAttempt(ctx, j.destination.channel, err)
	if err == nil {
		n.o.Log.Info("sent an alert notification", "channel", j.destination.id(), "title", j.notification.Title)
	} else if ctx.Err() == nil {
		n.o.Log.Warn("failed to send an alert notification", "channel", j.destination.id(), "error", sanitizeLine(err.Error()))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	j.state.sending = false
	if err != nil && !errors.Is(err, errPartial) {
		j.state.recordFailure(now, err)
		return
	}
	j.state.ledger.record(j.changes, now)
	j.state.recordSuccess(now)
	n.requestSave()
}
