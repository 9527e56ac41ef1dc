package group

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// polledFollower answers every poll with the result of report.
type polledFollower struct {
	replicaCaller
	report func() fetchProgress
}

func (f polledFollower) Call(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(f.report())
}

func (polledFollower) Zone(string) string { return "" }

// leaderOf returns an agent that leads for two hours, and whose followers respond with report.
func leaderOf(report func() fetchProgress) *snapshotAgent {
	start := time.Now()
	return newSnapshotAgent(snapshotAgentOptions{
		IsLeader: func(uint64) bool { return time.Since(start) < 2*time.Hour },
		IsMember: func(raft.ServerID) bool { return true },
		Log:      slog.New(slog.DiscardHandler),
	}, polledFollower{report: report})
}

// Raft retries a failed transfer with its newest snapshot, so the log that a stalled follower retains stays bounded.
func TestStalledFollowerDoesNotRetainLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := leaderOf(func() fetchProgress { return fetchProgress{StoredChunks: 3} })
		defer a.Close()
		for _, index := range []uint64{100, 5000} {
			start := time.Now()
			err := a.awaitFetch("n2", &raft.InstallSnapshotRequest{LastLogIndex: index}, nil)
			if err == nil || time.Since(start) > 11*time.Minute {
				t.Errorf("awaitFetch() = %v after %v, want an error after 10 minutes", err, time.Since(start))
			}
			if got := a.TrailingEntries(index + 10); got != 10+retainSlack {
				t.Errorf("snapshot %d: %d entries are retained, want only the 10 after it", index, got-retainSlack)
			}
		}
	})
}

func TestSlowFollowerFinishesAndRetainsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		a := leaderOf(func() fetchProgress {
			chunks := int(time.Since(start) / (9 * time.Minute))
			return fetchProgress{StoredChunks: chunks, Done: chunks >= 5}
		})
		defer a.Close()
		for i, peer := range []raft.ServerID{"n2", "n3"} {
			if err := a.awaitFetch(peer, &raft.InstallSnapshotRequest{LastLogIndex: uint64(100 + 50*i)}, nil); err != nil {
				t.Fatal(err)
			}
		}
		if got := a.TrailingEntries(200); got != 100+retainSlack {
			t.Errorf("%d entries are retained, want the 100 after the older snapshot", got-retainSlack)
		}
		time.Sleep(retainAfterPoll + time.Second)
		if got := a.TrailingEntries(200); got != 0 {
			t.Errorf("%d entries are retained long after the transfers, want 0", got)
		}
	})
}
