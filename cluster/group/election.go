package group

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/wire"
	"quorumta/internal/timeutil"
)

// Followers that agree that their leader has failed elect another one at once, although its lease may still be
// valid (PROTOCOL 26). A wrong suspicion costs only an election: the winner waits for that lease before it
// delivers anything (exclusive.go).

const (
	// silencePercent and probePercent are percentages of the heartbeat timeout. A leader is probed after it has
	// been silent for the first, and has failed if it does not respond within the second. The probe tells a
	// silent leader from a follower that was too busy to read.
	silencePercent = 35
	probePercent   = 30
	// settleTime is how long a suspect's last appends may take to reach the log. Positions that are compared
	// earlier could make two replicas campaign.
	settleTime = 25 * time.Millisecond
	// pollPause separates two polls of the other voters.
	pollPause = 10 * time.Millisecond
	// A process that is being killed can lose its connections a moment before its listener, so it is probed
	// several times.
	maxLeaderProbes = 6
	probePause      = 20 * time.Millisecond
)

// suspicion is a follower's finding that the leader of a term has failed.
type suspicion struct {
	leader raft.ServerID
	term   uint64
	// contact is Raft's last contact at that time. An append or a granted vote changes it, which ends the
	// suspicion.
	contact time.Time
	at      time.Time
	// responded is set if the node answered the probe, and said that it is not the leader.
	responded bool
}

// percentOfTimeout returns a percentage of this replica's heartbeat timeout.
func (r *replica) percentOfTimeout(percent time.Duration) time.Duration {
	return r.g.timeoutPromise.Timeout() * percent / 100
}

