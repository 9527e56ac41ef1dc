package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/timeutil"
)

// election is a change of a shard's term, as observed from one node.
type election struct {
	// Shard is 0 for the control group.
	Shard int    `json:"shard"`
	Term  uint64 `json:"term"`
	From  string `json:"from"`
	To    string `json:"to"`
	// Seconds is the time since the fault. Cause explains the election, and is empty if nothing does.
	Seconds float64 `json:"seconds"`
	Cause   string  `json:"cause,omitempty"`

	at time.Time
}

// String formats the election as a line of the report.
func (e election) String() string {
	cause := e.Cause
	if cause == "" {
		cause = "NO CAUSE"
	}
	return fmt.Sprintf("%7.1f s  shard %d: %s, then %s (term %d): %s", e.Seconds, e.Shard, e.From, e.To, e.Term, cause)
}

// electionWatcher polls a node for shard leaders and records elections.
type electionWatcher struct {
	stop       context.CancelFunc
	ended      chan struct{}
	lastShards map[int]harness.ShardStatus
	observed   []election
}

// pollInterval is the time between polls. Each poll starts a process.
const pollInterval = 500 * time.Millisecond

// watchElections starts polling n for elections.
func watchElections(ctx context.Context, n *harness.Node) *electionWatcher {
	ctx, cancel := context.WithCancel(ctx)
	w := &electionWatcher{stop: cancel, ended: make(chan struct{}), lastShards: map[int]harness.ShardStatus{}}
	go func() {
		defer close(w.ended)
		for timeutil.SleepErr(ctx, pollInterval) == nil {
			var s harness.ClusterStatus
			if n.Query(ctx, &s, "cluster", "status") == nil {
				w.observe(append(s.Shards, s.Control), time.Now())
			}
		}
	}()
	return w
}

// stopPolling stops polling and returns w. It is idempotent.
func (w *electionWatcher) stopPolling() *electionWatcher {
	w.stop()
	<-w.ended
	return w
}

// observe records an election for each shard whose term has increased. Shards without a leader are skipped
// until they have one.
func (w *electionWatcher) observe(shards []harness.ShardStatus, now time.Time) {
	for _, s := range shards {
		if s.Leader == "" {
			continue
		}
		before, known := w.lastShards[s.ID]
		if known && s.Term > before.Term {
			w.observed = append(w.observed, election{Shard: s.ID, Term: s.Term, From: before.Leader, To: s.Leader, at: now})
		}
		w.lastShards[s.ID] = s
	}
}

// elections returns the observed elections, with a cause for those that replaced the failed victim or followed
// a leadership transfer.
func (w *electionWatcher) elections(injectedAt, healed time.Time, victimDown bool, victim string, transfers []leadershipTransfer) []election {
	for i := range w.observed {
		e := &w.observed[i]
		e.Seconds = e.at.Sub(injectedAt).Seconds()
		switch {
		case victimDown && e.From == victim && e.at.After(injectedAt) && e.at.Before(healed.Add(steadyDuration)):
			e.Cause = "the leader was down or partitioned"
		case slices.ContainsFunc(transfers, func(m leadershipTransfer) bool {
			return m.Shard == e.Shard && m.To == e.To && e.at.Sub(m.Time).Abs() < transferWindow
		}):
			e.Cause = "leadership was transferred"
		}
	}
	return w.observed
}

// transferWindow is the longest time between a leadership transfer and the observation of its new term.
const transferWindow = 5 * time.Second

// leadershipTransfer is a leadership transfer, parsed from a node's log.
type leadershipTransfer struct {
	Time  time.Time `json:"time"`
	Shard int       `json:"shard"`
	To    string    `json:"to"`
}

// readTransfers returns the leadership transfers in the logs of all nodes.
func readTransfers(c *harness.Cluster) ([]leadershipTransfer, error) {
	var all []leadershipTransfer
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.LogFile)
		if err != nil {
			return nil, err
		}
		for line := range bytes.Lines(text) {
			var m leadershipTransfer
			if bytes.Contains(line, []byte(`"the lead was moved"`)) && json.Unmarshal(line, &m) == nil {
				all = append(all, m)
			}
		}
	}
	return all, nil
}
