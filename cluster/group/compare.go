package group

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
	"quorumta/cluster/wire"
	"quorumta/internal/timeutil"
)

// Replicas compare their histories when they open, periodically, and before a leader resumes sending (PROTOCOL
// 63). A request is the byte queryHistory followed by a historyReport in JSON, and the response is the
// recipient's own report.

const (
	queryHistory = 'Y'
	// compareInterval is the pause between two comparisons with each peer.
	compareInterval = 2 * time.Second
	// recentStarts is how many terms a report lists if the replicas already agree.
	recentStarts = 2
	// catchingUpKey is the stable store's key for a flag that is 1 from the creation of an empty replica until
	// it has become a voter. The others may remember an earlier replica of this node that had more entries.
	catchingUpKey = "CatchingUp"
)

// historyReport is what a replica tells another in a comparison.
type historyReport struct {
	HistorySummary
	// Full is set unless older terms are omitted.
	Full bool `json:"full,omitempty"`
	// StoredIndex is the last committed entry that the sender has on disk. Seen is the last one that it has seen the
	// recipient store.
	StoredIndex uint64 `json:"stored"`
	Seen        uint64 `json:"seen"`
	// IsLeader is set if the sender is the active leader and the recipient is in its configuration. IsVoter is set if
	// the recipient also votes there.
	IsLeader bool `json:"leads,omitempty"`
	IsVoter  bool `json:"voter,omitempty"`
}

// compareLoop compares histories with all other replicas, at once and then periodically, until ctx is done.
func (r *replica) compareLoop(ctx context.Context) {
	for {
		for _, s := range r.latestServers() {
			if s.ID != r.g.o.Self {
				r.helpers.Go(func() { _ = r.compareWith(ctx, s.ID, false) }) // a peer that is down compares when it opens
			}
		}
		if !timeutil.Sleep(ctx, timeutil.UntilAlignedTick(compareInterval)) {
			return
		}
	}
}

// compareBeforeSend compares complete histories with a follower. It succeeds if the follower's node responds
// that it cannot compare: its replica is closed and receives nothing anyway.
func (r *replica) compareBeforeSend(peer raft.ServerID) error {
	select {
	case <-r.opened:
	case <-r.closing.Done():
		return raft.ErrTransportShutdown
	}
	err := r.compareWith(r.closing, peer, true)
	if _, refused := errors.AsType[*wire.CallError](err); refused {
		r.g.peerHistories.Extend(peer)
		return nil
	}
	return err
}

// compareWith exchanges reports with a peer. They are full if full is set or the two do not agree yet.
func (r *replica) compareWith(ctx context.Context, peer raft.ServerID, full bool) error {
	ctx, cancel := context.WithTimeout(ctx, transport.ExchangeTimeout)
	defer cancel()
	request, err := json.Marshal(r.reportHistory(peer, full || !r.g.peerHistories.Agrees(peer)))
	if err != nil {
		return err
	}
	response, err := r.agent.Call(ctx, string(peer), append([]byte{queryHistory}, request...))
	if err != nil {
		return err
	}
	var report historyReport
	if err := json.Unmarshal(response, &report); err != nil {
		return fmt.Errorf("cannot parse the response: %w", err)
	}
	r.evaluateReport(peer, report)
	return nil
}

// handleComparison serves a queryHistory request.
func (r *replica) handleComparison(peer raft.ServerID, request []byte) ([]byte, error) {
	var report historyReport
	if err := json.Unmarshal(request[1:], &report); err != nil {
		return nil, fmt.Errorf("cannot parse a request to compare Raft logs: %w", err)
	}
	r.evaluateReport(peer, report)
	return json.Marshal(r.reportHistory(peer, report.Full || !r.g.peerHistories.Agrees(peer)))
}

// reportHistory returns this replica's report for a peer.
func (r *replica) reportHistory(peer raft.ServerID, full bool) historyReport {
	g := r.g
	report := historyReport{HistorySummary: g.history.Summary(), Full: full, Seen: g.peerHistories.Stored(peer)}
	report.StoredIndex = min(report.Committed.Index, g.history.LastStoredIndex())
	if !full {
		report.Starts = report.Starts[max(len(report.Starts)-recentStarts, 0):]
	}
	if r.isActiveLeader(r.activeTerm.Load()) {
		report.IsLeader = r.isMember(peer)
		report.IsVoter = slices.Contains(r.voters(), peer)
	}
	return report
}

