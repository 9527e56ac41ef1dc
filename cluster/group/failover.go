package group

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/transport"
	"quorumta/internal/timeutil"
)

// Until every member supports early elections (election.go), a leader whose process has exited is replaced as
// soon as its lease has ended.

const (
	// assessmentTimeout limits probing the leader, and polling other replicas that probe it. It allows for more
	// than two round trips between distant nodes.
	assessmentTimeout = time.Second
	// minPollTimeout is the minimum time allowed for polling the other replicas. Waiting longer costs nothing
	// while the leader's lease may still be valid.
	minPollTimeout = 500 * time.Millisecond
	// candidateHeadStart is how long the replica that should win delays its campaign.
	candidateHeadStart = 60 * time.Millisecond
	// A process that is being killed can lose its connections a moment before its listener, so it is probed
	// several times.
	maxLeaderProbes = 6
	probePause      = 20 * time.Millisecond
)

// failover describes a fast failover from a leader that is suspected to be dead.
type failover struct {
	leader    raft.ServerID
	term      uint64 // the last term in which it may have been the leader
	since     time.Time
	shortened bool // Raft's timeouts have been shortened
}

// LeaderAssessment is a replica's assessment of a leader that is suspected to be dead (PROTOCOL 26).
type LeaderAssessment struct {
	// Agrees is set if this replica also finds the leader dead.
	Agrees bool `json:"agrees"`
	// Term and Index are the end of its log.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Witness is set for a witness or a cordoned replica, which should win only if no other has an equally long log.
	Witness bool `json:"witness,omitempty"`
	// LeaseRemaining is how long the leader's lease may still be valid, by this replica's clock.
	LeaseRemaining time.Duration `json:"wait"`
}

// startFailover starts a fast failover in the background if the peer whose connection broke is the leader. It
// ignores further calls while one is in progress.
func (r *replica) startFailover(ctx context.Context, peer raft.ServerID) {
	if _, leader := r.raft.LeaderWithID(); leader != peer {
		return
	}
	if !r.failover.CompareAndSwap(nil, &failover{leader: peer, term: r.raft.CurrentTerm(), since: time.Now()}) {
		return
	}
	r.helpers.Go(func() {
		if !r.runFailover(ctx, peer) {
			r.failover.Store(nil)
		}
	})
}

// runFailover confirms that the leader is dead, and triggers an election as soon as its lease must have
// expired, instead of after a random timeout. It reports whether it has shortened Raft's timeouts to do so.
func (r *replica) runFailover(ctx context.Context, leader raft.ServerID) bool {
	term := r.raft.CurrentTerm()
	// Data that the leader sent before it died may still be read from a buffer, on this replica or another.
	// That counts as contact and restarts the wait.
	for range 5 {
		plan, ok := r.planCampaign(ctx, leader)
		if !ok {
			return false
		}
		if !timeutil.Sleep(ctx, time.Until(plan.at)) {
			return false
		}
		if _, currentLeader := r.raft.LeaderWithID(); currentLeader != leader && currentLeader != "" {
			return false
		}
		if time.Since(r.raft.LastContact()) < transport.LeaseDuration(r.g.timeoutPromise.Timeout()) || (plan.isBest && r.anyStillWaiting(ctx, leader, plan.agreeing)) {
			continue
		}
		r.g.o.Log.Info("the leader is down; starting an election", "shard", r.g.o.Shard, "leader", leader, "best", plan.isBest)
		if plan.isBest && r.g.isLastChoice() {
			r.transport.SkipCampaignDelay()
		}
		r.g.metrics.countFailover()
		r.failover.Store(&failover{leader: leader, term: term, since: time.Now(), shortened: true})
		r.setTimeouts(transport.LeaseDuration)
		return true
	}
	return false
}

// anyStillWaiting reports whether any of the agreeing replicas is still waiting for the leader's lease to
// expire. It would deny its vote, and the next election would start late.
func (r *replica) anyStillWaiting(ctx context.Context, leader raft.ServerID, agreeing []raft.ServerID) bool {
	for _, s := range r.pollReplicas(ctx, leader, agreeing, assessmentTimeout) {
		if s.LeaseRemaining > 0 {
			return true
		}
	}
	return false
}

// campaignPlan is this replica's turn among the replicas that find the leader dead.
type campaignPlan struct {
	at       time.Time // when to campaign
	isBest   bool      // this replica should win
	agreeing []raft.ServerID
}