// watchLeader checks the leader whenever its connection breaks or it falls silent, and replaces it if it has
// failed. It returns when ctx is done.
func (r *replica) watchLeader(ctx context.Context) {
	for {
		limit := r.percentOfTimeout(silencePercent)
		wait := time.Until(r.raft.LastContact().Add(limit))
		switch {
		case isLeader(r.raft): // stepping down counts as contact, so no silence can reach the limit earlier
			wait = min(limit, timeutil.UntilAlignedTick(watchInterval))
		case wait <= 0:
			wait = limit / 4
		}
		var lost raft.ServerID
		select {
		case lost = <-r.disconnectedPeers:
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		if s := r.checkLeader(ctx, lost); s != nil {
			r.suspicion.Store(s)
			r.replaceLeader(ctx, s)
		}
	}
}

// checkLeader returns a suspicion if the leader has failed, and otherwise nil. lost is the peer whose connection
// has just broken, or "".
func (r *replica) checkLeader(ctx context.Context, lost raft.ServerID) *suspicion {
	s := &suspicion{term: r.raft.CurrentTerm(), contact: r.raft.LastContact()}
	_, s.leader = r.raft.LeaderWithID()
	if s.leader == "" || s.leader == r.g.o.Self {
		return nil
	}
	timedOut := time.Since(s.contact) >= r.percentOfTimeout(silencePercent)
	if (!timedOut && lost != s.leader) || !slices.Contains(r.voters(), r.g.o.Self) {
		return nil
	}
	probeCtx, cancel := context.WithTimeout(ctx, r.percentOfTimeout(probePercent))
	defer cancel()
	switch {
	case timedOut:
		var leading bool
		response, err := r.probeLeader(probeCtx, s)
		s.responded = err == nil
		if s.responded && (json.Unmarshal(response, &leading) != nil || leading) {
			return nil
		}
	case r.refusesConnections(probeCtx, s.leader):
		// Let the dead leader's last appends reach the log before positions are compared.
		for time.Since(s.contact) < settleTime && timeutil.Sleep(ctx, settleTime-time.Since(s.contact)) {
			s.contact = r.raft.LastContact()
		}
		s.contact = r.raft.LastContact()
	default:
		return nil
	}
	if _, currentLeader := r.raft.LeaderWithID(); currentLeader != s.leader || !r.stillSuspects(s) {
		return nil
	}
	s.at = time.Now()
	return s
}

// refusesConnections reports whether the leader's port refuses connections, which shows that its process is
// gone.
func (r *replica) refusesConnections(ctx context.Context, leader raft.ServerID) bool {
	for range maxLeaderProbes {
		if r.g.o.Peers.RefusesConnections(ctx, leader) {
			return true
		}
		if !timeutil.Sleep(ctx, probePause) {
			return false
		}
	}
	return false
}

// probeLeader asks a silent leader whether it still leads. A broken connection is not a response, so it retries
// until ctx is done, unless the leader's port is closed.
func (r *replica) probeLeader(ctx context.Context, s *suspicion) ([]byte, error) {
	for {
		response, err := r.agent.Call(ctx, string(s.leader), successionRequest(queryLeader, s.term))
		if !errors.Is(err, wire.ErrUnreachable) || errors.Is(err, syscall.ECONNREFUSED) || !timeutil.Sleep(ctx, probePause) {
			return response, err
		}
	}
}

// stillSuspects reports whether no leader has been in contact, and no candidate has got this replica's vote,
// since the suspicion arose.
func (r *replica) stillSuspects(s *suspicion) bool {
	return r.raft.LastContact().Equal(s.contact) && r.raft.State() != raft.Leader && r.raft.CurrentTerm() <= s.term+1
}

// suspicionResponse reports whether this replica suspects the leader of term and could vote, and where its log ends.
func (r *replica) suspicionResponse(term uint64) successor {
	s := r.suspicion.Load()
	if s == nil || s.term != term || !r.stillSuspects(s) || r.g.OldestPendingIO() > maxHealthyDiskAge {
		return successor{}
	}
	at := r.lastPosition()
	return successor{Eligible: true, Draining: r.g.avoidsLeadership(), Term: at.Term, Index: at.Index, id: r.g.o.Self}
}

// replaceLeader polls the other voters until a majority shares the suspicion, and campaigns if this replica is
// the best candidate among them. It gives up when the suspicion ends, or after a heartbeat timeout, when Raft
// holds its own election.
func (r *replica) replaceLeader(ctx context.Context, s *suspicion) {
	ctx, cancel := context.WithTimeout(ctx, r.g.timeoutPromise.Timeout())
	defer cancel()
	voters := r.voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(id raft.ServerID) bool { return id == r.g.o.Self || id == s.leader })
	for r.stillSuspects(s) {
		agreeing := r.pollVoters(ctx, successionRequest(querySuspicion, s.term), others, r.percentOfTimeout(probePercent))
		own := r.suspicionResponse(s.term)
		best := !slices.ContainsFunc(agreeing, func(other successor) bool { return compareCandidates(other, own) < 0 })
		// Together with this replica, half of the voters (rounded down) make a majority.
		if own.Eligible && best && len(agreeing) >= len(voters)/2 && r.raft.State() == raft.Follower {
			err := r.transport.Campaign(ctx, r.raft.CurrentTerm())
			r.g.o.Log.Info("the leader is down; starting an election", "shard", r.g.o.Shard, "leader", s.leader, "best", true, "err", err)
			r.g.metrics.countFailover()
			return
		}
		if !timeutil.Sleep(ctx, pollPause) {
			return
		}
	}
}

// LeaderFailed reports whether this replica suspects its leader and has heard from no successor.
func (g *Group) LeaderFailed() bool {
	r, err := g.replica()
	if err != nil {
		return false
	}
	s := r.suspicion.Load()
	return s != nil && r.stillSuspects(s)
}

// LeaderSilentFor reports whether this replica has not heard from a leader for at least d.
func (g *Group) LeaderSilentFor(d time.Duration) bool {
	r, err := g.replica()
	return err == nil && time.Since(r.raft.LastContact()) >= d
}

// SuspectedLeader returns the leader that has failed to respond to this replica within the last two heartbeat
// timeouts, or "".
func (g *Group) SuspectedLeader() raft.ServerID {
	r, err := g.replica()
	if err != nil {
		return ""
	}
	s := r.suspicion.Load()
	if s == nil || s.responded || time.Since(s.at) > 2*g.timeoutPromise.Timeout() || g.Leader() == s.leader {
		return ""
	}
	return s.leader
}
