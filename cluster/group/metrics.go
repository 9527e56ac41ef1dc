package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// instruments holds a group's metrics. All have a shard label.
type instruments struct {
	shard       metric.MeasurementOption
	commit      metric.Float64Histogram
	apply       metric.Float64Histogram
	entries     metric.Int64Counter
	leaderships metric.Int64Counter
	failovers   metric.Int64Counter
	stepDowns   metric.Int64Counter
	reopens     metric.Int64Counter
	skips       metric.Int64Counter
	term        metric.Int64Gauge
	leading     metric.Int64Gauge
	leader      metric.Int64Gauge
	lag         metric.Int64Gauge
	stranded    metric.Int64Gauge
	timeoutGauges

	witnessLeading, diverged, rolledBack metric.Int64Gauge
}

// timeoutGauges holds the gauges for the adaptive heartbeat timeout (PROTOCOL 50).
type timeoutGauges struct{ heartbeat, roundTrip metric.Float64Gauge }

// newInstruments registers the metrics of one shard.
func newInstruments(m metric.Meter, shard uint16) (*instruments, error) {
	i := &instruments{shard: metric.WithAttributeSet(attribute.NewSet(attribute.Int("shard", int(shard))))}
	var errs []error
	histogram := func(name, help string) metric.Float64Histogram {
		h, err := m.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(help),
			metric.WithExplicitBucketBoundaries(.0005, .001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10))
		errs = append(errs, err)
		return h
	}
	counter := func(name, help string) metric.Int64Counter {
		c, err := m.Int64Counter(name, metric.WithDescription(help))
		errs = append(errs, err)
		if err == nil {
			c.Add(context.Background(), 0, i.shard) // start at zero, so that the first event shows as an increase
		}
		return c
	}
	gauge := func(name, help string) metric.Int64Gauge {
		g, err := m.Int64Gauge(name, metric.WithDescription(help))
		errs = append(errs, err)
		return g
	}
	seconds := func(name, help string) metric.Float64Gauge {
		g, err := m.Float64Gauge(name, metric.WithUnit("s"), metric.WithDescription(help))
		errs = append(errs, err)
		return g
	}
	i.heartbeat = seconds("quorumta_raft_heartbeat_seconds", "Current heartbeat timeout: how long replicas wait for an unresponsive leader before they elect a new one; by shard")
	i.roundTrip = seconds("quorumta_raft_round_trip_seconds", "Time for a quorum to acknowledge a heartbeat, or 0 if this node is not the leader; by shard")
	i.commit = histogram("quorumta_raft_commit_seconds", "Histogram: time from proposing a Raft entry to applying it, including network and disk latency; by shard")
	i.apply = histogram("quorumta_raft_apply_seconds", "Histogram: time to apply a batch of Raft entries; by shard")
	i.entries = counter("quorumta_raft_entries_applied", "Raft log entries applied; by shard")
	i.leaderships = counter("quorumta_raft_offices", "Number of times this node became the active leader; by shard")
	i.failovers = counter("quorumta_raft_takeovers", "Failover elections started before the heartbeat timeout because the leader was down or did not respond; by shard")
	i.stepDowns = counter("quorumta_raft_resignations", "Number of times this node stepped down as leader because its disk stalled; by shard")
	i.reopens = counter("quorumta_raft_reopens", "Number of times a replica was closed and reopened without restarting the node; by shard")
	i.skips = counter("quorumta_raft_entries_skipped", "Raft log entries skipped with quorumta cluster skip; by shard")
	i.term = gauge("quorumta_raft_term", "Current Raft term; by shard")
	i.leading = gauge("quorumta_raft_leading", "1 while this node is the shard's leader; by shard")
	i.leader = gauge("quorumta_raft_has_leader", "1 while this node knows the shard's leader; by shard")
	i.lag = gauge("quorumta_raft_apply_lag_entries", "Raft log entries that are committed but not yet applied on this node; by shard")
	i.stranded = gauge("quorumta_raft_witness_lacking", "Replicas that still need log entries that this witness has already discarded; by shard")
	i.witnessLeading = gauge("quorumta_raft_witness_leading",
		"1 while this witness has the newest log and has not handed leadership to a full replica; by shard")
	i.diverged = gauge("quorumta_raft_diverged", "1 while this node's replica is stopped because it differs from the others; by shard")
	i.rolledBack = gauge("quorumta_raft_rolled_back", "1 for an hour after this node's replica returned with fewer entries than it had acknowledged; by shard")
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("cannot register metrics: %w", err)
	}
	return i, nil
}

// recordCommit records the latency of one proposal. A sampled span in ctx becomes its exemplar.
func (i *instruments) recordCommit(ctx context.Context, d time.Duration) {
	i.commit.Record(ctx, d.Seconds(), i.shard)
}

// recordApply records the duration and size of one applied batch.
func (i *instruments) recordApply(d time.Duration, entries int) {
	i.apply.Record(context.Background(), d.Seconds(), i.shard)
	i.entries.Add(context.Background(), int64(entries), i.shard)
}

func (i *instruments) countLeadership() { i.leaderships.Add(context.Background(), 1, i.shard) }
func (i *instruments) countFailover()   { i.failovers.Add(context.Background(), 1, i.shard) }
func (i *instruments) countStepDown()   { i.stepDowns.Add(context.Background(), 1, i.shard) }
func (i *instruments) countSkip()       { i.skips.Add(context.Background(), 1, i.shard) }
func (i *instruments) countReopen()     { i.reopens.Add(context.Background(), 1, i.shard) }

func (i *instruments) setDiverged(diverged bool) {
	i.diverged.Record(context.Background(), boolToInt(diverged), i.shard)
}

func (i *instruments) setRolledBack(rolledBack bool) {
	i.rolledBack.Record(context.Background(), boolToInt(rolledBack), i.shard)
}

// updateGauges sets the gauges from the replica's current state.
func (i *instruments) updateGauges(r *replica) {
	ctx := context.Background()
	_, leader := r.raft.LeaderWithID()
	i.term.Record(ctx, int64(r.raft.CurrentTerm()), i.shard)
	i.leading.Record(ctx, boolToInt(r.activeTerm.Load() != 0), i.shard)
	i.leader.Record(ctx, boolToInt(leader != ""), i.shard)
	latency, _ := r.quorumLatency()
	i.heartbeat.Record(ctx, r.heartbeatTimeout().Seconds(), i.shard)
	i.roundTrip.Record(ctx, latency.Seconds(), i.shard)
	i.lag.Record(ctx, int64(r.raft.CommitIndex())-int64(r.appliedIndex()), i.shard)
}

// boolToInt returns 1 for true and 0 for false.
func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
