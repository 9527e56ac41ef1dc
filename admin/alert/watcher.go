package alert

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"

	"quorumta/admin/api"
	"quorumta/internal/timeutil"
	"quorumta/security/credential"
	"quorumta/telemetry/mailflow"
)

// Options configures a Watcher. Node, Gather and Log are required.
type Options struct {
	Node string
	// Gather reads the node's metrics.
	Gather func() ([]*dto.MetricFamily, error)
	// Cluster returns this node's view of the cluster.
	Cluster func() Cluster
	// Fetch returns another node's report. It is called concurrently, and must return when ctx is done.
	Fetch func(ctx context.Context, node string, q ReportRequest) (Report, error)
	// Sites returns at least this node's configured destinations, those with the given keys, and the limit worst others.
	// It is called concurrently.
	Sites func(keys []string, limit int) []api.Site
	// SuspendedHops returns the keys of the configured next hops that operators have suspended.
	SuspendedHops func() []string
	// Backlog returns the cluster's queued mail. It must return when ctx is done.
	Backlog func(ctx context.Context) (*api.Backlog, error)
	// Activity is what applications have done, and Expected maps some of them to their longest normal silence.
	Activity *Activity
	Expected func() map[string]time.Duration
	// ExpiringCredentials returns the credentials that their applications must replace.
	ExpiringCredentials func() []credential.Credential
	// Flow holds the recent results of mail.
	Flow *mailflow.Tracker
	// DeadLetters returns the cluster's dead letters or, with an error, some of them. It must return when ctx is done.
	DeadLetters func(ctx context.Context) ([]DeadLetter, error)
	// OldMail returns the old mail of the shards that this node leads. It must return when ctx is done.
	OldMail func(ctx context.Context) []OldMail
	// Shortage returns the resources that this node has exhausted.
	Shortage func() Shortage
	// Floating observes the floating address.
	Floating Floating
	// File keeps the alerts, the activity, the flow and the floating addresses across restarts.
	File string
	Log  *slog.Logger
}

// Cluster is a node's view of the cluster.
type Cluster struct {
	// Peers maps the other members to whether they are alive.
	Peers map[string]bool
	// Witnesses names the members that are witnesses, which may include this node.
	Witnesses []string
	// Leaders maps the shards to their live leader, or to "".
	Leaders map[uint16]string
	// Down has an alert for each member that is down, or a notice if its absence is planned.
	Down []api.Alert
	// UnseenVoters names the voters that have not responded since this node started. Their notices in Down are listed.
	UnseenVoters []string
	// Bootstrapping is set while a new cluster waits for its initial members.
	Bootstrapping bool
}

const (
	// evalInterval is how often the metrics are read, and fetchInterval how often the other nodes' reports are.
	evalInterval  = 15 * time.Second
	fetchInterval = 5 * time.Second
	fetchTimeout  = 3 * time.Second
	// For recoveryTime after all shards have a leader again, the metrics are read every second if they still show its lack.
	recoveryTime = 10 * time.Second
	// downDelay is how long a member must be down before it is reported.
	downDelay = 3 * time.Second
)

// Watcher maintains the list of problems. Except for Run and Evaluate, its methods are safe for concurrent use.
type Watcher struct {
	o         Options
	createdAt time.Time
	// watched is set if somebody has asked for the list since the last fetch.
	watched atomic.Bool
	// deadLetterCount is the number of dead letters that the leaders report, and deadLetters the last scan, or nil.
	deadLetterCount atomic.Uint64
	deadLetters     atomic.Pointer[deadLetterScan]
	// oldMail is the last result of Options.OldMail, or nil.
	oldMail atomic.Pointer[[]OldMail]

	// The goroutine in Run owns these fields.
	startedAt time.Time
	evaluator evaluator
	// measured holds the problems that this node's metrics show, and queued the size of its shards' queues.
	measured     []api.Alert
	queued       QueueCounts
	observations observations
	cursors      map[string]cursors
	// pending records since when the conditions have held that must last before they are alerts.
	pending  map[string]time.Time
	retainer retainer
	// outageAt is when the list last had an alert about mail that does not get through.
	outageAt time.Time
	// failingAt is when the list last had any entry about such mail, by the codes of its reply.
	failingAt map[string]time.Time
	// bootstrappingAt is when the cluster was last waiting for its initial members.
	bootstrappingAt time.Time
	// restored holds the other nodes' and the cluster's alerts from File until the watcher is ready.
	restored []api.Alert
	// logged holds the alerts whose start has been logged, but not their end.
	logged []api.Alert

	mu     sync.Mutex // guards all below, which only the goroutine in Run changes
	list   []api.Alert
	report Report
	// partial is set if a live peer has not been responding.
	partial bool
	// installed is replaced, and never modified.
	installed installedAddresses
}

