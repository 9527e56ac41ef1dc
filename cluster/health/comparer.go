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

	"quorumta/internal/rpc"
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
	"to rebuild it, run quorumta cluster rejoin")

// ComparedReplicas gives access to this node's replicas. It must be safe for concurrent use.
type ComparedReplicas interface {
	// Checkpoint proposes a checkpoint in a shard that this node leads.
	Checkpoint(ctx context.Context, shard uint16, id [16]byte, deep bool) (checkpoint []byte, err error)
	// DigestAt waits until the replica has reached the checkpoint, and returns its digest there.
	DigestAt(ctx context.Context, shard uint16, checkpoint []byte) (ReplicaDigest, error)
	// Applied returns the replica's applied index.
	Applied(shard uint16) uint64
	// Stop stops the replica permanently.
	Stop(shard uint16, reason error)
}

// ComparerOptions configures a Comparer. Every field is required.
type ComparerOptions struct {
	Self string // the node's name
	// LedShards returns the shards of which this node is the active leader.
	LedShards func() []LedShard
	// Voters returns the voters to compare in a shard that this node leads.
	Voters   func(shard uint16) []ComparedVoter
	Replicas ComparedReplicas
	// Call calls an RPC method on any node, including this one.
	Call rpc.Transport
	// ScrubInterval is the interval between comparisons of complete states.
	ScrubInterval time.Duration
	Log           *slog.Logger
	Meter         metric.Meter
}

// ComparedVoter is a voting replica. Gone is set if its node now has another incarnation, and Unresponsive if the node has
// not responded recently.
type ComparedVoter struct {
	Node                   string
	Replaced, Unresponsive bool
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
	o               ComparerOptions
	divergenceGauge metric.Int64Gauge

	mu         sync.Mutex // guards the rest
	disputed   map[uint16]bool
	differed   map[uint16]bool
	scrubbedAt map[uint16]time.Time
}

// ComparisonVerdict is the result of a comparison, as sent to each replica.
type ComparisonVerdict struct {
	Shard uint16 `json:"shard"`
	Deep  bool   `json:"deep"`
	// Disputed is set if the replicas differ and no majority agrees.
	Disputed bool `json:"doubt"`
	// Diverged is set if the recipient's replica differs from the majority.
	Diverged bool `json:"wrong"`
}

// NewComparer returns a Comparer.
func NewComparer(o ComparerOptions) (*Comparer, error) {
	differ, err := o.Meter.Int64Gauge("quorumta_raft_digest_differs",
		metric.WithDescription("1 if the replicas of a shard that this node leads have diverged; by shard"))
	if err != nil {
		return nil, fmt.Errorf("cannot register metrics: %w", err)
	}
	return &Comparer{o: o, divergenceGauge: differ, disputed: map[uint16]bool{}, differed: map[uint16]bool{}, scrubbedAt: map[uint16]time.Time{}}, nil
}

// lastComparison records a shard's position at its most recent comparison.
type lastComparison struct {
	term, commit uint64
	at           time.Time
}

// Run compares replicas periodically until ctx is done. As long as the nodes keep running, each shard's
// complete states are compared once per ComparerOptions.ScrubInterval, even if its leader changes.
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
		for _, l := range c.o.LedShards() {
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
	if c.scrubbedAt[shard].IsZero() {
		c.scrubbedAt[shard] = time.Now()
	}
	return time.Since(c.scrubbedAt[shard]) >= c.o.ScrubInterval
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
			v := ComparisonVerdict{Shard: r.Shard, Deep: r.Deep, Disputed: inconclusive}
			for _, name := range diverged {
				v.Diverged = v.Diverged || name == replica.Node
			}
			if _, err := VerdictRPC.Call(ctx, c.o.Call, replica.Node, v); err != nil {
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
	value := int64(0)
	if c.differed[d.ID] {
		value = 1
	}
	c.divergenceGauge.Record(ctx, value, metric.WithAttributes(attribute.Int("shard", int(d.ID))))
}

// HandleVerdict serves methodVerdict. It stops this node's replica if that has diverged, and pauses or resumes delivery
// according to v.Disputed.
func (c *Comparer) HandleVerdict(_ context.Context, v ComparisonVerdict) (struct{}, error) {
	c.mu.Lock()
	wasDisputed := c.disputed[v.Shard]
	c.disputed[v.Shard] = v.Disputed
	if v.Deep {
		c.scrubbedAt[v.Shard] = time.Now()
	}
	c.mu.Unlock()
	switch {
	case v.Diverged:
		c.o.Replicas.Stop(v.Shard, ErrDiverged)
	case v.Disputed && !wasDisputed:
		c.o.Log.Error("the replicas of a shard differ and no majority of them agrees: mail is accepted, but delivery is paused; "+
			"compare them with quorumta cluster digest --deep", "shard", v.Shard)
	case wasDisputed && !v.Disputed:
		c.o.Log.Info("a majority of the shard's replicas agrees again; delivery has resumed", "shard", v.Shard)
	}
	return struct{}{}, nil
}

// IsDisputed reports whether the shard's delivery is paused because its replicas differ and no majority agrees.
func (c *Comparer) IsDisputed(shard uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.disputed[shard]
}
