// Package uptime checks that nodes which are never restarted do not grow with the mail that they relay.
//
// The mail is sent in equal batches. After each, the queue drains and the nodes are measured at rest, so that the
// result does not depend on the speed of the machine.
package uptime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/proc"
	"quorumta/bench/sink"
	"quorumta/bench/trial"
	"quorumta/bench/verdict"
)

const (
	batches = 12
	// maxMessages is the number of deliveries that the sink can record.
	maxMessages = 4_000_000
	// machineBytes is the memory of the smallest supported machine, of which a node gives half to Go.
	machineBytes   = 1 << 30
	reloadInterval = time.Minute
	// timeout limits the start of the cluster, a reload, a reply, and a period without accepted mail.
	timeout        = 5 * time.Minute
	compareTimeout = 30 * time.Minute
)

// Options configures Run. Every field is required.
type Options struct {
	Binary string
	// Dir receives the configurations, data, logs and heap profiles.
	Dir       string
	Nodes     int
	Messages  int64
	SizeBytes int
	Sessions  int
	// Drain is how long the remaining mail of a batch may take to be delivered.
	Drain    time.Duration
	Progress io.Writer
}

// run is the state of one call of Run.
type run struct {
	o       Options
	trial   *trial.Trial
	records []load.Record
	report  Report
}

// Run relays the mail. An error means that the run is incomplete; Report.Check judges a complete one.
func Run(ctx context.Context, o Options) (Report, error) {
	if o.Messages < batches || o.Messages > maxMessages {
		return Report{}, fmt.Errorf("--messages must be between %d and %d", batches, maxMessages)
	}
	starting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t, err := trial.Start(starting, trial.Options{
		Binary: o.Binary, Dir: filepath.Join(o.Dir, "cluster"), Nodes: o.Nodes, Trust: proc.Loopback,
		Env: []string{fmt.Sprint("GOMEMLIMIT=", machineBytes/2), fmt.Sprint("GODEBUG=memprofilerate=", profileRateBytes)},
	})
	if err != nil {
		return Report{}, err
	}
	defer t.Close()
	r := &run{o: o, trial: t, records: make([]load.Record, 0, o.Messages), report: Report{Messages: o.Messages}}
	for _, n := range t.Cluster.Nodes {
		r.report.Nodes = append(r.report.Nodes, Series{Node: n.Name})
	}
	for batch := int64(1); batch <= batches; batch++ {
		if err := r.send(ctx, o.Messages*batch/batches-int64(len(r.records))); err != nil {
			return Report{}, err
		}
		if err := r.measure(ctx, batch); err != nil {
			return Report{}, err
		}
	}
	if err := r.judge(ctx); err != nil {
		return Report{}, err
	}
	comparing, cancelCompare := context.WithTimeout(ctx, compareTimeout)
	defer cancelCompare()
	r.report.Differences, err = t.Differences(comparing)
	return r.report, err
}

// send sends a batch to the first node, amid reloads.
func (r *run) send(ctx context.Context, count int64) error {
	l, err := load.New(load.Options{
		Targets: r.trial.Cluster.SMTP()[:1], Sessions: r.o.Sessions, Count: count, Size: r.o.SizeBytes, PerConnection: 1,
		ConnectTimeout: timeout, CommandTimeout: timeout, DotTimeout: timeout,
		Record: func(record load.Record) { r.records = append(r.records, record) },
	})
	if err != nil {
		return err
	}
	sending, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Run(sending)
	}()
	err = r.reloadUntil(ctx, done, l)
	stop()
	<-done
	sent := l.Report()
	r.report.Acknowledged += sent.Acknowledged
	r.report.Refused += sent.Targets[0].Refused + sent.Targets[0].Broken
	if len(sent.Refusals) > 0 {
		first := sent.Refusals[0]
		r.logf("first refusal of this batch, at %s: %s: %d %s", first.At.Format(time.TimeOnly), first.Stage, first.Code, first.Text)
	}
	return errors.Join(err, ctx.Err())
}