// New returns a Watcher with the alerts that its file holds.
func New(o Options) *Watcher {
	if o.Cluster == nil {
		o.Cluster = func() Cluster { return Cluster{} }
	}
	if o.Sites == nil {
		o.Sites = func([]string, int) []api.Site { return nil }
	}
	if o.SuspendedHops == nil {
		o.SuspendedHops = func() []string { return nil }
	}
	if o.Expected == nil {
		o.Expected = func() map[string]time.Duration { return nil }
	}
	if o.ExpiringCredentials == nil {
		o.ExpiringCredentials = func() []credential.Credential { return nil }
	}
	if o.Activity == nil {
		o.Activity = NewActivity()
	}
	if o.Flow == nil {
		o.Flow = mailflow.NewTracker()
	}
	if o.DeadLetters == nil {
		o.DeadLetters = func(context.Context) ([]DeadLetter, error) { return nil, nil }
	}
	w := &Watcher{
		o: o, createdAt: time.Now(), cursors: map[string]cursors{}, failingAt: map[string]time.Time{},
		evaluator: evaluator{node: o.Node, samples: map[string][]counterSample{}, increasedAt: map[string]time.Time{}},
		retainer:  retainer{node: o.Node},
	}
	w.restore()
	return w
}

// Run keeps the list current until ctx is done.
func (w *Watcher) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { w.scanDeadLetters(ctx) })
	background.Go(func() { w.scanOldMail(ctx) })
	background.Go(func() { w.saveLoop(ctx) }) // a hung disk must not stop the alerts
	tick := timeutil.NewAlignedTicker(time.Second)
	defer tick.Stop()
	var fetchedAt, evaluatedAt, leaderlessAt time.Time
	for {
		now := time.Now().Round(time.Second)
		if w.watched.Swap(false) || !w.Ready() || now.Sub(fetchedAt).Abs() >= fetchInterval {
			fetchedAt = now
			w.fetch(ctx)
		}
		if ctx.Err() != nil {
			return nil
		}
		if slices.Contains(slices.Collect(maps.Values(w.o.Cluster().Leaders)), "") {
			leaderlessAt = now
		} else if now.Sub(leaderlessAt) <= recoveryTime && slices.ContainsFunc(w.measured, isAboutQuorum) {
			evaluatedAt = time.Time{}
		}
		if now.Sub(evaluatedAt).Abs() >= evalInterval {
			evaluatedAt = now
			w.Evaluate(time.Now())
		} else {
			w.update(time.Now())
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// isAboutQuorum reports whether the lack of a quorum can have caused a.
func isAboutQuorum(a api.Alert) bool { return a.Name == shardWithoutLeader || a.Name == nodeNotReady }

// Ready reports whether the watcher knows the alerts that were open before it started.
func (w *Watcher) Ready() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.report.Ready
}

// Problems returns the alerts of all nodes, critical ones first, followed by the notices. A problem has an entry for each
// alert name and reporting node; see Merge.
func (w *Watcher) Problems() []api.Alert {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.list)
}

// Alerts is Problems without the notices.
func (w *Watcher) Alerts() []api.Alert { return filterAlerts(w.Problems(), isAlert) }

// LocalAlerts is Alerts without the alerts that belong to other nodes.
func (w *Watcher) LocalAlerts() []api.Alert {
	return filterAlerts(w.Alerts(), func(a api.Alert) bool { return a.Node == "" || a.Node == w.o.Node })
}

// FillStatus adds the list to a status. Since somebody is watching, the next fetch follows within a second.
func (w *Watcher) FillStatus(s *api.Status) {
	w.watched.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	list := withoutQueueSize(w.list)
	s.Alerts = append(s.Alerts, filterAlerts(list, isAlert)...)
	s.Problems = Merge(list)
	for i, a := range s.Problems {
		s.Problems[i].Severity = Severity(a)
	}
	s.Starting = time.Since(w.createdAt) < evalInterval
	s.ProblemsUnknown = !w.report.Ready || w.partial
}

