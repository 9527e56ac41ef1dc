package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// The load has two kinds of client. Most time out after a second and try the next node. Patient clients wait
// for the final reply, which checks that refused mail is never delivered.
const (
	clientCount    = 32
	shortTimeout   = time.Second
	patientClients = 8
	// longTimeout exceeds the time that a node spends on a commit with unknown outcome: submit_wait plus a few
	// seconds.
	longTimeout = 45 * time.Second
	// patientShare is the part of the load that they make.
	patientShare = 0.2
)

// The default length of a round, and the timeouts for ordinary and data-heavy rounds.
const (
	defaultRoundLength = 15 * time.Second
	roundTimeout       = time.Minute
	largeRoundTimeout  = 3 * time.Minute
	// queryTimeout limits the queries after a round.
	queryTimeout = 10 * time.Minute
)

// round is the injection of one fault on a testbed.
type round struct {
	*testbed
	random    *rand.Rand
	startedAt time.Time

	mu      sync.Mutex // guards records
	records []load.Record

	// The remaining fields belong to the round's goroutine.
	fault       nodeFailure
	revertedAt  time.Time // when the fault was reverted
	victimNames []string
	entrances   []string // the SMTP addresses that the load uses
	note        string   // becomes Result.Note
	// delegatedAfter is how long another node took to deliver new mail for a victim that kept running, or 0.
	delegatedAfter time.Duration
	// endLoad stops the clients and waits for them. It is idempotent.
	endLoad func()
}

// runRound injects one fault under load and evaluates the outcome.
func (tb *testbed) runRound(ctx context.Context, f fault, random *rand.Rand) Result {
	timeout := roundTimeout
	if f.needsOwnTestbed() || tb.o.Month {
		timeout = largeRoundTimeout
	}
	timeout += max(0, tb.o.Duration-defaultRoundLength)
	if f.name == smarthostOutageFault {
		timeout += 2 * tb.o.SmarthostOutage // the outage, and then draining the backlog
	}
	recovering, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := &round{testbed: tb, random: random, startedAt: time.Now()}
	result := Result{Fault: f.name, FailoverSeconds: -1, MaxWaitSeconds: -1}
	err := r.run(recovering, f, &result)
	if err == nil {
		// Reading the whole history may be slow, and does not count as recovery time.
		queryCtx, done := context.WithTimeout(ctx, queryTimeout)
		defer done()
		err = r.judge(queryCtx, &result)
	}
	if err == nil && tb.o.Mixed {
		err = r.judgeMixed(f, &result)
	}
	if err != nil {
		result.Problem = err.Error()
	}
	result.Note = r.note
	result.Victim = strings.Join(r.victimNames, " ")
	result.DurationSeconds = time.Since(r.startedAt).Seconds()
	return result
}

// run starts the load, injects the fault, and waits until all nodes are running and all mail is delivered.
func (r *round) run(ctx context.Context, f fault, result *Result) error {
	if err := r.spreadLeadership(ctx); err != nil {
		return err
	}
	r.entrances = r.trial.Cluster.SMTPAddresses()
	loading, stop := context.WithCancel(ctx)
	defer stop()
	ended, err := r.startLoad(loading)
	if err != nil {
		return err
	}
	r.endLoad = sync.OnceFunc(func() {
		stop()
		result.addLoadReports(ended())
	})
	err = r.wait(ctx, r.o.durationBefore())
	if err == nil {
		err = f.inject(ctx, r)
		r.revertedAt = time.Now()
	}
	if err == nil {
		err = r.restartStopped(ctx, result)
	}
	if err == nil {
		err = r.wait(ctx, r.o.durationAfter())
	}
	r.endLoad()
	if err != nil {
		return err
	}
	if err := r.waitHandedOver(ctx); err != nil {
		return err
	}
	return r.trial.WaitEmpty(ctx)
}

