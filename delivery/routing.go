package delivery

import (
	"context"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/recipient"
	"quorumta/queue/state"
)

// routeNew routes a due message unless it is already in the active queue. It blocks only while the routing
// limits are reached.
func (d *Deliverer) routeNew(ctx context.Context, key activequeue.Key) {
	if d.activeQueue.Admit(key) {
		d.routeAsync(ctx, key, nil)
	}
}

// routeAgain is like routeNew for a message that may already have jobs for some recipients.
func (d *Deliverer) routeAgain(ctx context.Context, key activequeue.Key) {
	if busy, ok := d.activeQueue.Readmit(key); ok {
		d.routeAsync(ctx, key, busy)
	}
}

// routeAsync routes the due recipients of a message, except the busy ones. It does so in a goroutine because
// DNS may be slow.
func (d *Deliverer) routeAsync(ctx context.Context, key activequeue.Key, busy []uint32) {
	readAt := d.o.Now()
	m, due := d.readDue(key, busy)
	if len(due) == 0 {
		d.delayNextRouting(key, m)
		d.activeQueue.MarkRouted(key)
		return
	}
	domain := m.Recipients[due[0]].Address.Domain
	if activequeue.IsNew(m.At, readAt) {
		domain += " new" // a backlog must not block new mail
	}
	release, ok := d.domainLimiter.Acquire(ctx, domain)
	if !ok {
		d.activeQueue.MarkRouted(key) // a later sweep finds the message again
		return
	}
	weight := d.routingWeight(m)
	if d.routingSlots.Acquire(ctx, weight) != nil {
		release()
		d.activeQueue.MarkRouted(key)
		return
	}
	d.recorders.Go(func() {
		expanded := d.prepare(ctx, key, m, due, readAt)
		release()
		d.routingSlots.Release(weight)
		if !expanded {
			d.delayNextRouting(key, m)
		}
		d.activeQueue.MarkRouted(key)
		if expanded {
			d.routeAgain(ctx, key) // route the new recipients immediately
		}
	})
}

// Routing loads all recipients of a message, however few are due, and the retries of a mailing fall due a few at a time.
// A message with more than maxUnpacedRecipients recipients therefore rests for pausePerRecipient times their number, which is about
// 20 times as long as it takes to load.
const (
	maxUnpacedRecipients = 1000
	pausePerRecipient    = 50 * time.Microsecond
)

// loadingPause returns the minimum time between two tasks that load all recipients of m.
func loadingPause(m *state.Message) time.Duration {
	if m == nil || len(m.Recipients) <= maxUnpacedRecipients {
		return 0
	}
	return time.Duration(len(m.Recipients)) * pausePerRecipient
}

// delayNextRouting delays the next routing of a large message. m may be nil.
func (d *Deliverer) delayNextRouting(key activequeue.Key, m *state.Message) {
	if pause := loadingPause(m); pause > 0 {
		d.activeQueue.Pace(key, pause)
	}
}

// routingWeight returns how many of the Limits.ConcurrentRoutings slots a message occupies.
func (d *Deliverer) routingWeight(m *state.Message) int64 {
	const recipientsPerSlot = 100
	return int64(min(1+len(m.Recipients)/recipientsPerSlot, d.o.Limits.ConcurrentRoutings))
}

// readDue returns a message and its due recipients, excluding the busy ones. It returns none if the message is
// held or restored, its encryption key is missing, or leadership has ended. A later sweep finds it again.
func (d *Deliverer) readDue(key activequeue.Key, busy []uint32) (*state.Message, []uint32) {
	q := d.leaders.get(key.Leadership)
	if q == nil {
		return nil, nil
	}
	m, ok := q.Message(key.ID)
	if !ok || m.Held || m.Suspended || q.IsReportOfWithheld(m) {
		return nil, nil
	}
	if q.LacksKey(&m.Accepted) {
		d.traceMissingKey(m)
		return nil, nil
	}
	d.workers.CacheMessage(m)
	skip := map[uint32]bool{}
	for _, n := range busy {
		skip[n] = true
	}
	now := q.Now()
	var due []uint32
	for i := range m.Recipients {
		if n := uint32(i); recipient.IsDue(m, n, now) && !skip[n] {
			due = append(due, n)
		}
	}
	return m, due
}
