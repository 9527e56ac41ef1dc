package fairness

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// LimitsCommand implements "bench limits".
//
// It checks that the limits on connections and messages per minute to a next hop hold while shard leadership moves
// every few seconds. With --incoming, it checks an inbound rate limit while a node is killed.
type LimitsCommand struct {
	Binary           string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes            int           `help:"Number of nodes." default:"3"`
	Connections      int           `help:"Cluster-wide connection limit." default:"10"`
	PerMinute        int           `help:"Cluster-wide limit on messages per minute." default:"100"`
	Delay            time.Duration `help:"Time that the next hop takes per message." default:"4s"`
	Duration         time.Duration `help:"Duration of the measurement, after a one-minute warm-up." default:"4m" name:"for"`
	TransferInterval time.Duration `help:"Interval between leadership transfers." default:"3s" name:"move"`
	InboundLimit     int64         `help:"Test an inbound rate limit of this many messages per hour instead, while a node is killed." name:"incoming"`
}

// limitsReport holds the limits and what the next hop observed.
type limitsReport struct {
	Connections, PerMinute int
	// PeakConnections is the maximum number of concurrent connections. Minute is the maximum number of messages in any
	// minute, and Mean the average per minute after the first.
	PeakConnections int64
	Minute          int
	Mean            float64
	// LeadershipTransfers counts leadership transfers, and Delivered messages.
	LeadershipTransfers, Delivered int
}

// rateTolerance is the tolerance above and below a limit.
const rateTolerance = 0.05

// OK reports whether both limits held and the rate was nearly reached. Pacing guarantees that no minute
// exceeds the limit, which costs about 3% or one message per node.
func (r limitsReport) OK() bool {
	return float64(r.PeakConnections) <= float64(r.Connections)*(1+rateTolerance) &&
		float64(r.Minute) <= float64(r.PerMinute)*(1+rateTolerance) &&
		r.Mean >= float64(r.PerMinute)*(1-rateTolerance)
}

// Print writes a table and the verdict.
func (r limitsReport) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "LIMIT\tALLOWED\tPEAK\tMEAN")
	fmt.Fprintf(t, "concurrent connections\t%d\t%d\t\n", r.Connections, r.PeakConnections)
	fmt.Fprintf(t, "messages in any minute\t%d\t%d\t%.1f\n", r.PerMinute, r.Minute, r.Mean)
	fmt.Fprintf(t, "\nleadership transfers: %d; delivered: %d; within %.0f %% of the limits: %v\n",
		r.LeadershipTransfers, r.Delivered, 100*rateTolerance, r.OK())
	return t.Flush()
}

// Run measures, prints the report, and fails if a limit was exceeded or underused.
func (c *LimitsCommand) Run(ctx context.Context) error {
	if c.InboundLimit > 0 {
		return c.runIncoming(ctx)
	}
	r, err := c.measure(ctx)
	if err != nil {
		return err
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if !r.OK() {
		return fmt.Errorf("a limit was exceeded or underused")
	}
	return nil
}

// measure queues a backlog and transfers leadership repeatedly while the cluster delivers it.
func (c *LimitsCommand) measure(ctx context.Context) (limitsReport, error) {
	r := limitsReport{Connections: c.Connections, PerMinute: c.PerMinute}
	dir, err := os.MkdirTemp("", "limits-")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	t, err := harness.StartTrial(starting, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork, Sink: sink.Mode{Delay: sink.Duration(c.Delay)}, Edit: c.addLimits,
	})
	if err != nil {
		return r, err
	}
	defer t.Close()
	whole := time.Minute + c.Duration
	count := int64(float64(c.PerMinute)*whole.Minutes()*1.5) + 300 // more than can be delivered
	if _, err := t.Load(ctx, load.Options{Sessions: 12, Count: count, Size: 2000}); err != nil {
		return r, err
	}
	start := time.Now()
	for time.Since(start) < whole {
		if err := timeutil.SleepErr(ctx, c.TransferInterval); err != nil {
			return r, err
		}
		if c.transferRandomLeader(ctx, t) {
			r.LeadershipTransfers++
		}
	}
	r.PeakConnections = t.Sink.Stats().PeakConnections
	var times []time.Time
	err = t.Sink.Each(func(s sink.Arrival) error {
		times = append(times, s.First)
		return nil
	})
	r.computeRates(times, start.Add(time.Minute))
	return r, err
}

// addLimits adds the destination limits to a node's configuration.
func (c *LimitsCommand) addLimits(_ string, config []byte) []byte {
	return fmt.Appendf(config, "\nsites:\n  - {name: all, connections: %d, messages_per_minute: %d}\n", c.Connections, c.PerMinute)
}

// transferRandomLeader tries to transfer a random shard's leadership to a random node, and reports whether it
// did.
func (c *LimitsCommand) transferRandomLeader(ctx context.Context, t *harness.Trial) bool {
	var s harness.ClusterStatus
	if t.Cluster.Query(ctx, &s, "cluster", "status") != nil || len(s.Shards) == 0 {
		return false
	}
	shard := s.Shards[rand.IntN(len(s.Shards))]
	to := t.Cluster.Nodes[rand.IntN(len(t.Cluster.Nodes))]
	if to.Name == shard.Leader {
		return false
	}
	_, err := to.Command(ctx, "cluster", "transfer", fmt.Sprint(shard.ID), to.Name)
	return err == nil
}

// computeRates sets Delivered, Minute and Mean from the delivery times. Mean covers only those after settled.
func (r *limitsReport) computeRates(times []time.Time, settled time.Time) {
	slices.SortFunc(times, time.Time.Compare)
	r.Delivered = len(times)
	late := 0
	for from, first := range times {
		to := from
		for to < len(times) && times[to].Sub(first) < time.Minute {
			to++
		}
		r.Minute = max(r.Minute, to-from)
		if first.After(settled) {
			late++
		}
	}
	if late > 0 {
		r.Mean = float64(late) / times[len(times)-1].Sub(settled).Minutes()
	}
}
