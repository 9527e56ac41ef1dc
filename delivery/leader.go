package delivery

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/outcome"
	"quorumta/delivery/worker"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// leaderSet holds the active shard leaderships that this node is delivering for.
type leaderSet struct {
	mu           sync.Mutex
	byLeadership map[activequeue.Leadership]*leader.Leader
	// paused counts the leaderships whose delivery is paused.
	paused atomic.Int64
}

// get returns the active leader for leadership, or nil if this node has stopped delivering for it.
func (s *leaderSet) get(leadership activequeue.Leadership) *leader.Leader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byLeadership[leadership]
}

// all returns the active leaders in no particular order.
func (s *leaderSet) all() []*leader.Leader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.byLeadership))
}

// set registers q as the active leader for leadership.
func (s *leaderSet) set(leadership activequeue.Leadership, q *leader.Leader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byLeadership == nil {
		s.byLeadership = map[activequeue.Leadership]*leader.Leader{}
	}
	s.byLeadership[leadership] = q
}

// remove unregisters the active leader for leadership.
func (s *leaderSet) remove(leadership activequeue.Leadership) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byLeadership, leadership)
}

// leasePollInterval is how often a leader checks whether it may deliver.
const leasePollInterval = 250 * time.Millisecond

// serveShard delivers a shard's mail for the duration of one leadership. The queue calls it in its own
// goroutine. While the leader may not deliver, its jobs are dropped; they are found again in the index when it
// resumes.
func (d *Deliverer) serveShard(ctx context.Context, q *leader.Leader) {
	d.suspensions.Wait(ctx) // suspended mail must not be sent, so load the suspensions first
	d.awaitMayDeliver(ctx, q, true, 0)
	for ctx.Err() == nil {
		d.deliverShard(ctx, q)
		if ctx.Err() != nil {
			return
		}
		d.leaders.paused.Add(1)
		d.o.Log.Warn("shard delivery paused: the store is unhealthy, the leader lease has expired or the node is cordoned", "shard", q.Shard(), "term", q.Term())
		d.awaitMayDeliver(ctx, q, true, 0)
		d.leaders.paused.Add(-1)
		if ctx.Err() == nil {
			d.o.Log.Info("shard delivery resumed", "shard", q.Shard(), "term", q.Term())
		}
	}
}

// deliverShard delivers a shard's mail until ctx is canceled or the leader may no longer deliver.
func (d *Deliverer) deliverShard(ctx context.Context, q *leader.Leader) {
	leadership := activequeue.Leadership{Shard: q.Shard(), Term: q.Term()}
	d.leaders.set(leadership, q)
	defer d.leaders.remove(leadership)
	d.activeQueue.AddLeadership(leadership)
	defer d.activeQueue.RemoveLeadership(leadership)
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	watchers.Go(func() {
		d.awaitMayDeliver(ctx, q, false, worker.MaxLeaseWait)
		cancel()
	})
	watchers.Go(func() {
		outcome.RunThaw(ctx, outcome.ThawOptions{
			Leader: q, ClockTrusted: d.o.Queue.IsClockTrusted,
			Rules:   func() outcome.FreezeRules { return d.rules.Load().Freeze },
			Release: d.thawMessage,
			Expire: func(m *state.Message) {
				if verdicts := outcome.HoldExpiryVerdicts(m); len(verdicts) > 0 {
					d.workers.NewAttempt(q, m, nil).Record(verdicts)
				}
			},
		})
	})
	watchers.Go(func() { d.handleOperatorRetries(ctx, q) })
	watchers.Go(func() { d.collectCausesLoop(ctx, q) })
	scanDueIndex(ctx, scanOptions{
		Index:       q,
		ActiveQueue: d.activeQueue,
		OnDue: func(ctx context.Context, id mail.MessageID) {
			d.routeNew(ctx, activequeue.Key{Leadership: leadership, ID: id})
		},
		ShardNow:    q.Now,
		LocalNow:    d.o.Now,
		IsCongested: d.o.Queue.IsCongested,
	})
	cancel()
	watchers.Wait()
}

// thawMessage releases a message that the relay itself has frozen.
func (d *Deliverer) thawMessage(id mail.MessageID) {
	if err := d.o.Queue.Thaw(d.recordCtx, id, outcome.Holder); err != nil {
		d.o.Log.WarnContext(d.recordCtx, "failed to thaw a held message", "id", id, "error", err)
	}
}

// awaitMayDeliver waits until MayDeliver has returned allowed continuously for minDuration, or ctx is canceled.
func (d *Deliverer) awaitMayDeliver(ctx context.Context, q *leader.Leader, allowed bool, minDuration time.Duration) {
	tick := timeutil.NewAlignedTicker(leasePollInterval)
	defer tick.Stop()
	since := d.o.Now()
	for {
		now := d.o.Now()
		if d.MayDeliver(q) != allowed {
			since = now
		} else if now.Sub(since) >= minDuration {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// After scanning all destination queues, dispatch sleeps for startsPauseFactor times the duration of the scan, up to
// maxStartsPause. The scan is expensive when ten thousand destinations have mail.
const (
	startsPauseFactor = 9
	maxStartsPause    = 100 * time.Millisecond
)

// maxJobWait returns how long a job may wait for a failing destination. A waiting job cannot expire, so the time is
// at most a quarter of any retry rule's last cutoff.
func (d *Deliverer) maxJobWait() time.Duration {
	return min(d.o.Limits.MaxJobWait, d.rules.Load().Retry.ShortestCutoff()/4)
}

// dispatch runs the periodic work until ctx is canceled. It starts workers for destination queues that may connect
// again, diverts jobs to other upstreams, refills destination queues, defers jobs that have waited too long, and
// reroutes messages whose alarm has fired.
func (d *Deliverer) dispatch(ctx context.Context) {
	tick := timeutil.NewAlignedTicker(250 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.activeQueue.WorkerExited():
		case <-d.o.Queue.PermitGranted():
		case <-tick.C:
			d.divertJobs()
			d.workers.DelegateBacklog()
			d.startRefill(ctx)
			for _, j := range d.activeQueue.TakeStuck(200, d.maxJobWait()) {
				d.recorders.Go(func() { d.workers.Postpone(j) })
			}
			if keys := d.activeQueue.TakeDueForRouting(); len(keys) > 0 {
				d.recorders.Go(func() { // routeAgain blocks while the routing limit is reached
					for _, key := range keys {
						d.routeAgain(ctx, key)
					}
				})
			}
		}
		start := d.o.Now()
		for _, dq := range d.activeQueue.AcquireWorkers() {
			d.workers.Start(dq)
		}
		if delay := min(startsPauseFactor*d.o.Now().Sub(start), maxStartsPause); delay > time.Millisecond {
			select { // every worker that exits triggers another scan
			case <-ctx.Done():
			case <-time.After(delay):
			}
		}
	}
}
