package worker

import (
	"slices"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/internal/goroutine"
	"quorumta/queue/leader"
)

// This file holds the steps in which a helper's attempt differs from a leader's own: it asks the leader to claim, to
// run the fencing check and to record the outcome.

const (
	// maxPermitRequests is how often a helper asks for a permission that arrives too late to be used.
	maxPermitRequests = 3
	// deliveredWait is how long a helper waits for the leader to record a delivery before it does so itself.
	deliveredWait = time.Second
	// sessionPollInterval is how often a helper checks the jobs of a session.
	sessionPollInterval = 100 * time.Millisecond
)

// newHelperAttempt returns an attempt for a job of another node's shard, or nil if its session has ended.
func (p *Pool) newHelperAttempt(j *activequeue.Job) *Attempt {
	s := j.Session.(*delegation.Session)
	if s.Context().Err() != nil {
		return nil
	}
	a := p.NewAttempt(s.Replica.(*leader.Leader), s.Message, j.Recipients)
	a.session = s
	a.round = j.Round
	return a
}

// isCurrent reports whether the leadership or the session that created a job still lasts.
func (p *Pool) isCurrent(j *activequeue.Job) bool {
	if j.Session != nil {
		return j.Session.Context().Err() == nil
	}
	return p.o.Dispatcher.ActiveLeader(j.Leadership) != nil
}

// requestClaim asks the leader to claim the attempt's recipients.
func (a *Attempt) requestClaim() error {
	a.sessionAttempt = a.session.NextAttempt()
	step := delegation.Step{Action: delegation.Claim, Attempt: a.sessionAttempt, Recipients: a.recipients, Report: delegation.Report{By: a.By}}
	if !a.session.Request(step).OK {
		return leader.ErrStale
	}
	return nil
}

// requestPermit returns nil if the leader has just permitted the final dot.
func (a *Attempt) requestPermit() error {
	for range maxPermitRequests {
		requestedAt := time.Now()
		response := a.session.Request(delegation.Step{Action: delegation.Permit, Attempt: a.sessionAttempt, Recipients: a.recipients})
		if !response.OK {
			break
		}
		a.claim.Number = response.Claim
		if time.Since(requestedAt) < delegation.PermitTTL {
			return nil
		}
	}
	return leader.ErrStale
}

// reportToLeader passes the verdicts to the leader, and waits until it has recorded them or the session has ended.
func (a *Attempt) reportToLeader(verdicts []outcome.Verdict) {
	p := a.pool
	a.Duration = p.o.Now().Sub(a.startedAt)
	a.returnIfInconclusive(verdicts)
	a.recordFailures(verdicts, p.rules.Load().Retry)
	report := delegation.Report{
		By: a.By, Stage: a.stage, Router: a.Router, Transport: a.Transport, Handling: a.Handling,
		Peer: a.Peer, MX: a.MX, DKIM: a.DKIM, Duration: a.Duration, Transmissions: a.round.Transmissions,
	}
	for i := range verdicts {
		v := &verdicts[i]
		encoded := EncodeVerdict(v, a.needsOtherNode(v))
		encoded.Stays = !a.mayPassOn(v)
		report.Verdicts = append(report.Verdicts, encoded)
	}
	recorded := make(chan struct{})
	timeout := time.AfterFunc(deliveredWait, func() {
		defer close(recorded)
		a.recordDelivered(verdicts)
	})
	response := a.session.Request(delegation.Step{Action: delegation.Record, Attempt: a.sessionAttempt, Report: report})
	switch {
	case !timeout.Stop():
		<-recorded
	case !response.OK:
		a.recordDelivered(verdicts)
	}
}

// recordDelivered commits the deliveries among the verdicts through the shard's current leader, which may spare the
// recipients a duplicate. Other outcomes could overtake a later attempt, and are dropped (PROTOCOL 16).
func (a *Attempt) recordDelivered(verdicts []outcome.Verdict) {
	defer func() {
		_ = goroutine.ReportPanic(a.pool.o.Log, "recording the delivery of "+string(a.Message.Accepted.ID), recover())
	}()
	delivered := slices.DeleteFunc(slices.Clone(verdicts), func(v outcome.Verdict) bool { return v.Outcome != outcome.Delivered })
	if len(delivered) == 0 {
		return
	}
	all, _ := a.pool.rules.Load().Events(&a.Attempt, a.claim.Number, delivered, a.leader.Now()) // only a bounce can fail
	for _, events := range all {
		if err := a.Resolve(events); err != nil {
			a.pool.o.Log.ErrorContext(a.pool.o.RecordCtx, "failed to record a delegated delivery; the shard leader will resolve the attempt",
				"id", a.Message.Accepted.ID, "error", err)
		}
	}
}

// AwaitSession waits until the jobs of a session are done. They do not wait for a destination that is down on this
// node too, because the leader can ask another one.
func (p *Pool) AwaitSession(key activequeue.Key, s *delegation.Session) {
	for {
		jobs, _ := p.o.ActiveQueue.Locate(key)
		jobs = slices.DeleteFunc(jobs, func(j *activequeue.Job) bool { return j.Session != s })
		ended := s.Context().Err() != nil
		for _, j := range jobs {
			if ended || p.isBlockedByBackoff(j) {
				for _, waiting := range p.o.ActiveQueue.TakeWaiting(j.Queue, func(other *activequeue.Job) bool { return other == j }) {
					p.Postpone(waiting)
				}
			}
		}
		if ended || len(jobs) == 0 {
			return
		}
		time.Sleep(sessionPollInterval)
	}
}

// isBlockedByBackoff reports whether a job would have to wait for the backoff of a destination that this node cannot use.
func (p *Pool) isBlockedByBackoff(j *activequeue.Job) bool {
	_, _, backingOff := j.Queue.Site.Backoff()
	return backingOff && p.isUnusable(j.Queue.Site) && (j.Upstreams == nil || p.FirstUsable(j.Upstreams.Sites) < 0)
}
