package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

const (
	// The shards led by this node are checked every compareCheckInterval. A shard is compared after a leadership
	// change, and then once per interval if its log has grown.
	compareCheckInterval = 5 * time.Second
	compareInterval      = time.Minute
	verdictTimeout       = 5 * time.Second
)

// ErrDiverged is the reason for stopping a replica that differs from a majority.
var ErrDiverged = errors.New("the replica differs from a majority of the others; " +
	"to rebuild it, move the data directory aside, run quorumta cluster join, start the node, then run quorumta queue import on the old directory")

// ComparedReplicas gives access to this node's replicas. It must be safe for concurrent use.
type ComparedReplicas interface {
	// Checkpoint proposes a checkpoint in a shard that this node leads.
	Checkpoint(ctx context.Context, shard uint16, id [16]byte, deep bool) (checkpoint []byte, err error)
	// At waits until the replica has reached the checkpoint, and returns its digest there.
	At(ctx context.Context, shard uint16, checkpoint []byte) (ReplicaDigest, error)
	// Applied returns the replica's applied index.
	Applied(shard uint16) uint64
	// Stop stops the replica permanently.
	Stop(shard uint16, reason error)
}

// ComparerOptions configures a Comparer. Every field is required.
type ComparerOptions struct {
	Self string // the node's name
	// Led returns the shards of which this node is the active leader.
	Led func() []LedShard
	// Voters returns the voters to compare in a shard that this node leads.
	Voters   func(shard uint16) []ComparedVoter
	Replicas ComparedReplicas
	// Ask calls an RPC method on any node, including this one.
	Ask func(ctx context.Context, node, method string, request, resp any) error
	// Scrub is the interval between comparisons of complete states.
	Scrub time.Duration
	Log   *slog.Logger
	Meter metric.Meter
}

// ComparedVoter is a voting replica. Gone is set if its node now has another incarnation, and Silent if the node has
// not responded recently.
type ComparedVoter struct {
	Node         string
	Gone, Silent bool
}

// LedShard is a shard of which this node is the active leader.
type LedShard struct {
	Shard  uint16
	Term   uint64
	Commit uint64
}

// Comparer periodically compares the replicas of the shards that this node leads. It is safe for concurrent
// use.
type Comparer struct {
	o      ComparerOptions
	differ metric.Int64Gauge

	mu       sync.Mutex // guards the rest
	suspect  map[uint16]bool
	differed map[uint16]bool
	scrubbed map[uint16]time.Time
}

// ComparisonVerdict is the result of a comparison, as sent to each replica.
type ComparisonVerdict struct {
	Shard uint16 `json:"shard"`
	Deep  bool   `json:"deep"`
	// Doubt is set if the replicas differ and no majority agrees.
	Doubt bool `json:"doubt"`
	// Wrong is set if the recipient's replica differs from the majority.
	Wrong bool `json:"wrong"`
}

// NewComparer returns a Comparer.
func NewComparer(o ComparerOptions) (*Comparer, error) {
	differ, err := o.Meter.Int64Gauge("quorumta_raft_digest_differs",
		metric.WithDescription("1 if the replicas of a shard that this node leads have diverged; by shard"))
	if err != nil {
		return nil, fmt.Errorf("cannot register metrics: %w", err)
	}
	return &Comparer{o: o, differ: differ, suspect: map[uint16]bool{}, differed: map[uint16]bool{}, scrubbed: map[uint16]time.Time{}}, nil
}

// lastComparison records a shard's position at its most recent comparison.
type lastComparison struct {
	term, commit uint64
	at           time.Time
}

