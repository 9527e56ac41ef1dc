package demo

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/timeutil"
)

const (
	// With --chaos, the first node is killed after firstKillDelay and another every killInterval. Each stays
	// down for downtime after the failover.
	firstKillDelay = 5 * time.Second
	killInterval   = 20 * time.Second
	downtime       = 5 * time.Second
	// stepTimeout limits the wait for a failover or a restart.
	stepTimeout = time.Minute
	// progressRows is the number of rows that a run without --chaos prints while mail flows.
	progressRows = 5
)

// timeline prints one row for each event of the demo, with the message counts at that moment.
// Only one goroutine uses it at a time.
type timeline struct {
	trial   *harness.Trial
	load    *load.Load
	out     io.Writer
	started time.Time
}

// newTimeline returns a timeline that reports on the cluster t and the load l.
func newTimeline(t *harness.Trial, l *load.Load, out io.Writer) *timeline {
	return &timeline{trial: t, load: l, out: out}
}

// begin starts the clock and prints the heading and the first row.
func (l *timeline) begin(ctx context.Context) error {
	s, err := l.awaitStatus(ctx, "the cluster status", func(harness.ClusterStatus) bool { return true })
	if err != nil {
		return err
	}
	l.started = time.Now()
	fmt.Fprintln(l.out, "  TIME  ACCEPTED  DELIVERED  EVENT")
	if len(s.Nodes) == 1 {
		l.printf("Node ready.")
	} else {
		l.printf("Cluster ready: %d queue shards, %d replicas of each.", len(s.Shards), len(s.Shards[0].Replicas))
	}
	return nil
}

// printf prints one row with the elapsed time, the message counts and the formatted text.
func (l *timeline) printf(format string, args ...any) {
	delivered := l.trial.Sink.Stats().Recipients
	fmt.Fprintf(l.out, "%5.1fs  %8d  %9d  %s\n", time.Since(l.started).Seconds(), l.load.Report().Acknowledged, delivered, fmt.Sprintf(format, args...))
}

// reportProgress prints progressRows rows, evenly spread over total.
func (l *timeline) reportProgress(sendCtx context.Context, total time.Duration) {
	for range progressRows {
		before := l.load.Report().Acknowledged
		if timeutil.SleepErr(sendCtx, total/(progressRows+1)) != nil {
			return
		}
		if l.load.Report().Acknowledged > before {
			l.printf("Mail is flowing.")
		} else {
			l.printf("No mail has been accepted since the previous row.")
		}
	}
}

// killNodes kills and restarts one node after another until sendCtx is done. It completes a round that
// has begun, so that all nodes are running when it returns nil.
func (l *timeline) killNodes(ctx, sendCtx context.Context, total time.Duration) error {
	next := l.started.Add(min(firstKillDelay, total/3))
	for round := 0; timeutil.SleepErr(sendCtx, time.Until(next)) == nil && sendCtx.Err() == nil; round++ {
		next = time.Now().Add(killInterval)
		victim, shards, err := l.chooseVictim(ctx, round)
		if err != nil {
			return err
		}
		victim.Kill()
		l.printf("Killed %s with SIGKILL.", victim.Name)
		if err := l.awaitFailover(ctx, victim, shards); err != nil {
			return err
		}
		_ = timeutil.SleepErr(sendCtx, downtime) // restart at once if sending has ended
		if err := l.restart(ctx, victim); err != nil {
			return err
		}
	}
	return nil
}

// chooseVictim returns a node that leads at least one shard, and those shards. The nodes take turns.
func (l *timeline) chooseVictim(ctx context.Context, round int) (victim *harness.Node, shards []int, err error) {
	nodes := l.trial.Cluster.Nodes
	_, err = l.awaitStatus(ctx, "a shard leader", func(s harness.ClusterStatus) bool {
		for i := 0; i < len(nodes) && len(shards) == 0; i++ {
			victim = nodes[(round+i)%len(nodes)]
			for _, shard := range s.Shards {
				if shard.Leader == victim.Name {
					shards = append(shards, shard.ID)
				}
			}
		}
		return len(shards) > 0
	})
	return victim, shards, err
}

// awaitFailover waits until other nodes lead the victim's shards, and prints the new leaders.
func (l *timeline) awaitFailover(ctx context.Context, victim *harness.Node, shards []int) error {
	s, err := l.awaitStatus(ctx, "the failover from "+victim.Name, func(s harness.ClusterStatus) bool {
		return !slices.ContainsFunc(s.Shards, func(shard harness.ShardStatus) bool { return shard.Leader == "" || shard.Leader == victim.Name })
	})
	if err != nil {
		return err
	}
	var moved []string
	for _, shard := range s.Shards {
		if slices.Contains(shards, shard.ID) {
			moved = append(moved, fmt.Sprintf("%s took over shard %d", shard.Leader, shard.ID))
		}
	}
	l.printf("Failover: %s from %s.", strings.Join(moved, ", "), victim.Name)
	return nil
}

// restart starts a killed node and waits until it has applied everything committed while it was down.
func (l *timeline) restart(ctx context.Context, n *harness.Node) error {
	before, err := l.awaitStatus(ctx, "the cluster status", func(harness.ClusterStatus) bool { return true })
	if err != nil {
		return err
	}
	if err := n.Start(); err != nil {
		return fmt.Errorf("cannot restart %s: %w", n.Name, err)
	}
	startCtx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := n.WaitReady(startCtx); err != nil {
		return fmt.Errorf("%s did not become ready after its restart: %w", n.Name, err)
	}
	if _, err := l.awaitStatus(ctx, n.Name+" to catch up", func(s harness.ClusterStatus) bool { return s.DescribeLag(before, n.Name) == "" }); err != nil {
		return err
	}
	l.printf("Restarted %s; it has rejoined and caught up.", n.Name)
	return nil
}

// awaitStatus polls the cluster status until it lists shards and satisfies done.
func (l *timeline) awaitStatus(ctx context.Context, description string, done func(harness.ClusterStatus) bool) (s harness.ClusterStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err = harness.WaitFor(ctx, description, harness.QueryInterval, func() (bool, error) {
		s = harness.ClusterStatus{}
		return l.trial.Cluster.Query(ctx, &s, "cluster", "status") == nil && len(s.Shards) > 0 && done(s), nil
	})
	return s, err
}
