package delivery

import (
	"context"

	"quorumta/delivery/activequeue"
	"quorumta/internal/timeutil"
)

// At each tick of dispatch, up to refillRows rows of the due index are read in each of refillGaps gaps.
// To limit CPU use, a refill then pauses for refillPauseFactor times its duration.
const (
	refillGaps        = 4
	refillRows        = 1000
	refillPauseFactor = 4
)

// startRefill tops up the active queue in the background: for senders with few jobs left in it, it routes
// mail that did not fit earlier. It does nothing while the previous refill is running.
func (d *Deliverer) startRefill(ctx context.Context) {
	if d.refilling.Load() {
		return
	}
	gaps := d.activeQueue.TakeGaps(refillGaps)
	if len(gaps) == 0 {
		return
	}
	d.refilling.Store(true)
	d.recorders.Go(func() {
		defer d.refilling.Store(false)
		start := d.o.Now()
		for _, g := range gaps {
			d.refill(ctx, g)
		}
		timeutil.SleepOrWake(ctx, refillPauseFactor*d.o.Now().Sub(start), nil)
	})
}

// refill routes the first messages in a gap.
func (d *Deliverer) refill(ctx context.Context, g activequeue.Gap) {
	q := d.leaders.get(g.Leadership())
	if q == nil {
		return
	}
	rows := q.Due(g.After, g.Until, refillRows)
	for _, row := range rows {
		d.routeNew(ctx, activequeue.Key{Leadership: g.Leadership(), ID: row.ID})
	}
	if len(rows) == refillRows {
		g.After = rows[len(rows)-1]
		d.activeQueue.ReturnGap(g)
	}
}