// Evaluate checks the node's metrics against the rules at the time now, and updates the list.
func (w *Watcher) Evaluate(now time.Time) {
	families, err := w.o.Gather()
	if err != nil {
		w.o.Log.Warn("failed to read the metrics of this node; alerts may be missing", "error", err)
	}
	byName := map[string]*dto.MetricFamily{}
	for _, f := range families {
		byName[f.GetName()] = f
	}
	found := w.evaluator.evaluate(byName, alertStartsOf(w.list), now)
	if err != nil { // a metric that could not be read ends nothing
		found = append(found, filterAlerts(w.measured, func(a api.Alert) bool {
			return len(findSeries(byName, ruleNamed(a.Name).When.Metric, nil)) == 0
		})...)
	}
	w.measured = found
	count := func(state string) uint64 {
		return uint64(sumSeries(findSeries(byName, "quorumta_queue_messages", []Match{{Label: "state", Values: []string{state}}})))
	}
	w.queued = QueueCounts{Due: count("due"), Deferred: count("deferred")}
	w.queued.DeadLetters = uint64(sumSeries(findSeries(byName, "quorumta_queue_dead_letters", nil)))
	w.update(now)
}

// evaluation is the input of one update of the list.
type evaluation struct {
	*observations
	now     time.Time
	uptime  time.Duration
	cluster Cluster
	flow    *mailflow.Tracker
	// suspendedHops is the result of Options.SuspendedHops.
	suspendedHops []string
	// settled means that the leaders have had time to report their queues.
	settled     bool
	deadLetters *deadLetterScan
	// open holds the alerts of the last round.
	open alertStarts
	// pending replaces wasPending as Watcher.pending.
	wasPending, pending map[string]time.Time
}

// conditionDuration records that a condition holds, and returns for how long it has held in every round.
func (r *evaluation) conditionDuration(key string) time.Duration {
	r.pending[key] = cmp.Or(r.wasPending[key], r.now)
	return r.now.Sub(r.pending[key])
}

// lacksReports reports whether a live peer has missed several fetches.
func (r *evaluation) lacksReports() (lacks bool) {
	// Do not return early: conditionDuration must be called for each such peer in every round.
	for node, alive := range r.cluster.Peers {
		if _, reported := r.reports[node]; alive && !reported && r.conditionDuration("unreported/"+node) >= 2*fetchInterval {
			lacks = true
		}
	}
	return lacks
}

// StartAdvice is the next step for a member that does not respond.
const StartAdvice = "Start the node or, if it is running, check the network and firewall."

// memberProblems returns the alerts for the members that are down. A new alert is raised only for an unplanned outage
// that has lasted for downDelay. Until then, a voter that this node has not seen yet gets a notice.
func (r *evaluation) memberProblems() (found []api.Alert) {
	for _, a := range r.cluster.Down {
		a.ID = nodeDown + "/" + a.Subject
		a.Since.Time = r.now.Add(-r.conditionDuration(a.ID))
		lasting := !a.Notice && r.conditionDuration("unplanned/"+a.ID) >= downDelay
		connected := r.uptime >= evalInterval // a node that has just started has not reached the others yet
		if r.open.has(a.ID) || (lasting && connected) {
			a.Notice = false
			found = append(found, a)
		} else if slices.Contains(r.cluster.UnseenVoters, a.Subject) && r.now.Sub(a.Since.Time) >= downDelay {
			a.Notice = true
			found = append(found, a)
		}
	}
	return found
}

