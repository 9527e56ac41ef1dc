package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/inject"
)

// ZonesCommand implements "bench zones".
type ZonesCommand struct {
	Fault        string        `arg:"" help:"Fault to inject. dies: the node in one of two zones is killed and restarted; cut: it is partitioned from the other nodes but not from its clients; rough: the links lose 1 % of packets, add up to 30 ms of jitter and carry 10 Mbit/s." enum:"dies,cut,rough" name:"what"`
	Binary       string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Delay        time.Duration `help:"One-way latency between zones." default:"5ms"`
	Duration     time.Duration `help:"Duration of the fault." default:"1m" name:"for"`
	Rate         float64       `help:"Messages per second; 0 uses a fraction of the maximum acceptance rate." default:"0"`
	RateFraction float64       `help:"Fraction of the maximum acceptance rate to offer if no rate is given." default:"0.7" name:"share"`
	Size         int           `help:"Message size in bytes." default:"10000"`
	Clients      int           `help:"Number of concurrent sessions." default:"100"`
	Witness      bool          `help:"Run a witness instead of a full node in the third zone."`
	Config       []string      `help:"Setting to add to each configuration: \"SECTION.KEY: VALUE\", or a line to append. Repeatable." sep:"none"`
	Dir          string        `help:"Directory in which to keep configurations, data and logs." type:"path"`
	JSON         string        `help:"File to write the JSON report to." type:"path" name:"json"`
}

// Run runs the scenario and prints the report. It fails if mail was lost or duplicated, replicas differ, or an
// election is unexplained.
func (c *ZonesCommand) Run(ctx context.Context) error {
	dir := c.Dir
	if dir == "" {
		tempDir, err := os.MkdirTemp("", "zones-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(tempDir) }()
		dir = tempDir
	}
	r, err := runZoneScenario(ctx, c.options(dir))
	if err != nil {
		return err
	}
	if c.JSON != "" {
		text, err := json.MarshalIndent(r, "", "  ")
		if err == nil {
			err = os.WriteFile(c.JSON, append(text, '\n'), 0o644)
		}
		if err != nil {
			return fmt.Errorf("write the report: %w", err)
		}
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if !r.OK() {
		return errors.New("mail was lost or duplicated, replicas differ, or an election was unexplained")
	}
	return nil
}

// options translates the flags into zoneOptions.
func (c *ZonesCommand) options(dir string) zoneOptions {
	o := zoneOptions{
		Binary: c.Binary, Dir: filepath.Clean(dir), Links: inject.LinkShape{Delay: c.Delay, Ordered: true},
		Config: append([]string{"cluster.shards: 2", "cluster.acknowledge: zones"}, c.Config...),
		Node:   map[string][]string{"n1": {"cluster.zone: a"}, "n2": {"cluster.zone: b"}, "n3": {"cluster.zone: c"}},
		Rate:   c.Rate, Share: c.RateFraction, Size: c.Size, Clients: c.Clients, Duration: c.Duration, Witness: c.Witness,
		Logf: func(line string) { fmt.Fprintln(os.Stderr, line) },
	}
	switch c.Fault {
	case "dies":
		o.Inject = (*zoneCluster).Kill
	case "cut":
		o.Inject = (*zoneCluster).Partition
		o.ClientsPerZone = true
	case "rough":
		o.Links.Jitter = 30 * time.Millisecond
		o.Links.Loss = 0.01
		o.Links.Rate = 10e6 / 8
	}
	return o
}
