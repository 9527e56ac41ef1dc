package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// Options configures Run.
type Options struct {
	// Binary is the quorumta binary, Dir its working directory, and Nodes the cluster size.
	Binary string
	Dir    string
	Nodes  int
	// Rate is the messages per second, sent over at most Sessions connections per message size.
	Rate     float64
	Sessions int
	// Duration is the duration of the load. RestartInterval is the interval between kills or restarts of a node; 0 disables
	// them.
	Duration, RestartInterval time.Duration
	// LongOutage is how long the first node is down, starting a third of the way into the run.
	LongOutage time.Duration
	// IdleShard sends the last node a single message, so that the shard it leads stays idle.
	IdleShard bool
	// LogKeep is cluster.log_keep in bytes; 0 means the default.
	LogKeep int64
	// Drain is how long the remaining mail may take to be delivered.
	Drain time.Duration
	Seed  uint64
	Logf  func(string)
}

// messageSizeMix is the distribution of message sizes, modeled on a company's relay.
var messageSizeMix = []struct {
	size  int
	share float64
}{{2_000, 0.45}, {10_000, 0.40}, {100_000, 0.14}, {1_000_000, 0.01}}

// The next hop is imperfect. It defers some messages at random, and does not know the second recipient that a share of
// the messages has.
const (
	deferredPercent  = 2
	bouncingShare    = 0.01
	unknownRecipient = "r1@sink.example"
)

// compareTime is the timeout for the deep comparison of replicas.
const compareTime = 10 * time.Minute

// NodeRestart records a kill or restart of a node, and when it was ready again.
type NodeRestart struct {
	Node    string    `json:"node"`
	Kill    bool      `json:"kill"` // SIGKILL, else SIGTERM
	At      time.Time `json:"at"`
	ReadyAt time.Time `json:"back"`
}

// Report is the result of a soak test.
type Report struct {
	Seed     uint64          `json:"seed"`
	Restarts []NodeRestart   `json:"acts"`
	Samples  ResourceSamples `json:"samples"`
	// Acknowledged counts accepted messages. Refused lists the refusals and broken connections that no NodeRestart
	// explains.
	Acknowledged int64            `json:"acknowledged"`
	Refused      []load.Rejection `json:"refused,omitempty"`
	// Deferred and Rejected count the next hop's replies. BouncesDue is the number of acknowledged messages with an
	// unknown recipient, and Bounces that of the DSNs that have arrived.
	Deferred   int64 `json:"hop_deferred"`
	Rejected   int64 `json:"hop_rejected"`
	BouncesDue int64 `json:"bounces_due"`
	Bounces    int64 `json:"bounces"`
	// GapSeconds is the longest time without a 250, seconds.
	GapSeconds  float64         `json:"longest_gap_s"`
	Verdict     harness.Verdict `json:"verdict"`
	Differences int             `json:"differences"`
	Disk        DiskReport      `json:"disk"`
}

// OK reports whether no mail or bounce was lost, no mail was refused, the replicas are equal, the nodes have not
// grown, and disk usage was as documented.
func (r Report) OK() bool {
	return r.Verdict.OK() && r.Bounces >= r.BouncesDue && len(r.Refused) == 0 && r.Differences == 0 && r.Samples.HasLeveledOff() && r.Disk.OK()
}

// validate rejects options that would leave the clients without a node or a quorum.
func (o Options) validate() error {
	switch {
	case o.LongOutage > 0 && o.Nodes < 3:
		return errors.New("--down needs at least 3 nodes, so that a quorum remains")
	case o.LongOutage > o.Duration*2/3:
		return errors.New("--down must not exceed two thirds of --for")
	case o.IdleShard && o.Nodes < 2:
		return errors.New("--idle-shard needs at least 2 nodes")
	}
	return nil
}

// Run runs the soak test and evaluates it.
func Run(ctx context.Context, o Options) (Report, error) {
	r := Report{Seed: o.Seed}
	if err := o.validate(); err != nil {
		return r, err
	}
	starting, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	t, err := harness.StartTrial(starting, harness.TrialOptions{
		Binary: o.Binary, Dir: o.Dir, Nodes: o.Nodes, Trust: harness.LoopbackNetwork, Edit: o.editConfig,
		Sink: sink.Mode{ErrorPercent: deferredPercent, Unknown: unknownRecipient},
	})
	if err != nil {
		return r, err
	}
	defer t.Close()
	r.Disk.Baseline = largestData(t.Cluster.Nodes)
	if o.IdleShard {
		if err := seedIdleShard(ctx, t); err != nil {
			return r, err
		}
	}
	loads, err := o.loads(t)
	if err != nil {
		return r, err
	}
	running, stop := context.WithTimeout(ctx, o.Duration)
	defer stop()
	var wg sync.WaitGroup
	reports := make([]load.Report, len(loads))
	for i, l := range loads {
		wg.Go(func() { reports[i] = l.Run(running) })
	}
	wg.Go(func() { r.Samples = collectSamples(running, t.Cluster.Nodes) })
	r.Restarts, err = o.runOutages(running, t)
	stop()
	wg.Wait()
	err = errors.Join(err, ctx.Err())
	if err != nil {
		return r, err
	}
	r.addLoadReports(reports, t.Cluster.Nodes)
	o.Logf(fmt.Sprintf("%d acknowledged; waiting for the rest", r.Acknowledged))
	waiting, cancelWait := context.WithTimeout(ctx, o.Drain)
	defer cancelWait()
	if err := t.WaitEmpty(waiting); err != nil {
		return r, err
	}
	hop := t.Sink.Stats()
	r.Deferred = hop.Deferred
	r.Rejected = hop.Rejected
	r.Bounces = hop.WithoutID
	if err := r.judgeDisk(ctx, o, t); err != nil {
		return r, err
	}
	r.Verdict, err = t.Judge(ctx)
	if err != nil {
		return r, err
	}
	comparing, cancelCompare := context.WithTimeout(ctx, compareTime)
	defer cancelCompare()
	r.Differences, err = t.CountDivergentReplicas(comparing)
	return r, err
}

