package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

const (
	uptimeBatches = 12
	// maxMessages is the number of deliveries that the sink can record.
	maxMessages = 4_000_000
	// machineBytes is the memory of the smallest supported machine, of which a node gives half to Go.
	machineBytes   = 1 << 30
	reloadInterval = time.Minute
	// uptimeStepTimeout limits the start of the cluster, a reload, a reply, and a period without accepted mail.
	uptimeStepTimeout = 5 * time.Minute
	compareTimeout    = 30 * time.Minute
)

// UptimeOptions configures RunUptime. Every field is required.
type UptimeOptions struct {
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

// uptimeRun is the state of one call of RunUptime.
type uptimeRun struct {
	o       UptimeOptions
	trial   *harness.Trial
	records []load.Record
	report  UptimeReport
}

// RunUptime relays the mail. An error means that the run is incomplete; UptimeReport.Check judges a complete one.
//
// The mail is sent in equal batches. After each, the queue drains and the nodes are measured at rest, so that the
// result does not depend on the speed of the machine.
// The measured heap excludes the caches of Pebble and the search index.
func RunUptime(ctx context.Context, o UptimeOptions) (UptimeReport, error) {
	if o.Messages < uptimeBatches || o.Messages > maxMessages {
		return UptimeReport{}, fmt.Errorf("--messages must be between %d and %d", uptimeBatches, maxMessages)
	}
	starting, cancel := context.WithTimeout(ctx, uptimeStepTimeout)
	defer cancel()
	t, err := harness.StartTrial(starting, harness.TrialOptions{
		Binary: o.Binary, Dir: filepath.Join(o.Dir, "cluster"), Nodes: o.Nodes, Trust: harness.LoopbackNetwork,
		Env: []string{fmt.Sprint("GOMEMLIMIT=", machineBytes/2), fmt.Sprint("GODEBUG=memprofilerate=", profileRateBytes)},
	})
	if err != nil {
		return UptimeReport{}, err
	}
	defer t.Close()
	r := &uptimeRun{o: o, trial: t, records: make([]load.Record, 0, o.Messages), report: UptimeReport{Messages: o.Messages}}
	for _, n := range t.Cluster.Nodes {
		r.report.Nodes = append(r.report.Nodes, HeapSeries{Node: n.Name})
	}
	for batch := int64(1); batch <= uptimeBatches; batch++ {
		if err := r.send(ctx, o.Messages*batch/uptimeBatches-int64(len(r.records))); err != nil {
			return UptimeReport{}, err
		}
		if err := r.measure(ctx, batch); err != nil {
			return UptimeReport{}, err
		}
	}
	if err := r.judge(ctx); err != nil {
		return UptimeReport{}, err
	}
	comparing, cancelCompare := context.WithTimeout(ctx, compareTimeout)
	defer cancelCompare()
	r.report.Differences, err = t.CountDivergentReplicas(comparing)
	return r.report, err
}

// send sends a batch to the first node, amid reloads.
func (r *uptimeRun) send(ctx context.Context, count int64) error {
	l, err := load.New(load.Options{
		Targets: r.trial.Cluster.SMTPAddresses()[:1], Sessions: r.o.Sessions, Count: count, Size: r.o.SizeBytes, PerConnection: 1,
		ConnectTimeout: uptimeStepTimeout, CommandTimeout: uptimeStepTimeout, DotTimeout: uptimeStepTimeout,
		OnRecord: func(record load.Record) { r.records = append(r.records, record) },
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
	if len(sent.Rejections) > 0 {
		first := sent.Rejections[0]
		r.logf("first refusal of this batch, at %s: %s: %d %s", first.At.Format(time.TimeOnly), first.Stage, first.Code, first.Text)
	}
	return errors.Join(err, ctx.Err())
}

// reloadUntil reloads at once and then at intervals, until done is closed. It fails if the load makes no progress.
func (r *uptimeRun) reloadUntil(ctx context.Context, done <-chan struct{}, l *load.Load) error {
	var acknowledged int64
	progressed := time.Now()
	for time.Since(progressed) < uptimeStepTimeout {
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
	return fmt.Errorf("no message has been accepted for %v", uptimeStepTimeout)
}

// reload toggles a setting in the first node's file, and applies it to all nodes.
func (r *uptimeRun) reload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, uptimeStepTimeout)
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
func (r *uptimeRun) measure(ctx context.Context, batch int64) error {
	draining, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	if err := r.trial.WaitEmpty(draining); err != nil {
		return err
	}
	err := harness.WaitFor(draining, "idle connections to the next hop to close", 100*time.Millisecond, func() (bool, error) {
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
		r.logf("batch %d of %d, %s: %v", batch, uptimeBatches, n.Name, s)
	}
	return nil
}

// judge compares the accepted mail with the deliveries. Unlike Trial.Judge, it reads the history only of
// duplicates, because that of millions of messages takes gigabytes.
func (r *uptimeRun) judge(ctx context.Context) error {
	doubts, err := r.readDoubts(ctx)
	if err != nil {
		return err
	}
	j := harness.NewJudge(doubts)
	for _, record := range r.records {
		j.AddRecord(record)
	}
	err = r.trial.Sink.Each(func(s sink.Arrival) error {
		j.AddArrival(s)
		return nil
	})
	j.AddSinkStats(r.trial.Sink.Stats())
	r.report.Verdict = j.Verdict()
	return err
}

// readDoubts returns the in-doubt events of the messages that arrived more than once.
func (r *uptimeRun) readDoubts(ctx context.Context) (harness.InDoubtCounts, error) {
	duplicated := map[string]bool{}
	err := r.trial.Sink.Each(func(s sink.Arrival) error {
		if s.Copies > 1 {
			duplicated[s.ID] = true
		}
		return nil
	})
	if err != nil {
		return harness.InDoubtCounts{}, err
	}
	var history bytes.Buffer
	for _, record := range r.records {
		if !duplicated[record.ID] || record.QueueID == "" {
			continue
		}
		events, err := r.trial.Cluster.Events(ctx, "--id", record.QueueID)
		if err != nil {
			return harness.InDoubtCounts{}, fmt.Errorf("query the history of a duplicate: %w", err)
		}
		history.Write(events)
	}
	return harness.ReadInDoubtCounts(&history)
}

// logf prints a progress line.
func (r *uptimeRun) logf(format string, args ...any) {
	fmt.Fprintln(r.o.Progress, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
