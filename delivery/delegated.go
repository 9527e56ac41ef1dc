package delivery

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/recipient"
	"quorumta/delivery/worker"
	"quorumta/internal/goroutine"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/leader"
)

const (
	// catchUpTimeout is how long a helper waits for its replica to have the message, checking every catchUpInterval.
	catchUpTimeout  = 5 * time.Second
	catchUpInterval = 10 * time.Millisecond
	// helpedShardTTL is how long a helper's destinations count the mail of a shard that it has helped as waiting for them.
	helpedShardTTL = time.Hour
)

// deliverDelegated routes and sends the recipients that another node's leader has delegated. It returns the
// session's last step.
func (d *Deliverer) deliverDelegated(s *delegation.Session) (last delegation.Action) {
	task := s.Task
	defer func() {
		if goroutine.ReportPanic(d.o.Log, "delegated routing of "+string(task.ID), recover()) != nil {
			last = delegation.Unavailable
		}
	}()
	ctx := task.WithSpan(s.Context())
	d.suspensions.Wait(ctx)
	if !d.loadDelegated(s) {
		return delegation.Unavailable
	}
	d.helpedShards.Store(task.ID.Shard(), d.o.Now())
	key := activequeue.Key{Leadership: activequeue.Leadership{Shard: task.ID.Shard(), Term: task.Term}, ID: task.ID}
	p := preparation{Deliverer: d, key: key, leader: s.Replica.(*leader.Leader), m: s.Message, readAt: d.o.Now(), due: task.Recipients, session: s}
	routed := p.routeTraced(ctx)
	if !d.matchesLeader(ctx, task, &routed) {
		return delegation.Unsuitable
	}
	p.reportUnrouted(routed.Unrouted)
	p.reportExpansions(routed.Expanded)
	for i := range routed.Groups {
		p.makeJobs(&routed.Groups[i])
	}
	d.workers.AwaitSession(key, s)
	if p.suspendedCount > 0 {
		return delegation.Suspended
	}
	return delegation.Finished
}

// loadDelegated waits until this node's replica has the task's message, and stores both in the session. The state of
// the recipients may lag, since only the leader's claim decides whether they are sent. It returns false if the replica
// does not catch up within catchUpTimeout, or the message's encryption key is missing.
func (d *Deliverer) loadDelegated(s *delegation.Session) bool {
	task := s.Task
	replica := d.o.Queue.ReadOnlyLeader(task.ID.Shard(), task.Term)
	if replica == nil || len(task.Recipients) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(s.Context(), catchUpTimeout)
	defer cancel()
	for ; ctx.Err() == nil; timeutil.SleepOrWake(ctx, catchUpInterval, nil) {
		if _, known := replica.Phase(task.ID, slices.Max(task.Recipients)); !known {
			continue
		}
		m, ok := d.workers.ReadMessage(replica, task.ID, task.Recipients)
		if ok && slices.Equal(m.Hosts, task.Hosts) && m.Reroutes >= task.Reroutes {
			s.Replica = replica
			s.Message = m
			return !s.Replica.LacksKey(&m.Accepted)
		}
	}
	return false
}

// matchesLeader reports whether this node's routes are acceptable to the leader. A difference in configuration or DNS
// must not redirect or bounce the mail, or send it with less protection.
func (d *Deliverer) matchesLeader(ctx context.Context, task *delegation.Task, routed *recipient.RoutingResult) bool {
	if task.Router == "" {
		return task.Digests == nil || usesSameRouters(routed, d.rules.Load().Router.Digests(), task.Digests)
	}
	for _, e := range routed.Unrouted {
		if slices.ContainsFunc(e.List, func(x recipient.Routed) bool { return !x.Decision.DependsOnNode() }) {
			return false
		}
	}
	for _, g := range routed.Groups {
		if g.Router != task.Router || (task.NextHops != "" && g.NextHops != task.NextHops) {
			return false
		}
		for _, t := range g.Targets() {
			for _, h := range t.Hosts {
				if _, known := task.TLS[h.Name]; !known && t.Configured && task.NextHops == "" {
					return false
				}
				if !task.TLS.Allows(ctx, h.Policy(t.Policy), h.Name, h.Port) {
					return false
				}
			}
		}
	}
	return len(routed.Expanded) == 0
}

// usesSameRouters reports whether each router that has made a decision has the same digest on both nodes.
func usesSameRouters(routed *recipient.RoutingResult, own, leader map[string]string) bool {
	differs := func(x recipient.Routed) bool {
		router := x.Decision.Router
		return own[router] != leader[router] || (router == "" && !maps.Equal(own, leader))
	}
	for _, e := range routed.Unrouted {
		if slices.ContainsFunc(e.List, differs) {
			return false
		}
	}
	for _, g := range routed.Groups {
		if own[g.Router] != leader[g.Router] {
			return false
		}
	}
	return !slices.ContainsFunc(routed.Expanded, differs)
}

// reportUnrouted passes the recipients that routing has failed or deferred to the leader.
func (p *preparation) reportUnrouted(unrouted []recipient.Unrouted) {
	for _, e := range unrouted {
		report := delegation.Report{By: p.o.Process, Stage: delegation.Routing, Handling: e.Handling}
		for i, v := range unroutedVerdicts(e.List) {
			report.Verdicts = append(report.Verdicts, worker.EncodeVerdict(&v, e.List[i].Decision.DependsOnNode()))
		}
		p.session.Request(delegation.Step{Action: delegation.Record, Report: report})
	}
}

// reportExpansions passes alias expansions to the leader.
func (p *preparation) reportExpansions(list []recipient.Routed) {
	step := delegation.Step{Action: delegation.Expand}
	for _, x := range list {
		d := &x.Decision
		e := delegation.Expansion{Recipient: x.N, Router: d.Router, Reply: d.Reply, Handling: d.Handling}
		for _, child := range d.Children {
			e.Children = append(e.Children, delegation.Child(child))
		}
		step.Expansions = append(step.Expansions, e)
	}
	if len(list) > 0 {
		p.session.Request(step)
	}
}

// helpedReplica returns this node's replica of the message's shard if it has recently helped the leader, or else nil.
func (d *Deliverer) helpedReplica(id mail.MessageID) *leader.Leader {
	at, helped := d.helpedShards.Load(id.Shard())
	if !helped || d.o.Now().Sub(at.(time.Time)) > helpedShardTTL {
		return nil
	}
	return d.o.Queue.ReadOnlyLeader(id.Shard(), 0)
}