// loads returns one load for each message size in mix, and lastly that with an unknown recipient.
func (o Options) loads(t *harness.Trial) ([]*load.Load, error) {
	targets := t.Cluster.SMTPAddresses()
	if o.IdleShard {
		targets = targets[:len(targets)-1]
	}
	var streams []load.Options
	for _, m := range messageSizeMix {
		streams = append(streams, load.Options{Size: m.size, Rate: o.Rate * (1 - bouncingShare) * m.share})
	}
	streams = append(streams, load.Options{Size: messageSizeMix[0].size, Rate: o.Rate * bouncingShare, Recipients: 2})
	var loads []*load.Load
	for _, stream := range streams {
		stream.Targets = targets
		// Each session sends about once a second, so that it quickly notices when its node is down.
		stream.Sessions = min(o.Sessions, int(math.Ceil(stream.Rate)))
		l, err := t.NewLoad(stream)
		if err != nil {
			return nil, err
		}
		loads = append(loads, l)
	}
	return loads, nil
}

// outage is a planned stop of a node.
type outage struct {
	node         int
	kill         bool
	at, duration time.Duration
}

// outages returns the planned stops in order of time. No restart falls into the long outage. The long outage kills
// node 0 after a third of the run. The other stops are at every RestartInterval, on random nodes.
func (o Options) outages() (plan []outage) {
	random := rand.New(rand.NewPCG(o.Seed, 0))
	long := outage{kill: true, at: o.Duration / 3, duration: o.LongOutage}
	if o.LongOutage > 0 {
		plan = append(plan, long)
	}
	for at := o.RestartInterval; o.RestartInterval > 0 && at < o.Duration; at += o.RestartInterval {
		next := outage{node: random.IntN(o.Nodes), kill: random.IntN(2) == 0, at: at}
		if o.LongOutage == 0 || at < long.at || at > long.at+long.duration {
			plan = append(plan, next)
		}
	}
	slices.SortFunc(plan, func(a, b outage) int { return cmp.Compare(a.at, b.at) })
	return plan
}

// runOutages stops and starts nodes as planned, and returns when ctx is done. A node is stopped only after the
// previous one is ready again.
func (o Options) runOutages(ctx context.Context, t *harness.Trial) ([]NodeRestart, error) {
	start := time.Now()
	var actions []NodeRestart
	for _, next := range o.outages() {
		if timeutil.SleepErr(ctx, time.Until(start.Add(next.at))) != nil {
			break
		}
		n := t.Cluster.Nodes[next.node]
		action := NodeRestart{Node: n.Name, Kill: next.kill, At: time.Now()}
		if action.Kill {
			n.Kill()
		} else if err := n.Stop(context.WithoutCancel(ctx)); err != nil {
			return actions, fmt.Errorf("stop %s: %w", n.Name, err)
		}
		_ = timeutil.SleepErr(ctx, next.duration) // the node is needed for the verdict in any case
		if err := n.Start(); err != nil {
			return actions, err
		}
		ready, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		err := n.WaitReady(ready)
		cancel()
		if err != nil {
			return actions, err
		}
		action.ReadyAt = time.Now()
		actions = append(actions, action)
		o.Logf(fmt.Sprintf("%s %s, back after %.1f s",
			action.Node, map[bool]string{true: "killed", false: "restarted"}[action.Kill], action.ReadyAt.Sub(action.At).Seconds()))
	}
	<-ctx.Done()
	return actions, nil
}

// addLoadReports sums the acknowledged messages and collects the unexplained refusals.
func (r *Report) addLoadReports(reports []load.Report, nodes []*harness.Node) {
	names := map[string]string{}
	for _, n := range nodes {
		names[n.SMTP] = n.Name
	}
	for _, one := range reports {
		r.Acknowledged += one.Acknowledged
		for _, rejection := range one.Rejections {
			if !r.isExplained(rejection, names[rejection.Target]) {
				r.Refused = append(r.Refused, rejection)
			}
		}
	}
	r.BouncesDue = reports[len(reports)-1].Acknowledged
	// The smallest messages are the most frequent, so they measure the gap best.
	r.GapSeconds = reports[0].LongestGap.Seconds
}

// noticeWindow is how long a session may take to notice that its node was stopped.
const noticeWindow = 3 * time.Second

// isExplained reports whether a refusal is a 421 or a broken connection caused by a planned stop of node.
func (r *Report) isExplained(rejection load.Rejection, node string) bool {
	return slices.ContainsFunc(r.Restarts, func(a NodeRestart) bool {
		return a.Node == node && !rejection.At.Before(a.At) && rejection.At.Before(a.ReadyAt.Add(noticeWindow)) &&
			(rejection.Code == 0 || rejection.Code == 421)
	})
}
