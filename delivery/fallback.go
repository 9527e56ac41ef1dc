package delivery

import (
	"context"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/recipient"
	"quorumta/internal/goroutine"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

const (
	// maxFallbackRuns limits the concurrent calls of DeliverFallback.
	maxFallbackRuns = 4096
	// fallbackPollInterval is how often the attempts of a canceled call are checked, and how often the suspensions are
	// read before their watcher runs.
	fallbackPollInterval = 100 * time.Millisecond
)

// DeliverFallback makes one attempt for recipients of a message in this node's fallback queue, as a helper would, with
// log in the leader's place. If it expands aliases instead, it returns true. If ctx ends, it still waits for the
// attempts that may have sent the final dot. It works only during Run, and otherwise waits.
func (d *Deliverer) DeliverFallback(
	ctx context.Context, replica *leader.Leader, m *state.Message, recipients []uint32, log delegation.FallbackLog,
) (expanded bool) {
	if d.fallbackRuns.Acquire(ctx, 1) != nil {
		return false
	}
	defer d.fallbackRuns.Release(1)
	id := m.Accepted.ID
	defer func() { _ = goroutine.ReportPanic(d.o.Log, "routing of "+string(id), recover()) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.recordCtx, cancel)()

	s := delegation.NewFallbackSession(ctx, &delegation.Task{ID: id, Recipients: recipients}, log)
	s.Replica = replica
	s.Message = m
	key := activequeue.Key{Leadership: activequeue.Leadership{Shard: id.Shard()}, ID: id}
	p := preparation{Deliverer: d, key: key, leader: replica, m: m, readAt: d.o.Now(), due: d.suspensions.Unsuspended(m, recipients), session: s}
	routed := p.routeTraced(ctx)
	if p.expandFallback(routed.Expanded) {
		return true
	}
	for _, e := range routed.Unrouted {
		d.o.Log.InfoContext(ctx, "cannot route recipients in the fallback queue", "id", id,
			"recipients", len(e.List), "reply", e.List[0].Decision.Reply.String())
	}
	for i := range routed.Groups {
		p.makeJobs(&routed.Groups[i])
	}
	d.workers.AwaitSession(key, s)
	for log.IsSending() {
		if jobs, _ := d.activeQueue.Locate(key); len(jobs) == 0 {
			break
		}
		time.Sleep(fallbackPollInterval)
	}
	return false
}

// expandFallback records alias expansions in the fallback queue, and reports whether there were any. Those that are
// large or fail are left to the cluster.
func (p *preparation) expandFallback(list []recipient.Routed) (expanded bool) {
	tracker := recipient.NewExpansionIndex(p.m)
	for i := range list {
		e := &list[i]
		events, err := tracker.Expand(e.N, &e.Decision)
		if err != nil || len(events.Parts) != 1 || events.Count() > maxExpansionBatch {
			continue
		}
		a := p.newAttempt()
		a.Router = e.Decision.Router
		a.Handling = p.m.Handling(e.N)
		groups, err := p.rules.Load().outcomes().Expand(&a.Attempt, e.N, events, p.leader.Now())
		if err != nil || p.session.Fallback.Record(groups[0].Events, groups[0].DSN) != nil {
			break
		}
		tracker.Apply(events.Parts)
		expanded = true
	}
	return expanded
}

// startFallback lets DeliverFallback work, and keeps the suspensions current for it until Options.ConfigLoaded is closed
// or ctx ends.
func (d *Deliverer) startFallback(ctx context.Context) {
	d.suspensions.Refresh()
	d.fallbackRuns.Release(maxFallbackRuns)
	for d.o.ConfigLoaded != nil {
		select {
		case <-d.o.ConfigLoaded:
			return
		case <-ctx.Done():
			return
		case <-time.After(fallbackPollInterval):
			d.suspensions.Refresh()
		}
	}
}

// stopFallback waits for the calls of DeliverFallback, and makes later ones wait.
func (d *Deliverer) stopFallback() {
	_ = d.fallbackRuns.Acquire(context.Background(), maxFallbackRuns) // only the context could make it fail
}
