// Package demo runs a cluster of real processes on one machine, with simulated senders and next hops that accept,
// defer or reject mail. It can kill nodes while mail flows, and verifies at the end that every accepted message was
// delivered.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// options configures a demo run.
type options struct {
	// Binary is the path of the quorumta binary that runs the nodes.
	Binary string
	Nodes  int
	// Duration is how long to send mail.
	Duration time.Duration
	// Chaos makes the next hop refuse a node, and then kills and restarts nodes, while mail is being sent.
	Chaos bool
	// Keep preserves the cluster's directory after the demo.
	Keep bool
	// Rate is in messages per second, and Sessions is the number of concurrent SMTP connections.
	Rate     float64
	Sessions int
}

// drainTimeout is how long the queue may take to empty at the end.
const drainTimeout = 2 * time.Minute

// errMailLost is returned when mail was lost, or was delivered when it should not have been.
var errMailLost = errors.New("the demo found lost or unexpected mail: see the table above; run it with --keep to keep the node logs")

// runLoadDemo starts a cluster, relays mail through it and prints the result. It returns errMailLost if an acknowledged
// message was lost, or was duplicated without being marked in doubt.
func runLoadDemo(ctx context.Context, o options, out io.Writer) error {
	dir, cleanup, err := prepareDirectory(o, out)
	if err != nil {
		return err
	}
	defer cleanup()
	startCtx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	t, err := harness.StartTrial(startCtx, harness.TrialOptions{Binary: o.Binary, Dir: dir, Nodes: o.Nodes})
	if err != nil {
		return fmt.Errorf("cannot start the demo cluster: %w", err)
	}
	defer t.Close()
	l, err := t.NewLoad(load.Options{Sessions: o.Sessions, Rate: o.Rate, Duration: o.Duration})
	if err != nil {
		return err
	}
	rate := fmt.Sprintf("%g messages per second", o.Rate)
	if o.Rate == 0 {
		rate = "messages as fast as possible"
	}
	fmt.Fprintf(out, "Relaying %s to a test SMTP server for %g s.\n\n", rate, o.Duration.Seconds())
	report, err := relayLoad(ctx, o, newTimeline(t, l, out))
	if err != nil {
		return err
	}
	v, err := t.Judge(ctx)
	if err != nil {
		return err
	}
	return printResult(out, v, report)
}

// prepareDirectory creates the directory for the nodes and announces their start. cleanup removes the directory
// unless it is to be kept.
func prepareDirectory(o options, out io.Writer) (dir string, cleanup func(), err error) {
	dir, err = os.MkdirTemp("", "quorumta-demo-")
	if err != nil {
		return "", nil, fmt.Errorf("cannot create a temporary directory for the demo: %w", err)
	}
	nodes := fmt.Sprintf("%d nodes on this machine, each with its own process and data directory", o.Nodes)
	if o.Nodes == 1 {
		nodes = "1 node on this machine"
	}
	fmt.Fprintf(out, "Starting %s.\n", nodes)
	if o.Keep {
		fmt.Fprintln(out, "Configuration, data and logs will be kept in", dir)
		return dir, func() {}, nil
	}
	return dir, func() { _ = os.RemoveAll(dir) }, nil
}

// relayLoad sends the load while the timeline reports on it, then waits for the queue to empty.
func relayLoad(ctx context.Context, o options, events *timeline) (load.Report, error) {
	if err := events.begin(ctx); err != nil {
		return load.Report{}, err
	}
	sendCtx, stop := context.WithCancel(ctx)
	defer stop()
	reported := make(chan error, 1)
	go func() {
		if !o.Chaos {
			events.reportProgress(sendCtx, o.Duration)
			reported <- nil
			return
		}
		err := events.refuseNode(ctx, sendCtx)
		if err == nil {
			err = events.killNodes(ctx, sendCtx, o.Duration)
		}
		stop()
		reported <- err
	}()
	report := events.load.Run(sendCtx)
	stop()
	if err := <-reported; ctx.Err() != nil {
		return report, errors.New("the demo was interrupted")
	} else if err != nil {
		return report, err
	}
	drainCtx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := events.trial.WaitEmpty(drainCtx); err != nil {
		events.printf("Sending has stopped, but mail is still queued: %v", err)
	} else {
		events.printf("Sending has stopped and the queue is empty.")
	}
	return report, nil
}

// printResult prints the final tally, or the full evidence if the run failed.
func printResult(out io.Writer, v harness.Verdict, r load.Report) error {
	fmt.Fprintf(out, "\nResult: accepted %d, delivered %d, lost %d, duplicated %d\n", v.Acknowledged, v.Delivered, v.Lost, v.Duplicates)
	if !v.OK() {
		return errors.Join(v.Print(out), errMailLost)
	}
	if v.Duplicates > 0 {
		fmt.Fprintln(out, "  Duplicates come from deliveries cut off by a kill; the history records each.")
	}
	if n := r.Transient + r.Unknown; n > 0 {
		fmt.Fprintf(out, "  Not acknowledged, so a real client would retry: %d (%d arrived anyway).\n", n, v.Recovered)
	}
	if r.Permanent > 0 {
		fmt.Fprintf(out, "  Rejected with a 5xx reply: %d.\n", r.Permanent)
	}
	fmt.Fprintf(out, "  Longest pause in accepting mail: %.2f s.\n", r.LongestGap.Seconds)
	_, err := fmt.Fprintln(out, "verdict: PASS (every accepted message was delivered)")
	return err
}
