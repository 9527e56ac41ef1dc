package harness

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// TrialOptions configures a trial. Zero values have defaults only where noted.
type TrialOptions struct {
	// Binary is the quorumta binary. Dir receives its configurations and data.
	Binary string
	Dir    string
	// Nodes is the number of nodes.
	Nodes int
	// Hosts, Trust and Launch are as in ClusterOptions. SinkListen is the sink's
	// address. If it is "", the sink listens on loopback and is the nodes' smarthost.
	Hosts      []string
	Trust      string
	Launch     func(node string, cmd *exec.Cmd) error
	SinkListen string
	// Smarthost makes the sink the smarthost even if SinkListen is set.
	Smarthost bool
	// Sink is the sink's initial mode.
	Sink sink.Mode
	// SinkTLS, if not nil, makes the sink offer STARTTLS.
	SinkTLS *tls.Config
	// OnTransaction is sink.Options.OnTransaction.
	OnTransaction func(sink.Transaction)
	// CheckNextHops is ClusterOptions.CheckNextHops.
	CheckNextHops bool
	// Edit, if not nil, changes a node's generated configuration.
	Edit func(node string, config []byte) []byte
	// Env is added to the nodes' environment.
	Env []string
	// Backup, if set, is a backup file to restore before the first start.
	Backup string
}

// Trial is a running cluster with its next hop.
type Trial struct {
	Cluster *Cluster
	Sink    *sink.Sink
	// OtherSinks are the caller's additional sinks, which Judge includes.
	OtherSinks []*sink.Sink

	cancel   context.CancelFunc
	sinkDone chan error // receives the result of Sink.Run

	mu      sync.Mutex
	records []load.Record
}