// update rebuilds the list from the latest observations.
func (w *Watcher) update(now time.Time) {
	w.startedAt = cmp.Or(w.startedAt, now)
	r := &evaluation{
		observations: &w.observations, now: now, uptime: now.Sub(w.startedAt), cluster: w.o.Cluster(), flow: w.o.Flow,
		settled: now.Sub(w.startedAt) >= settleTime && w.retainer.isSettled(now), deadLetters: w.deadLetters.Load(),
		suspendedHops: w.o.SuspendedHops(), wasPending: w.pending, pending: map[string]time.Time{},
	}
	inherited, ready := w.inheritOpenAlerts(r)
	before := slices.Concat(w.list, inherited)
	r.open = alertStartsOf(before)
	w.recordFailingMail(before, now)

	sites := r.siteProblems()
	observed := slices.Concat(r.groupByIncident(w.measured, before, w.outageAt), r.memberProblems())
	if w.o.Shortage != nil {
		observed = r.withShortage(observed, w.o.Node, w.o.Shortage())
	}
	w.downgradeBootstrapAlerts(r, observed)
	r.describeLockout(observed)
	if old := w.oldMail.Load(); old != nil {
		observed = append(observed, r.oldMailProblems(*old, before)...)
	}
	if ready { // the saved activity may be out of date
		observed = append(observed, w.o.Activity.problems(r, w.o.Expected())...)
		observed = append(observed, r.credentialProblems(w.o.ExpiringCredentials())...)
		var flow []api.Alert
		flow, sites = r.flowProblems(w.o.Node, sites, before)
		observed = slices.Concat(observed, flow, r.deadLetterProblems(before, w.isReported))
	}
	observed = append(observed, r.addressProblems(w.o.Node)...)
	list := slices.Concat(observed, sites, r.backlogProblems())
	for _, node := range slices.Sorted(maps.Keys(r.reports)) {
		list = append(list, filterAlerts(r.reports[node].Observed, isAdopted)...)
	}
	list = append(list, w.retainer.retain(r, before, list)...)
	starts := alertStartsOf(slices.Concat(before, list))
	for i := range list {
		list[i].Since.Time = starts.start(list[i].Key(), list[i].Since.Time)
	}
	sortAlerts(list)
	list = mergeBy(list, func(a api.Alert) string { return a.Key() + "/" + a.Name + "/" + a.Node })
	partial := r.lacksReports()
	w.pending = r.pending

	report := Report{Ready: ready, Queued: w.queued, Open: filterAlerts(list, isAlert)}
	report.Observed = slices.Concat(filterAlerts(observed, isShared), filterAlerts(list, w.isOwn))
	w.mu.Lock()
	w.list = list
	w.report = report
	w.partial = partial
	w.mu.Unlock()
	w.logChanges()
}

// isAdopted reports whether a problem that another node observes belongs in this node's list. Each node has its own
// view of the incidents that are not alerts yet.
func isAdopted(a api.Alert) bool { return a.Name != mailFails || isAlert(a) }

// isOwn reports whether a is a problem of this node.
func (w *Watcher) isOwn(a api.Alert) bool { return a.Node == w.o.Node && !isShared(a) }

// inheritOpenAlerts returns the cluster's open alerts in the round in which the watcher becomes ready. It prefers those of a
// running node, since the saved ones may have ended.
func (w *Watcher) inheritOpenAlerts(r *evaluation) (open []api.Alert, ready bool) {
	if w.report.Ready {
		return nil, true
	}
	for _, report := range r.reports {
		if report.Ready {
			return filterAlerts(report.Open, func(a api.Alert) bool { return !w.isOwn(a) }), true
		}
	}
	if len(r.reports) == len(r.cluster.Peers) || r.uptime >= evalInterval {
		return w.restored, true
	}
	return nil, false
}

// logChanges logs this node's alerts that have started, and those whose problem has ended.
func (w *Watcher) logChanges() {
	for _, a := range w.LocalAlerts() {
		if slices.ContainsFunc(w.logged, func(b api.Alert) bool { return a.Name == b.Name && a.Key() == b.Key() }) {
			continue
		}
		level := slog.LevelWarn
		if a.Critical {
			level = slog.LevelError
		}
		attrs := []slog.Attr{slog.String("alarm", a.Name), slog.String("do", a.Action)}
		if a.Reply != "" {
			attrs = append(attrs, slog.String("reply", a.Reply))
		}
		w.o.Log.LogAttrs(context.Background(), level, "alarm: "+a.Summary, attrs...)
		w.logged = append(w.logged, a)
	}
	open := alertStartsOf(w.list)
	for _, a := range w.logged {
		if !open.has(a.Key()) {
			w.o.Log.Info("alarm is over: "+a.Summary, "alarm", a.Name)
		}
	}
	w.logged = filterAlerts(w.logged, func(a api.Alert) bool { return open.has(a.Key()) })
}
