package health

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/rpc"
)

const (
	// checkpointTimeout limits a comparison of running digests, and deepCompareTimeout one of complete states.
	checkpointTimeout  = 30 * time.Second
	deepCompareTimeout = 30 * time.Minute
	// replicaTimeout is how long an on-demand comparison waits for a replica to reach the checkpoint. An RPC
	// gets responseSlack more for its response.
	replicaTimeout = 3 * time.Second
	responseSlack  = time.Second
	// maxCompareAttempts limits the number of checkpoints proposed for one comparison.
	maxCompareAttempts = 3
	// checkpointPollInterval is how often a replica that is waiting for a checkpoint checks whether it has passed it.
	checkpointPollInterval = time.Second
)

// RPC methods. Their names and JSON may change only with the cluster's format version.
const (
	methodCompare  = "cluster.digest"
	methodDigestAt = "cluster.digest_at"
	methodVerdict  = "cluster.digest_verdict"

	CompareRPC  rpc.Method[CompareRequest, ShardDigest]      = methodCompare
	DigestAtRPC rpc.Method[CheckpointRequest, ReplicaDigest] = methodDigestAt
	VerdictRPC  rpc.Method[ComparisonVerdict, struct{}]      = methodVerdict
)

// ShardDigest is the result of comparing the replicas of a shard.
type ShardDigest struct {
	ID       uint16          `json:"ID"`
	Replicas []ReplicaDigest `json:"Replicas"`
}

// ReplicaDigest is one replica's digest. Chain is the running digest after the entry Applied. SHA256 is the digest
// of the complete state there, and is set only in a deep comparison. Error is set if the replica provided no
// digest.
type ReplicaDigest struct {
	Node    string `json:"Node"`
	Applied uint64 `json:"Applied"`
	Chain   string `json:"Chain"`  // hex
	SHA256  string `json:"SHA256"` // hex, or ""
	Error   string `json:"Error"`
	// PastCheckpoint is set if the replica installed a snapshot that is past the checkpoint.
	PastCheckpoint bool `json:"Passed,omitempty"`
}

// CompareRequest asks a shard's leader to compare its replicas.
type CompareRequest struct {
	Shard uint16 `json:"shard"`
	Deep  bool   `json:"deep"`
}

// CheckpointRequest requests a replica's digest at the checkpoint in the log entry Index.
type CheckpointRequest struct {
	Shard      uint16 `json:"shard"`
	Checkpoint []byte `json:"mark"`
	Index      uint64 `json:"index"`
	Deep       bool   `json:"deep"`
	// Timeout limits how long the replica may take to reach the checkpoint; 0 means the timeout of the
	// comparison.
	Timeout time.Duration `json:"within,omitempty"`
}

// Differs reports whether any two replicas provided different digests.
func (s ShardDigest) Differs() bool { return len(s.groupByDigest()) > 1 }

// groupByDigest groups the names of the responding replicas by digest, largest group first.
func (s ShardDigest) groupByDigest() [][]string {
	type digest struct {
		applied       uint64
		chain, sha256 string
	}
	groups := map[digest][]string{}
	for _, r := range s.Replicas {
		if r.Error == "" {
			at := digest{r.Applied, r.Chain, r.SHA256}
			groups[at] = append(groups[at], r.Node)
		}
	}
	var all [][]string
	for _, names := range groups {
		all = append(all, names)
	}
	slices.SortFunc(all, func(a, b []string) int {
		return cmp.Or(len(b)-len(a), strings.Compare(a[0], b[0]))
	})
	return all
}

// findDiverged returns the replicas that differ from a majority of all compared replicas. inconclusive is set if they
// differ and no majority agrees.
func (s ShardDigest) findDiverged() (diverged []string, inconclusive bool) {
	groups := s.groupByDigest()
	if len(groups) < 2 {
		return nil, false
	}
	if 2*len(groups[0]) <= len(s.Replicas) {
		return nil, true
	}
	return slices.Concat(groups[1:]...), false
}

// Compare serves methodCompare. It compares the replicas of a shard that this node leads, and reports a
// lagging or unreachable replica as an error after a few seconds.
func (c *Comparer) Compare(ctx context.Context, r CompareRequest) (ShardDigest, error) {
	return c.compare(ctx, r, replicaTimeout)
}

