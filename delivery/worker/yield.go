package worker

import (
	"time"

	"quorumta/delivery/activequeue"
)

const (
	// Delivery yields to inbound mail once commit latency exceeds yieldThreshold. With few connections, a pause never
	// lasts longer than maxYield.
	yieldThreshold = 25 * time.Millisecond
	maxYield       = 100 * time.Millisecond
	// Many connections would saturate the log despite such pauses. Each workersPerFactor workers that are pausing
	// therefore add one to a factor, up to maxYieldFactor. That still leaves a node about 80 deliveries per second.
	workersPerFactor = 8
	maxYieldFactor   = 10
)

// congestion describes how much a node's deliveries may be delaying its clients.
type congestion struct {
	// latency is the commit latency of inbound mail, and roundTrip the network's delay to a quorum.
	latency, roundTrip time.Duration
	// pausing is the number of workers that are yielding.
	pausing int32
}

// yieldToInbound pauses before a task, if it is backlog and clients are waiting for commits.
func (w *worker) yieldToInbound(t task) {
	c := congestion{latency: w.o.Queue.CommitLatency(), roundTrip: t.attempt.leader.RoundTrip(), pausing: w.yielding.Load()}
	wait := c.yieldTime(t.attempt.Message.At, w.destQueue.Site.RecoveredAt().Add(-activequeue.RecoveryDetectionDelay))
	if wait == 0 {
		return
	}
	w.yielding.Add(1)
	w.pause(wait)
	w.yielding.Add(-1)
	t.traceWait(wait)
}

// yieldTime returns how long a delivery pauses in favor of inbound mail. Only backlog, meaning mail accepted before
// the destination recovered at recoveredAt, yields, so that draining it does not slow down new mail.
func (c congestion) yieldTime(accepted, recoveredAt time.Time) time.Duration {
	if !accepted.Before(recoveredAt) {
		return 0
	}
	pauseFor := func(latency time.Duration) time.Duration { return max(0, min(2*(latency-yieldThreshold), maxYield)) }
	factor := time.Duration(min(c.pausing/workersPerFactor, maxYieldFactor))
	queuing := c.latency - 2*c.roundTrip // no pause shortens the trips to the leader and to its quorum
	return max(pauseFor(c.latency), factor*pauseFor(queuing))
}