// planCampaign decides when this replica campaigns; ok is false if it does not find the leader dead. The
// replica with the longest log goes last. The others cannot beat it, but campaigning makes them forget the
// dead leader, and a follower that knows a leader grants no pre-vote.
func (r *replica) planCampaign(ctx context.Context, leader raft.ServerID) (plan campaignPlan, ok bool) {
	own := r.assessLeader(ctx, leader)
	if !own.Agrees {
		return campaignPlan{}, false
	}
	last := time.Now().Add(own.LeaseRemaining)
	plan = campaignPlan{at: last, isBest: true}
	for id, other := range r.pollReplicas(ctx, leader, r.voters(), max(own.LeaseRemaining, minPollTimeout)) {
		comparison := cmp.Or(cmp.Compare(other.Term, own.Term), cmp.Compare(other.Index, own.Index),
			int(boolToInt(own.Witness)-boolToInt(other.Witness)), cmp.Compare(r.g.o.Self, id))
		plan.isBest = plan.isBest && comparison < 0
		plan.agreeing = append(plan.agreeing, id)
		if other.expires.After(last) {
			last = other.expires
		}
	}
	if plan.isBest {
		plan.at = last.Add(candidateHeadStart)
	}
	return plan, true
}

// agreeingAssessment is the assessment of another replica that also finds the leader dead.
type agreeingAssessment struct {
	LeaderAssessment
	expires time.Time // when its Wait expires
}

// pollReplicas requests the assessment of the other replicas, and returns those that find the leader dead within
// the time limit.
func (r *replica) pollReplicas(ctx context.Context, leader raft.ServerID, replicas []raft.ServerID, timeout time.Duration) map[raft.ServerID]agreeingAssessment {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	all := map[raft.ServerID]agreeingAssessment{}
	var queries sync.WaitGroup
	for _, id := range replicas {
		if id == leader || id == r.g.o.Self {
			continue
		}
		queries.Go(func() {
			s, err := r.g.o.Peers.AssessLeader(ctx, id, r.g.o.Shard, leader)
			if err != nil || !s.Agrees {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = agreeingAssessment{s, time.Now().Add(s.LeaseRemaining)}
		})
	}
	queries.Wait()
	return all
}

// assessLeader probes the leader and agrees that it is dead if it refuses connections. Only a follower that
// votes and knows no other leader can agree; otherwise the result is zero. LeaseRemaining lasts until both the
// leader's lease and the period in which this replica withholds its vote have ended.
func (r *replica) assessLeader(ctx context.Context, leader raft.ServerID) LeaderAssessment {
	_, known := r.raft.LeaderWithID()
	if r.raft.State() == raft.Leader || !slices.Contains(r.voters(), r.g.o.Self) || (known != leader && known != "") {
		return LeaderAssessment{}
	}
	ctx, cancel := context.WithTimeout(ctx, assessmentTimeout)
	defer cancel()
	if !r.refusesConnections(ctx, leader) {
		return LeaderAssessment{}
	}
	end := r.raft.LastContact().Add(transport.LeaseDuration(r.g.timeoutPromise.Timeout()))
	if r.noVoteBefore.After(end) {
		end = r.noVoteBefore
	}
	at := r.lastPosition()
	return LeaderAssessment{Agrees: true, Term: at.Term, Index: at.Index, Witness: r.g.isLastChoice(), LeaseRemaining: max(time.Until(end), 0)}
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

// finishFailover restores Raft's timeouts once a new leader is known, or after ten heartbeat timeouts.
func (r *replica) finishFailover() {
	f := r.failover.Load()
	if f == nil || !f.shortened {
		return
	}
	_, leader := r.raft.LeaderWithID()
	elected := leader != "" && (leader != f.leader || r.raft.CurrentTerm() > f.term)
	if !elected && time.Since(f.since) < 10*r.g.timeoutPromise.Timeout() {
		return
	}
	r.setTimeouts(unscaled)
	r.failover.Store(nil)
}

// AssessLeader returns this replica's assessment of a leader that another replica finds dead. If it agrees, it
// joins the failover even if it has not noticed a broken connection itself.
func (g *Group) AssessLeader(ctx context.Context, leader raft.ServerID) LeaderAssessment {
	r, err := g.replica()
	if err != nil {
		return LeaderAssessment{}
	}
	s := r.assessLeader(ctx, leader)
	if s.Agrees {
		r.connectionLost(string(leader))
	}
	return s
}
