package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"quorumta/bench/availability"
	"quorumta/bench/harness"
	"quorumta/bench/report"
)

// availabilityCmd implements "bench availability".
type availabilityCmd struct {
	Binary     string        `help:"The quorumta binary." required:"" type:"existingfile"`
	Keepalived string        `help:"Directory with the keepalived files that were shipped with that binary." default:"deploy/keepalived" type:"path"`
	Event      []string      `help:"Events to run: restart, kill, freeze, disk, first-site, second-site, power, pause, two-paused, all-paused, reboots, partition, survive. The default is all."`
	Fallback   bool          `help:"Enable the cluster's fallback queue." default:"true" negatable:""`
	Outage     time.Duration `help:"Time from a failure to its repair." default:"20s"`
	SettleTime time.Duration `help:"Time after the last submission at which missing mail counts as lost." default:"90s" name:"settle"`
	Dir        string        `help:"New directory in which to keep the logs. All users must be able to enter it." type:"path"`
	Out        string        `help:"Path prefix for the JSON report: NAME.json." placeholder:"NAME" type:"path"`
}

// Run puts a cluster and a Postfix pair through each event, and prints what became of their mail. If an event cannot
// be measured, the report still has the others.
func (c *availabilityCmd) Run(ctx context.Context) error {
	if c.Outage < time.Second {
		return fmt.Errorf("--outage is %v, but must be at least 1s", c.Outage)
	}
	for _, name := range c.Event {
		if !slices.Contains(availability.Events(), name) {
			return fmt.Errorf("unknown event %q; choose from %v", name, availability.Events())
		}
	}
	if err := availability.Available(); err != nil {
		return err
	}
	record, err := harness.NewProvenance(ctx, c.Binary)
	if err != nil {
		return err
	}
	o := availability.Options{Binary: c.Binary, Keepalived: c.Keepalived, Dir: c.Dir, Fallback: c.Fallback, Outage: c.Outage, Settle: c.SettleTime}
	if o.Dir == "" {
		dir, remove, err := makeWorkDir("")
		if err != nil {
			return err
		}
		defer remove()
		o.Dir = dir
	}
	if len(c.Event) == 0 {
		c.Event = availability.Events()
	}
	report := report.Availability{Provenance: record, OutageSeconds: c.Outage.Seconds(), NoFallback: !c.Fallback}
	var failed []string
	for _, name := range c.Event {
		r, err := availability.Run(ctx, o, name)
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %w", name, errors.Join(err, ctx.Err()))
		}
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
			failed = append(failed, name)
			continue
		}
		fmt.Printf("%s (load %.1f)\n  quorumta: %v\n  Postfix:  %v\n", r.Description, r.Load, r.Cluster, r.Postfix)
		report.Results = append(report.Results, r)
	}
	report.Provenance.Finish()
	if err := writeReport(c.Out, report); err != nil {
		return err
	}
	if len(failed) > 0 {
		return fmt.Errorf("some events could not be measured; repeat them with --event %s", strings.Join(failed, ","))
	}
	return nil
}