// Run compares replicas periodically until ctx is done. As long as the nodes keep running, each shard's
// complete states are compared once per Options.Scrub, even if its leader changes.
func (c *Comparer) Run(ctx context.Context) {
	compared := map[uint16]lastComparison{}
	tick := time.NewTicker(compareCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		for _, l := range c.o.Led() {
			old := compared[l.Shard]
			deep := c.scrubDue(l.Shard)
			unchanged := old.term == l.Term && (old.commit == l.Commit || time.Since(old.at) < compareInterval)
			if len(c.o.Voters(l.Shard)) < 2 || (unchanged && !deep) {
				continue
			}
			if err := c.compareAndNotify(ctx, CompareRequest{Shard: l.Shard, Deep: deep}); err != nil {
				c.o.Log.Debug("the replicas could not be compared", "shard", l.Shard, "err", err)
				continue
			}
			compared[l.Shard] = lastComparison{term: l.Term, commit: c.o.Replicas.Applied(l.Shard), at: time.Now()}
		}
	}
}

// scrubDue reports whether a comparison of the shard's complete states is due. The first interval starts at
// the first call.
func (c *Comparer) scrubDue(shard uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scrubbed[shard].IsZero() {
		c.scrubbed[shard] = time.Now()
	}
	return time.Since(c.scrubbed[shard]) >= c.o.Scrub
}

// compareAndNotify compares a shard's replicas and sends the verdict to each of them.
func (c *Comparer) compareAndNotify(ctx context.Context, r CompareRequest) error {
	d, err := c.compare(ctx, r, 0)
	if err != nil {
		return err
	}
	diverged, inconclusive := d.findDiverged()
	c.updateGauge(ctx, d)
	if d.Differs() {
		c.o.Log.Error("the replicas of a shard differ", "shard", r.Shard, "wrong", diverged, "doubt", inconclusive, "replicas", d.Replicas)
	}
	var notifications sync.WaitGroup
	for _, replica := range d.Replicas {
		notifications.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
			defer cancel()
			v := ComparisonVerdict{Shard: r.Shard, Deep: r.Deep, Doubt: inconclusive}
			for _, name := range diverged {
				v.Wrong = v.Wrong || name == replica.Node
			}
			if _, err := VerdictRPC.CallUntyped(ctx, c.o.Ask, replica.Node, v); err != nil {
				c.o.Log.Info("failed to send the result of a replica comparison to a node", "shard", r.Shard, "member", replica.Node, "err", err)
			}
		})
	}
	notifications.Wait()
	return nil
}

// updateGauge sets the divergence metric. Once raised, it stays at 1 until all replicas respond and agree, so
// stopping the diverged replica does not clear it.
func (c *Comparer) updateGauge(ctx context.Context, d ShardDigest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	unresponsive := slices.ContainsFunc(d.Replicas, func(r ReplicaDigest) bool { return r.Error != "" })
	c.differed[d.ID] = d.Differs() || (c.differed[d.ID] && unresponsive)
	is := int64(0)
	if c.differed[d.ID] {
		is = 1
	}
	c.differ.Record(ctx, is, metric.WithAttributes(attribute.Int("shard", int(d.ID))))
}

// HandleVerdict serves methodVerdict. It stops this node's replica if that has diverged, and pauses or resumes delivery
// according to v.Doubt.
func (c *Comparer) HandleVerdict(_ context.Context, v ComparisonVerdict) (struct{}, error) {
	c.mu.Lock()
	wasSuspect := c.suspect[v.Shard]
	c.suspect[v.Shard] = v.Doubt
	if v.Deep {
		c.scrubbed[v.Shard] = time.Now()
	}
	c.mu.Unlock()
	switch {
	case v.Wrong:
		c.o.Replicas.Stop(v.Shard, ErrDiverged)
	case v.Doubt && !wasSuspect:
		c.o.Log.Error("the replicas of a shard differ and no majority of them agrees: mail is accepted, but delivery is paused; "+
			"compare them with quorumta cluster digest --deep", "shard", v.Shard)
	case wasSuspect && !v.Doubt:
		c.o.Log.Info("a majority of the shard's replicas agrees again; delivery has resumed", "shard", v.Shard)
	}
	return struct{}{}, nil
}

// IsDisputed reports whether the shard's delivery is paused because its replicas differ and no majority agrees.
func (c *Comparer) IsDisputed(shard uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.suspect[shard]
}