// reloadUntil reloads at once and then at intervals, until done is closed. It fails if the load makes no progress.
func (r *run) reloadUntil(ctx context.Context, done <-chan struct{}, l *load.Load) error {
	var acknowledged int64
	progressed := time.Now()
	for time.Since(progressed) < timeout {
		if err := r.reload(ctx); err != nil {
			return err
		}
		select {
		case <-done:
			return nil
		case <-time.After(reloadInterval):
		}
		sent := l.Report()
		if sent.Acknowledged > acknowledged {
			acknowledged = sent.Acknowledged
			progressed = time.Now()
		}
		r.logf("%d of %d messages accepted, %.0f/s", r.report.Acknowledged+acknowledged, r.o.Messages, sent.Rate)
	}
	return fmt.Errorf("no message has been accepted for %v", timeout)
}

// reload toggles a setting in the first node's file, and applies it to all nodes.
func (r *run) reload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	n := r.trial.Cluster.Nodes[0]
	config, err := os.ReadFile(n.Config)
	if err != nil {
		return err
	}
	settings := [][]byte{[]byte("warn_after: [4h]"), []byte("warn_after: [5h]")}
	current := settings[r.report.Reloads%2]
	next := settings[(r.report.Reloads+1)%2]
	if !bytes.Contains(config, current) {
		return fmt.Errorf("%s lacks the setting %q", n.Config, current)
	}
	if err := os.WriteFile(n.Config, bytes.Replace(config, current, next, 1), 0o644); err != nil {
		return err
	}
	if out, err := n.Command(ctx, "apply"); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	r.report.Reloads++
	return nil
}

// measure waits until the cluster is at rest, and adds a sample of each node to the report.
func (r *run) measure(ctx context.Context, batch int64) error {
	draining, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	if err := r.trial.WaitEmpty(draining); err != nil {
		return err
	}
	err := trial.Wait(draining, "idle connections to the next hop to close", 100*time.Millisecond, func() (bool, error) {
		return r.trial.Sink.Stats().Open == 0, nil
	})
	if err != nil {
		return err
	}
	for i, n := range r.trial.Cluster.Nodes {
		s, err := takeSample(ctx, n, filepath.Join(r.o.Dir, fmt.Sprintf("%s-%d.pprof", n.Name, batch)))
		if err != nil {
			return fmt.Errorf("measure %s: %w", n.Name, err)
		}
		r.report.Nodes[i].Samples = append(r.report.Nodes[i].Samples, s)
		r.logf("batch %d of %d, %s: %v", batch, batches, n.Name, s)
	}
	return nil
}

// judge compares the accepted mail with the deliveries. Unlike Trial.Judge, it reads the history only of
// duplicates, because that of millions of messages takes gigabytes.
func (r *run) judge(ctx context.Context) error {
	doubts, err := r.readDoubts(ctx)
	if err != nil {
		return err
	}
	j := verdict.NewJudge(doubts)
	for _, record := range r.records {
		j.Record(record)
	}
	err = r.trial.Sink.Each(func(s sink.Seen) error {
		j.Seen(s)
		return nil
	})
	j.Stats(r.trial.Sink.Stats())
	r.report.Verdict = j.Verdict()
	return err
}

// readDoubts returns the in-doubt events of the messages that arrived more than once.
func (r *run) readDoubts(ctx context.Context) (verdict.Doubts, error) {
	duplicated := map[string]bool{}
	err := r.trial.Sink.Each(func(s sink.Seen) error {
		if s.Copies > 1 {
			duplicated[s.ID] = true
		}
		return nil
	})
	if err != nil {
		return verdict.Doubts{}, err
	}
	var history bytes.Buffer
	for _, record := range r.records {
		if !duplicated[record.ID] || record.QueueID == "" {
			continue
		}
		events, err := r.trial.Cluster.Events(ctx, "--id", record.QueueID)
		if err != nil {
			return verdict.Doubts{}, fmt.Errorf("query the history of a duplicate: %w", err)
		}
		history.Write(events)
	}
	return verdict.ReadDoubts(&history)
}

// logf prints a progress line.
func (r *run) logf(format string, args ...any) {
	fmt.Fprintln(r.o.Progress, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
