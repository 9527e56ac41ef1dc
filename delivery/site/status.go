package site

import (
	"slices"
	"time"

	"quorumta/delivery/limit"
)

// Status is one node's view of a destination.
type Status struct {
	Key     string
	BaseKey string // the key without the egress and TLS policy parts
	Hosts   []string
	// Provider is the provider that operates the hosts, or "" if unknown.
	Provider string
	// Connections counts connections that are open or being opened. Limit is the current maximum.
	Connections, Limit int
	// Rules names the rules that apply. If Shared is set, Share is this node's fraction of their rates.
	Rules  []string
	Shared bool
	Share  float64
	// BackoffUntil is the end of the backoff, or zero.
	BackoffUntil time.Time
	// Since is when the destination started failing, or zero. Failure is the last failure.
	Since   time.Time
	Failure Failure
	// Limited is set if Failure only reports a limit on our rate or connections.
	Limited bool
	// Hangs lists the sessions that are hanging, in the order in which that was noticed.
	Hangs []Hang
	Used  []Usage
	// Outcomes is what it has recently done with recipients.
	Outcomes Outcomes
}

// Usage is this node's usage of one rule for a destination or source address.
type Usage struct {
	Rule limit.Rule
	// Connections counts only this node's connections.
	Connections int
	// Wait is how long the next message must wait for the rate limits. NoShare means that this node holds no
	// share of them.
	Wait    time.Duration
	NoShare bool
}

// currentShare is like rateShare, but does not ask for a share.
func (t *limitGrant) currentShare() limit.NodeShare {
	if t.permit == nil {
		return t.rateShare()
	}
	g, _ := t.permit.CurrentGrant()
	return limit.NodeShare{Share: g.Share, Nodes: max(g.Nodes, 1)}
}

// usage returns the limiter's current connections and rate limit wait. It records no demand.
func (l *limiter) usage(now time.Time) Usage {
	t := l.grant.Load()
	l.mu.Lock()
	u := Usage{Rule: *t.rule, Connections: l.active}
	l.mu.Unlock()
	if t.rule.HasRateLimit() {
		wait, ok := l.pace.Wait(t.rule, t.currentShare(), now)
		u.Wait = wait
		u.NoShare = !ok
	}
	return u
}

// Status returns the destination's current state.
func (s *Site) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := Status{Key: s.key, BaseKey: DestinationOf(s.target, Origin{}).Key, Hosts: hostNames(s.target.Hosts), Connections: s.active, Limit: s.limit}
	status.Provider = s.Provider()
	status.Outcomes = s.history.Outcomes
	status.Outcomes.Domains = slices.Clone(status.Outcomes.Domains)
	status.Outcomes.Replies = slices.Clone(status.Outcomes.Replies)
	status.Outcomes.Times = slices.Clone(status.Outcomes.Times)
	if until := s.backoffEndLocked(); s.set.o.Now().Before(until) {
		status.BackoffUntil = until
	}
	if !status.BackoffUntil.IsZero() || s.isFailingLocked() {
		status.Failure = s.lastFailure
		status.Since = s.failingSince
	} else if r, open := s.Breaker().Refusal(); open {
		status.Failure = Failure{Kind: r.Kind, Host: r.Host, Reply: r.Reply}
		status.Since = r.Since
	}
	status.Limited = status.Failure.Reply.Code != 0 && s.Classify(status.Failure.Kind, status.Failure.Reply).IsDestinationLimit()
	for _, h := range s.hangs {
		status.Hangs = append(status.Hangs, *h)
	}
	if l := s.limiters.Load(); l != nil {
		for _, a := range *l {
			grant := a.grant.Load()
			status.Rules = append(status.Rules, grant.rule.Name)
			status.Used = append(status.Used, a.usage(s.set.o.Now()))
			if grant.permit != nil && grant.rule.HasRateLimit() {
				status.Shared = true
				status.Share = grant.currentShare().Share
			}
		}
	}
	return status
}