// StartTrial starts the sink and the cluster, and waits until every node is ready and shard leadership is balanced.
func StartTrial(ctx context.Context, o TrialOptions) (*Trial, error) {
	listen := cmp.Or(o.SinkListen, "127.0.0.1:0")
	s, err := sink.Listen(sink.Options{Listen: listen, Mode: o.Sink, TLS: o.SinkTLS, OnTransaction: o.OnTransaction})
	if err != nil {
		return nil, err
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t := &Trial{Sink: s, cancel: cancel, sinkDone: make(chan error, 1)}
	go func() { t.sinkDone <- s.Run(running) }()
	smarthost := ""
	if o.SinkListen == "" || o.Smarthost {
		smarthost = s.Address()
	}
	t.Cluster, err = NewCluster(ctx, ClusterOptions{
		Binary: o.Binary, Dir: o.Dir, Nodes: o.Nodes, Hosts: o.Hosts, Trust: o.Trust, Launch: o.Launch,
		Smarthost: smarthost, Edit: o.Edit, Env: o.Env, CheckNextHops: o.CheckNextHops,
	})
	if err == nil && o.Backup != "" {
		err = t.Cluster.Restore(ctx, o.Backup)
	}
	if err == nil {
		err = t.Cluster.Start(ctx)
	}
	if err == nil {
		err = t.WaitBalanced(ctx)
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Close kills the nodes and stops the sink.
func (t *Trial) Close() {
	if t.Cluster != nil {
		t.Cluster.Close()
	}
	t.cancel()
	<-t.sinkDone
}

// WaitBalanced waits until every shard has a leader and leadership is balanced.
func (t *Trial) WaitBalanced(ctx context.Context) error {
	return t.wait(ctx, "balanced leadership of all shards", func() (bool, error) {
		var s ClusterStatus
		err := t.Cluster.Query(ctx, &s, "cluster", "status")
		return err == nil && s.IsLeadershipBalanced(len(t.Cluster.Nodes)), nil // an error means that it is not up yet
	})
}

// Load runs a load against all nodes and keeps its records for the verdict.
func (t *Trial) Load(ctx context.Context, o load.Options) (load.Report, error) {
	l, err := t.NewLoad(o)
	if err != nil {
		return load.Report{}, err
	}
	return l.Run(ctx), nil
}

// NewLoad is like Load, but returns the load for the caller to run and observe.
func (t *Trial) NewLoad(o load.Options) (*load.Load, error) {
	if o.Targets == nil {
		o.Targets = t.Cluster.SMTPAddresses()
	}
	onRecord := o.OnRecord
	o.OnRecord = func(r load.Record) {
		t.mu.Lock()
		t.records = append(t.records, r)
		t.mu.Unlock()
		if onRecord != nil {
			onRecord(r)
		}
	}
	return load.New(o)
}

// doubtRetryInterval is how long the queue may stand still before WaitEmpty retries the mail in doubt.
const doubtRetryInterval = 5 * time.Second

// WaitEmpty waits until the queue is empty. It retries mail in doubt, which would otherwise wait for five minutes.
func (t *Trial) WaitEmpty(ctx context.Context) error {
	var last QueueCount
	changedAt := time.Now()
	return t.wait(ctx, "an empty queue", func() (bool, error) {
		var c QueueCount
		if err := t.Cluster.Query(ctx, &c, "queue", "count"); err != nil {
			return false, nil
		}
		if c.Total != last.Total {
			last = c
			changedAt = time.Now()
		} else if time.Since(changedAt) >= doubtRetryInterval {
			changedAt = time.Now()
			var ignored any
			_ = t.Cluster.Query(ctx, &ignored, "queue", "retry", "--search", "is:in-doubt") // it fails if there is none
		}
		return c.Total == 0 && len(c.Stale) == 0, nil
	})
}

// Judge compares the acknowledged mail with the deliveries and the cluster's in-doubt list.
func (t *Trial) Judge(ctx context.Context) (Verdict, error) {
	t.mu.Lock()
	records := slices.Clone(t.records)
	t.mu.Unlock()
	return t.JudgeRecords(ctx, records)
}

// JudgeRecords is like Judge for the given records only. flags are passed to "quorumta events" to limit the history
// read.
func (t *Trial) JudgeRecords(ctx context.Context, records []load.Record, flags ...string) (Verdict, error) {
	events, err := t.Cluster.Events(ctx, flags...)
	if err != nil {
		return Verdict{}, fmt.Errorf("query the recipients in doubt: %w", err)
	}
	doubts, err := ReadInDoubtCounts(bytes.NewReader(events))
	if err != nil {
		return Verdict{}, fmt.Errorf("read the events: %w", err)
	}
	j := NewJudge(doubts)
	unknown := t.Sink.Mode().Unknown
	for _, r := range records {
		if slices.Contains(r.To, unknown) { // it must bounce
			r.Refused = append(slices.Clone(r.Refused), unknown)
		}
		j.AddRecord(r)
	}
	stats := t.Sink.Stats()
	for _, s := range append([]*sink.Sink{t.Sink}, t.OtherSinks...) {
		err = errors.Join(err, s.Each(func(s sink.Arrival) error {
			j.AddArrival(s)
			return nil
		}))
		stats.Overflow = max(stats.Overflow, s.Stats().Overflow)
	}
	j.AddSinkStats(stats)
	return j.Verdict(), err
}

// CountDivergentReplicas waits until every replica responds, and counts those that differ from the others of their shard.
func (t *Trial) CountDivergentReplicas(ctx context.Context) (int, error) {
	for {
		d, err := t.Cluster.Digest(ctx)
		missing := d.Unanswered()
		if err == nil && len(missing) == 0 {
			return d.Differences(), nil
		}
		pause := time.NewTimer(200 * time.Millisecond)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return d.Differences(), fmt.Errorf("the replicas could not be compared: %w: %s", errors.Join(err, ctx.Err()), strings.Join(missing, "; "))
		}
	}
}

// BusiestNode returns the running node whose shards have the most queued mail, and whose failure therefore has the
// most impact.
func (t *Trial) BusiestNode(ctx context.Context) (*Node, error) {
	var s ClusterStatus
	if err := t.Cluster.Query(ctx, &s, "cluster", "status"); err != nil {
		return nil, err
	}
	var best *Node
	highest := -1
	for _, n := range t.Cluster.Nodes {
		if !n.IsRunning() {
			continue
		}
		queued := 0
		for _, shard := range s.Shards {
			if shard.Leader == n.Name {
				queued += shard.Queued
			}
		}
		if queued > highest {
			best = n
			highest = queued
		}
	}
	if best == nil {
		return nil, errors.New("no node is running")
	}
	return best, nil
}

// wait calls WaitFor with the interval QueryInterval.
func (t *Trial) wait(ctx context.Context, desc string, condition func() (bool, error)) error {
	return WaitFor(ctx, desc, QueryInterval, condition)
}

// WaitFor calls condition immediately and then at the given interval, until it returns true or an error or ctx is done.
// A poll that starts a process takes CPU time from the cluster under test.
func WaitFor(ctx context.Context, desc string, interval time.Duration, condition func() (bool, error)) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		done, err := condition()
		if err != nil || done {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", desc, ctx.Err())
		}
	}
}
