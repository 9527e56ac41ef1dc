// Package takeover measures failover time: how soon after a fault other nodes deliver mail from the shards
// that the failed nodes led.
package takeover

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/proc"
	"quorumta/bench/sink"
	"quorumta/bench/trial"
)

// Fault records which nodes failed, and when.
type Fault struct {
	Victims []*proc.Node
	// Shards are the shards that the victims led.
	Shards map[int]bool
	At     time.Time
}

// Of returns a Fault with the shards that victims currently lead. The caller sets At when it injects the
// fault.
func Of(ctx context.Context, t *trial.Trial, victims ...*proc.Node) (Fault, error) {
	f := Fault{Victims: victims, Shards: map[int]bool{}}
	var s proc.Status
	if err := t.Cluster.Query(ctx, &s, "cluster", "status"); err != nil {
		return f, err
	}
	for _, v := range victims {
		for _, shard := range s.Shards {
			if shard.Leader == v.Name {
				f.Shards[shard.ID] = true
			}
		}
	}
	return f, nil
}

// Takeover returns the seconds from the fault to the first delivery, by a surviving node, of a message that a
// victim's shard accepted before the fault. It is negative if there was none. Nodes are identified by the
// first label of their HELO name.
func (f Fault) Takeover(s *sink.Sink, acked map[string]load.Record) float64 {
	return firstSince(s, f.At, func(s sink.Seen) bool {
		r, ok := acked[s.ID]
		return ok && f.Affects(r.QueueID) && !r.At.After(f.At) && !f.isVictim(s.Helo)
	})
}

// LongestWait returns the most seconds that one message took from its first attempt to its outcome, among those
// in progress between the fault and until. It leaves out messages that were first offered to a victim, because
// they wait for their client's timeout, and those without a start time. It is negative if there was no message.
func (f Fault) LongestWait(records []load.Record, until time.Time) float64 {
	longest := -1.0
	for _, r := range records {
		toVictim := slices.ContainsFunc(f.Victims, func(v *proc.Node) bool { return v.SMTP == r.First })
		if !toVictim && !r.Began.IsZero() && r.At.After(f.At) && r.Began.Before(until) {
			longest = max(longest, r.At.Sub(r.Began).Seconds())
		}
	}
	return longest
}

// firstSince returns the seconds from since to the first later arrival for which matches is true, or -1.
func firstSince(s *sink.Sink, since time.Time, matches func(sink.Seen) bool) float64 {
	first := -1.0
	_ = s.Each(func(s sink.Seen) error {
		if after := s.First.Sub(since); after > 0 && (first < 0 || after.Seconds() < first) && matches(s) {
			first = after.Seconds()
		}
		return nil
	})
	return first
}

// Affects reports whether a victim led the shard of the message with the given queue ID.
func (f Fault) Affects(queueID string) bool { return f.Shards[shard(queueID)] }

// isVictim reports whether a HELO name belongs to a victim.
func (f Fault) isVictim(helo string) bool {
	name, _, _ := strings.Cut(helo, ".")
	return slices.ContainsFunc(f.Victims, func(v *proc.Node) bool { return v.Name == name })
}

// shard extracts the shard from a queue ID: bits 48 to 59 of its base-32 value, a layout that all versions
// keep.
func shard(id string) int {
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
