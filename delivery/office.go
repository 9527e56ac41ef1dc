package delivery

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/scan"
	"quorumta/delivery/thaw"
	"quorumta/delivery/window"
	"quorumta/delivery/worker"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// offices are those that this node delivers for.
type offices struct {
	mu   sync.Mutex
	held map[window.Office]*queue.Office
	// paused counts those that may not deliver.
	paused atomic.Int64
}

// get is nil for an office that has ended.
func (s *offices) get(o window.Office) *queue.Office {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[o]
}

// all are those that have not ended.
func (s *offices) all() []*queue.Office {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.held))
}

func (s *offices) set(o window.Office, q *queue.Office) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = map[window.Office]*queue.Office{}
	}
	s.held[o] = q
}

func (s *offices) remove(o window.Office) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.held, o)
}

// glance is how often an office is looked at: may it deliver?
const glance = 250 * time.Millisecond

// serve is what an office is for; the queue calls it in a goroutine of its own.
// While the office may not deliver, it is as if there were none: what has found
// no room is found again in the index.
func (d *Deliverer) serve(ctx context.Context, q *queue.Office) {
	d.suspensions.Wait(ctx) // what an operator has suspended must not go
	d.awaitMayDeliver(ctx, q, true, 0)
	for ctx.Err() == nil {
		d.deliverShard(ctx, q)
		if ctx.Err() != nil {
			return
		}
		d.offices.paused.Add(1)
		d.o.Log.Warn("shard delivery paused: the store is unhealthy or the leader lease has expired", "shard", q.Shard(), "term", q.Term())
		d.awaitMayDeliver(ctx, q, true, 0)
		d.offices.paused.Add(-1)
		if ctx.Err() == nil {
			d.o.Log.Info("shard delivery resumed", "shard", q.Shard(), "term", q.Term())
		}
	}
}

// deliverShard delivers until ctx ends, or the office may not any more.
func (d *Deliverer) deliverShard(ctx context.Context, q *queue.Office) {
	o := window.Office{Shard: q.Shard(), Term: q.Term()}
	d.offices.set(o, q)
	defer d.offices.remove(o)
	d.window.Enter(o)
	defer d.window.Leave(o)
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		d.awaitMayDeliver(ctx, q, false, worker.LateLease)
		cancel()
	})
	watch.Go(func() {
		thaw.Run(ctx, thaw.Options{
			Office: q, Trusted: d.o.Queue.ClockTrusted,
			Rules:   func() thaw.Freeze { return d.rules.Load().Freeze },
			Release: d.release,
			End: func(m *state.Message) {
				if verdicts := outcome.Late(m); len(verdicts) > 0 {
					d.workers.NewAttempt(q, m, nil).Record(verdicts)
				}
			},
		})
	})
	watch.Go(func() { d.retryAtOnce(ctx, q) })
	watch.Go(func() { d.survey(ctx, q) })
	scan.Run(ctx, scan.Options{
		Index:  q,
		Window: d.window,
		Take:   func(ctx context.Context, id mail.MessageID) { d.routeNew(ctx, window.Key{Office: o, ID: id}) },
		Now:    q.Now,
		Pace:   d.o.Now,
	})
	cancel()
	watch.Wait()
}

// release has a message tried again that the relay itself holds.
func (d *Deliverer) release(id mail.MessageID) {
	if err := d.o.Queue.Thaw(d.records, id, thaw.Holder); err != nil {
		d.o.Log.WarnContext(d.records, "failed to thaw a held message", "id", id, "error", err)
	}
}

// awaitMayDeliver waits until the office may deliver, or may not, for so long without a
// break; or until ctx ends.
func (d *Deliverer) awaitMayDeliver(ctx context.Context, q *queue.Office, may bool, unbroken time.Duration) {
	tick := time.NewTicker(glance)
	defer tick.Stop()
	since := d.o.Now()
	for {
		now := d.o.Now()
		if d.MayDeliver(q) != may {
			since = now
		} else if now.Sub(since) >= unbroken {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Looking through all lanes rests for startsShare times its own duration, startsRest at
// most: where ten thousand sites have mail it is much work.
const (
	startsShare = 9
	startsRest  = 100 * time.Millisecond
)

// dispatch does what time brings: lanes whose site may be tried again, or that
// were given more of a limit, jobs that have waited for too long, messages that are
// to be routed once more.
func (d *Deliverer) dispatch(ctx context.Context) {
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.window.Stirred():
		case <-d.o.Queue.Granted():
		case <-tick.C:
			d.divert()
			for _, j := range d.window.Impatient(200) {
				d.recorders.Go(func() { d.workers.Postpone(j) })
			}
			if keys := d.window.Rung(); len(keys) > 0 {
				d.recorders.Go(func() { // it waits where very many are being routed
					for _, key := range keys {
						d.routeAgain(ctx, key)
					}
				})
			}
		}
		began := d.o.Now()
		for _, l := range d.window.Starts() {
			d.workers.Start(l)
		}
		if rest := min(startsShare*d.o.Now().Sub(began), startsRest); rest > time.Millisecond {
			select { // each worker that ends asks for another look
			case <-ctx.Done():
			case <-time.After(rest):
			}
		}
	}
}