// startLoad starts both kinds of client. The returned function waits for their reports.
func (r *round) startLoad(ctx context.Context) (ended func() (impatient, patient load.Report), err error) {
	impatient, err := r.trial.NewLoad(load.Options{
		Sessions: clientCount, Rate: r.o.Rate * (1 - patientShare), ConnectTimeout: shortTimeout, CommandTimeout: shortTimeout, DotTimeout: shortTimeout,
		Size: r.o.messageSize(), OnRecord: r.record, Dial: r.dial, DSN: r.o.Mixed, Domains: r.o.domains(),
	})
	if err != nil {
		return nil, err
	}
	patient, err := r.trial.NewLoad(load.Options{
		Sessions: patientClients, Rate: r.o.Rate * patientShare, ConnectTimeout: shortTimeout, CommandTimeout: shortTimeout, DotTimeout: longTimeout,
		Size: r.o.messageSize(), OnRecord: r.record, Dial: r.dial, DSN: r.o.Mixed, Domains: r.o.domains(),
	})
	if err != nil {
		return nil, err
	}
	var running sync.WaitGroup
	var reports [2]load.Report
	for i, l := range []*load.Load{impatient, patient} {
		running.Go(func() { reports[i] = l.Run(ctx) })
	}
	return func() (load.Report, load.Report) {
		running.Wait()
		return reports[0], reports[1]
	}, nil
}

// record stores the outcome of one message. It is safe for concurrent use.
func (r *round) record(rec load.Record) {
	rec.To = r.o.expandAlias(rec.To)
	rec.Refused = r.o.expandAlias(rec.Refused)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records = append(r.records, rec)
}

