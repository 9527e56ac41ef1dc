package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"text/tabwriter"
	"time"
)

// Command implements "bench soak".
type Command struct {
	Binary          string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes           int           `help:"Number of nodes." default:"3"`
	Rate            float64       `help:"Messages per second, with sizes from 2 KB to 1 MB." default:"300"`
	Sessions        int           `help:"Maximum number of sessions for each of the four sizes." default:"12"`
	Duration        time.Duration `help:"Duration of the load." default:"1h" name:"for"`
	RestartInterval time.Duration `help:"Interval at which a node is killed or restarted; 0 means never." default:"1m" name:"every"`
	Outage          time.Duration `help:"Keep the first node down for this long, starting a third of the way into the run." name:"down"`
	IdleShard       bool          `help:"Send the last node a single message, so that its shard stays idle."`
	LogKeep         int64         `help:"Set cluster.log_keep to this many MB (default: the node's own default)." name:"log-keep-mb"`
	DrainTimeout    time.Duration `help:"Timeout for delivering the remaining mail." default:"5m" name:"drain"`
	Seed            uint64        `help:"Random seed, to repeat an earlier sequence; 0 generates one." default:"0"`
	Dir             string        `help:"Directory in which to keep configurations, data and logs." type:"path"`
	JSON            string        `help:"File to write the JSON report to." type:"path" name:"json"`
}

// Run runs the soak test, prints the report, and fails unless the report is OK.
func (c *Command) Run(ctx context.Context) error {
	dir := c.Dir
	if dir == "" {
		tempDir, err := os.MkdirTemp("", "soak-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(tempDir) }()
		dir = tempDir
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1
	}
	r, err := Run(ctx, Options{
		Binary: c.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: c.Nodes, Rate: c.Rate, Sessions: c.Sessions,
		Duration: c.Duration, RestartInterval: c.RestartInterval, Drain: c.DrainTimeout, Seed: c.Seed,
		LongOutage: c.Outage, IdleShard: c.IdleShard, LogKeep: c.LogKeep * megabyte,
		Logf: func(line string) { fmt.Fprintln(os.Stderr, line) },
	})
	if c.JSON != "" && len(r.Samples) > 0 {
		text, _ := json.MarshalIndent(r, "", " ")
		err = errors.Join(err, os.WriteFile(c.JSON, append(text, '\n'), 0o644))
	}
	if err != nil {
		return err
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if !r.OK() {
		return errors.New("mail was lost, refused or duplicated, a bounce is missing, replicas differ, resource usage grew, or disk usage was not as documented")
	}
	return nil
}

// Print writes the nodes' resource usage, the refusals and the verdict.
func (r Report) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "largest node\tmemory MB\tgoroutines\tdisk MB\t")
	for i, name := range []string{"first third", "second", "last"} {
		s := r.Samples.PeakInThird(i)
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t\n", name, s.Memory/megabyte, s.Goroutines, s.Disk/megabyte)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	killed := 0
	for _, a := range r.Restarts {
		if a.Kill {
			killed++
		}
	}
	fmt.Fprintf(w, "seed %d: %d acknowledged, %d kills, %d restarts; refused, excluding sessions on the affected nodes: %d; longest time without 250: %.2f s; replicas that differ: %d\n",
		r.Seed, r.Acknowledged, killed, len(r.Restarts)-killed, len(r.Refused), r.GapSeconds, r.Differences)
	// Print only the first ten.
	for i, rejection := range r.Refused {
		if i == 10 {
			break
		}
		fmt.Fprintf(w, "  %s %s %s: %d %s\n", rejection.At.Format(time.TimeOnly), rejection.Target, rejection.Stage, rejection.Code, rejection.Text)
	}
	fmt.Fprintf(w, "the next hop deferred %d times and rejected %d times; %d bounces arrived, and %d were due\n",
		r.Deferred, r.Rejected, r.Bounces, r.BouncesDue)
	r.Disk.print(w)
	return r.Verdict.Print(w)
}
