package faults

import (
	"testing"
	"time"

	"quorumta/bench/harness"
)

// Each new term counts once, and is explained only by a fault or a leadership transfer.
func TestElectionsAreAttributedToCauses(t *testing.T) {
	injectedAt := time.Now()
	healed := injectedAt.Add(time.Minute)
	w := &electionWatcher{lastShards: map[int]harness.ShardStatus{}}
	for _, s := range []struct {
		seconds int
		leader  string
		term    uint64
	}{{-5, "n1", 2}, {1, "", 3}, {2, "n2", 4}, {3, "n2", 4}, {30, "n3", 5}, {62, "n1", 6}} {
		w.observe([]harness.ShardStatus{{ID: 1, Leader: s.leader, Term: s.term}}, injectedAt.Add(time.Duration(s.seconds)*time.Second))
	}
	got := w.elections(injectedAt, healed, true, "n1", []leadershipTransfer{{Time: healed.Add(time.Second), Shard: 1, To: "n1"}})
	want := []string{"the leader was down or partitioned", "", "leadership was transferred"}
	if len(got) != len(want) {
		t.Fatalf("elections = %v, want 3", got)
	}
	for i, e := range got {
		if e.Cause != want[i] {
			t.Errorf("election %v, want the cause %q", e, want[i])
		}
	}
	if n := (zoneReport{Elections: got}).UnexplainedElections(); n != 1 {
		t.Errorf("Groundless() = %d, want 1", n)
	}
}