// restartStopped starts the nodes that are not running and waits until all are ready. A node with a long-hung
// disk exits only when the disk returns, possibly just after it was seen running.
func (r *round) restartStopped(ctx context.Context, result *Result) error {
	start := func(m *member) error {
		result.Restarted = append(result.Restarted, m.Name)
		return m.Start()
	}
	for _, m := range r.members {
		if m.IsRunning() {
			continue
		}
		if err := start(m); err != nil {
			return err
		}
	}
	for _, m := range r.members {
		err := m.WaitReady(ctx)
		if err != nil && !m.IsRunning() && slices.Contains(r.victimNames, m.Name) && !slices.Contains(result.Restarted, m.Name) {
			err = start(m)
			if err == nil {
				err = m.WaitReady(ctx)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// judge compares the replicas with each other and the delivered with the acknowledged mail, and checks the
// logs.
func (r *round) judge(ctx context.Context, result *Result) error {
	// Compare replicas first: that waits for them to catch up, so their history is complete.
	differences, err := r.trial.CountDivergentReplicas(ctx)
	if err != nil {
		return err
	}
	result.Differences = differences
	r.mu.Lock()
	records := r.records
	r.mu.Unlock()
	var flags []string
	if r.o.Month { // its history is long, and its clocks are never shifted
		flags = []string{"--since", r.startedAt.Format(time.DateTime)}
		r.inDoubt = 0
	}
	v, err := r.trial.JudgeRecords(ctx, records, flags...)
	if err != nil {
		return err
	}
	result.addVerdict(v)
	result.InDoubt = v.InDoubt - r.inDoubt
	r.inDoubt = v.InDoubt
	acked := map[string]load.Record{}
	for _, rec := range records {
		if rec.Class == load.Acknowledged {
			acked[rec.ID] = rec
		}
	}
	if len(r.fault.LedShards) > 0 {
		result.FailoverSeconds = r.fault.FailoverSeconds(r.trial.Sink, acked)
		result.MaxWaitSeconds = r.fault.LongestWaitSeconds(records, r.revertedAt)
	}
	if r.delegatedAfter > 0 {
		result.FailoverSeconds = r.delegatedAfter.Seconds()
	}
	for _, m := range r.members {
		for _, pattern := range forbiddenLogTexts {
			n, err := m.CountInLog(pattern)
			if err != nil {
				return err
			}
			if n > 0 {
				return fmt.Errorf("%s logged %q: see %s", m.Name, pattern, m.LogFile)
			}
		}
	}
	result.Alerts, err = r.newAlerts()
	return err
}

// forbiddenLogTexts lists strings that no node may log, whatever the fault.
var forbiddenLogTexts = []string{"panic", "goroutine ", "the replicas of a shard differ"}

// backlogDuration is how long the next hop defers half of the mail before a fault, so that both due and in-flight mail
// exist.
const backlogDuration = time.Second

// injectFault builds up a small backlog, records the time and the shards that the victims lead, and calls action.
func (r *round) injectFault(ctx context.Context, action func() error, victims ...*member) error {
	var nodes []*harness.Node
	for _, v := range victims {
		nodes = append(nodes, v.Node)
		r.victimNames = append(r.victimNames, v.Name)
	}
	if !r.o.Month { // its retry rules would delay deferred mail by 15 minutes
		if err := r.setSinkMode(sink.Mode{Action: sink.Defer, Stage: sink.AtRcpt, Percent: 50, Delay: sink.Duration(hopDelay)}); err != nil {
			return err
		}
		if err := r.wait(ctx, backlogDuration); err != nil {
			return err
		}
	}
	var err error
	r.fault, err = newNodeFailure(ctx, r.trial, nodes...)
	if err != nil {
		return err
	}
	r.fault.At = time.Now()
	err = action()
	return errors.Join(err, r.setSinkMode(sink.Mode{Delay: sink.Duration(hopDelay)}))
}

// pickLeader returns a random member that leads a shard, or as many shards as Options.LedShards asks for.
func (r *round) pickLeader(ctx context.Context) (*member, error) {
	if r.o.LedShards > 0 {
		return r.pickLeaderOf(ctx, r.o.LedShards)
	}
	var s harness.ClusterStatus
	if err := r.trial.Cluster.Query(ctx, &s, "cluster", "status"); err != nil {
		return nil, err
	}
	var leaders []*member
	for _, m := range r.members {
		for _, shard := range s.Shards {
			if shard.Leader == m.Name {
				leaders = append(leaders, m)
				break
			}
		}
	}
	if len(leaders) == 0 {
		return nil, errors.New("no shard has a leader")
	}
	return leaders[r.random.IntN(len(leaders))], nil
}

// pickLeaderOf picks a random member and transfers leaderships so that it leads count shards, or all if there
// are fewer.
func (r *round) pickLeaderOf(ctx context.Context, count int) (*member, error) {
	i := r.random.IntN(len(r.members))
	m := r.members[i]
	successor := r.members[(i+1)%len(r.members)]
	var s harness.ClusterStatus
	if err := r.trial.Cluster.Query(ctx, &s, "cluster", "status"); err != nil {
		return nil, err
	}
	for n, shard := range s.Shards {
		to := successor
		if n < count {
			to = m
		}
		if (shard.Leader == m.Name) == (to == m) {
			continue
		}
		if out, err := to.Command(ctx, "cluster", "transfer", fmt.Sprint(shard.ID), to.Name); err != nil {
			return nil, fmt.Errorf("%w: %s", err, out)
		}
	}
	return m, nil
}

// pickMembers returns n distinct random members.
func (r *round) pickMembers(n int) []*member {
	var chosen []*member
	for _, i := range r.random.Perm(len(r.members))[:n] {
		chosen = append(chosen, r.members[i])
	}
	return chosen
}

// majority returns the quorum size.
func (r *round) majority() int { return len(r.members)/2 + 1 }

// waitFaultDuration waits for the duration of a fault.
func (r *round) waitFaultDuration(ctx context.Context) error { return r.wait(ctx, r.o.faultDuration()) }

// wait sleeps for d and returns ctx.Err().
func (r *round) wait(ctx context.Context, d time.Duration) error {
	timeutil.Sleep(ctx, d)
	return ctx.Err()
}

// setSinkMode sets the behavior of the next hop.
func (r *round) setSinkMode(m sink.Mode) error { return r.trial.Sink.SetMode(m) }