// compare compares the replicas of a shard that this node leads. It proposes a checkpoint, so that every
// replica reports its digest at the same log position, and tries another if a snapshot has carried a replica
// past it. timeout limits the wait for a lagging replica; 0 means the timeout of the comparison.
func (c *Comparer) compare(ctx context.Context, r CompareRequest, timeout time.Duration) (ShardDigest, error) {
	limit := checkpointTimeout
	if r.Deep {
		limit = deepCompareTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for tries := 1; ; tries++ {
		d, err := c.compareOnce(ctx, r, timeout)
		passed := slices.ContainsFunc(d.Replicas, func(r ReplicaDigest) bool { return r.PastCheckpoint })
		if err != nil || !passed || tries == maxCompareAttempts {
			return d, err
		}
	}
}

// compareOnce proposes one checkpoint and collects every voter's digest at it.
func (c *Comparer) compareOnce(ctx context.Context, r CompareRequest, timeout time.Duration) (ShardDigest, error) {
	d := ShardDigest{ID: r.Shard}
	var id [16]byte
	_, _ = rand.Read(id[:])
	checkpoint, err := c.o.Replicas.Checkpoint(ctx, r.Shard, id, r.Deep)
	if err != nil {
		return d, err
	}
	at := CheckpointRequest{Shard: r.Shard, Checkpoint: checkpoint, Deep: r.Deep, Timeout: timeout}
	own, err := c.DigestAt(ctx, at)
	if err != nil {
		return d, err
	}
	own.Node = c.o.Self
	at.Index = own.Applied
	voters := c.o.Voters(r.Shard)
	d.Replicas = make([]ReplicaDigest, len(voters))
	var queries sync.WaitGroup
	for i, v := range voters {
		if v.Node == c.o.Self {
			d.Replicas[i] = own
			continue
		}
		if v.Replaced {
			d.Replicas[i] = ReplicaDigest{Node: v.Node, Error: "the node has been replaced by a new node with the same name"}
			continue
		}
		queries.Go(func() {
			d.Replicas[i] = c.queryVoter(ctx, v, at)
		})
	}
	queries.Wait()
	slices.SortFunc(d.Replicas, func(a, b ReplicaDigest) int { return strings.Compare(a.Node, b.Node) })
	return d, nil
}

// queryVoter requests a voter's digest at the checkpoint. It uses a short timeout if the voter is
// unresponsive, or for a shallow on-demand comparison; hashing a complete state takes longer.
func (c *Comparer) queryVoter(ctx context.Context, v ComparedVoter, request CheckpointRequest) (result ReplicaDigest) {
	if v.Unresponsive || (request.Timeout > 0 && !request.Deep) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, replicaTimeout+responseSlack)
		defer cancel()
	}
	result, err := DigestAtRPC.Call(ctx, c.o.Call, v.Node, request)
	if err != nil {
		result = ReplicaDigest{Error: err.Error()}
	}
	result.Node = v.Node
	return result
}

// DigestAt serves methodDigestAt. It waits for this node's replica to reach the checkpoint, and returns its digest there.
func (c *Comparer) DigestAt(ctx context.Context, r CheckpointRequest) (ReplicaDigest, error) {
	limit := checkpointTimeout
	if r.Deep {
		limit = deepCompareTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.Timeout, limit))
	defer cancel()
	for {
		timeout, stop := context.WithTimeout(ctx, checkpointPollInterval) // limits reaching the checkpoint, not hashing
		found, err := c.o.Replicas.DigestAt(timeout, r.Shard, r.Checkpoint)
		stop()
		switch {
		case err == nil:
			return found, nil
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return found, fmt.Errorf("cannot compare checksums because the replica did not reach the leader's log position: %w", err)
		case c.hasPassed(r):
			return ReplicaDigest{PastCheckpoint: true, Error: "the replica was not compared because it installed a newer snapshot during the check"}, nil
		}
	}
}

// hasPassed reports whether the replica's applied index has reached that of the checkpoint.
func (c *Comparer) hasPassed(r CheckpointRequest) bool {
	return r.Index > 0 && c.o.Replicas.Applied(r.Shard) >= r.Index
}
