package faults

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// nodeFailure records which nodes failed, and when.
type nodeFailure struct {
	Victims []*harness.Node
	// LedShards are the shards that the victims led.
	LedShards map[int]bool
	At        time.Time
}

// newNodeFailure returns a nodeFailure with the shards that victims currently lead. The caller sets At when it injects the
// fault.
func newNodeFailure(ctx context.Context, t *harness.Trial, victims ...*harness.Node) (nodeFailure, error) {
	f := nodeFailure{Victims: victims, LedShards: map[int]bool{}}
	var s harness.ClusterStatus
	if err := t.Cluster.Query(ctx, &s, "cluster", "status"); err != nil {
		return f, err
	}
	for _, v := range victims {
		for _, shard := range s.Shards {
			if shard.Leader == v.Name {
				f.LedShards[shard.ID] = true
			}
		}
	}
	return f, nil
}

// FailoverSeconds returns the seconds from the fault to the first delivery, by a surviving node, of a message that a
// victim's shard accepted before the fault. It is negative if there was none. Nodes are identified by the
// first label of their HELO name.
func (f nodeFailure) FailoverSeconds(s *sink.Sink, acked map[string]load.Record) float64 {
	return secondsToFirstArrival(s, f.At, func(s sink.Arrival) bool {
		r, ok := acked[s.ID]
		return ok && f.Affects(r.QueueID) && !r.At.After(f.At) && !f.isVictim(s.Helo)
	})
}

// LongestWaitSeconds returns the most seconds that one message took from its first attempt to its outcome, among those
// in progress between the fault and until. It leaves out messages that were first offered to a victim, because
// they wait for their client's timeout, and those without a start time. It is negative if there was no message.
func (f nodeFailure) LongestWaitSeconds(records []load.Record, until time.Time) float64 {
	longest := -1.0
	for _, r := range records {
		toVictim := slices.ContainsFunc(f.Victims, func(v *harness.Node) bool { return v.SMTP == r.FirstTarget })
		if !toVictim && !r.StartedAt.IsZero() && r.At.After(f.At) && r.StartedAt.Before(until) {
			longest = max(longest, r.At.Sub(r.StartedAt).Seconds())
		}
	}
	return longest
}

// secondsToFirstArrival returns the seconds from since to the first later arrival for which matches is true, or -1.
func secondsToFirstArrival(s *sink.Sink, since time.Time, matches func(sink.Arrival) bool) float64 {
	first := -1.0
	_ = s.Each(func(s sink.Arrival) error {
		if after := s.First.Sub(since); after > 0 && (first < 0 || after.Seconds() < first) && matches(s) {
			first = after.Seconds()
		}
		return nil
	})
	return first
}

// Affects reports whether a victim led the shard of the message with the given queue ID.
func (f nodeFailure) Affects(queueID string) bool { return f.LedShards[shardOfQueueID(queueID)] }

// isVictim reports whether a HELO name belongs to a victim.
func (f nodeFailure) isVictim(helo string) bool {
	name, _, _ := strings.Cut(helo, ".")
	return slices.ContainsFunc(f.Victims, func(v *harness.Node) bool { return v.Name == name })
}

// shardOfQueueID extracts the shard from a queue ID: bits 48 to 59 of its base-32 value, a layout that all versions
// keep.
func shardOfQueueID(id string) int {
	const digits = "0123456789abcdefghjkmnpqrstvwxyz"
	if len(id) != 20 {
		return 0
	}
	n := 0
	for i := 9; i < 12; i++ {
		n = n<<5 | max(0, slices.Index([]byte(digits), id[i]))
	}
	return n & 0xfff
}