// evaluateReport compares a peer's report with this replica's history, and stops the replica if it has diverged
// or was rolled back.
func (r *replica) evaluateReport(peer raft.ServerID, report historyReport) {
	g := r.g
	own := g.history.Summary()
	if conflict := compareHistories(own, report.HistorySummary); conflict != nil {
		r.resolveConflict(peer, report.IsLeader, conflict)
		return
	}
	if !report.Full && !g.peerHistories.Agrees(peer) {
		return // the omitted terms may conflict
	}
	g.peerHistories.RecordAgreement(peer, report.Committed, own.Committed.Index)
	g.peerHistories.RecordStored(peer, report.StoredIndex)
	g.history.FillPreviousTerm(report.Committed)
	if _, leader := r.raft.LeaderWithID(); leader == peer {
		g.history.Adopt(report.Starts)
	}
	// The peer read Seen before this replica reads its log, so progress in between cannot look like a loss.
	stored := g.history.LastStoredIndex()
	catchingUp := g.catchingUp.Load()
	switch {
	case stored < report.Seen && (report.IsVoter || !catchingUp) && !r.isSoleVoter():
		g.disqualify(rollbackError(peer, report.Seen, stored))
	case catchingUp && report.IsVoter && !g.pausedForSpace():
		_ = g.setCatchingUp(false) // an error fails the store
	}
}

// resolveConflict stops this replica if the shard has continued with the peer's history: the peer is the active
// leader, or a majority of the voters contradict this replica. Otherwise it is not known yet which of the two
// must stop, and they only ignore each other.
func (r *replica) resolveConflict(peer raft.ServerID, peerLeads bool, conflict error) {
	g := r.g
	if g.peerHistories.RecordConflict(peer) {
		g.o.Log.Error("the Raft logs of two replicas contradict each other, so they exchange no entries or votes; "+
			"start all nodes, so that the replica in the minority can be identified", "shard", g.o.Shard, "peer", peer, "err", conflict)
	}
	voters := r.voters()
	opposed := 0
	for _, id := range voters {
		if g.peerHistories.Conflicts(id) {
			opposed++
		}
	}
	if (peerLeads || 2*opposed > len(voters)) && !r.isSoleVoter() {
		g.disqualify(divergenceError(peer, conflict))
	}
}

// isSoleVoter reports whether this replica is the only voter in its configuration. If such a replica was rolled
// back, its whole node is a second cluster, and stops as such (PROTOCOL 60).
func (r *replica) isSoleVoter() bool { return slices.Equal(r.voters(), []raft.ServerID{r.g.o.Self}) }

// loadCatchingUp reads the flag, and sets it if the replica is empty.
func (g *Group) loadCatchingUp(blank bool) error {
	flag, _ := g.o.Entries.GetUint64([]byte(catchingUpKey)) // 0 if it is missing; a read error fails the store
	if blank && flag == 0 {
		return g.setCatchingUp(true)
	}
	g.catchingUp.Store(flag != 0)
	return nil
}

// setCatchingUp durably sets the flag.
func (g *Group) setCatchingUp(catchingUp bool) error {
	g.catchingUp.Store(catchingUp)
	return g.o.Entries.SetUint64([]byte(catchingUpKey), uint64(boolToInt(catchingUp)))
}

// saveCommittedLoop makes the log's record of the last committed entry durable whenever the log has stopped
// growing, until ctx is done. While it grows, the appends do that.
func (r *replica) saveCommittedLoop(ctx context.Context) {
	log := r.g.o.Entries
	for size := log.AppendedBytes(); timeutil.Sleep(ctx, timeutil.UntilAlignedTick(watchInterval)); size = log.AppendedBytes() {
		if log.AppendedBytes() == size && !r.g.pausedForSpace() {
			_ = log.SaveCommitted() // an error fails the store
		}
	}
}
