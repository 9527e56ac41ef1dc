package uplink

import (
	"math"
	"time"
)

const (
	// A period lasts at least minPeriodSamples, and then until periodLosses segments are lost or maxPeriodSamples are taken.
	minPeriodSamples, maxPeriodSamples = 12, 40
	periodLosses                       = 40
	// A trial allows firstGrowth times the connections, or nextGrowth times after a success. It waits up to maxWaits
	// periods for the connections to grow by minGrowth.
	minGrowth, firstGrowth, nextGrowth = 1.2, 1.33, 2
	maxWaits                           = 3
	// It succeeds if each added connection yields minYield of the throughput of an earlier one, and the loss stays within
	// lossTolerance times the random loss.
	minYield      = 0.5
	lossTolerance = 1.5
	// After a failure, the next trial waits for a pause that starts at minTrialPause, and quadruples up to maxTrialPause.
	// A failure with more loss or delay is unlikely to be chance, and counts twice.
	minTrialPause = 20 * time.Second
	maxTrialPause = 5 * time.Minute
	// A connection cannot be closed during a transfer, so one on a link's trial must not need more than maxTrialTransfer.
	maxTrialTransfer = time.Minute
)

// usage counts the connections that are in use, those among them that are sending, and the senders that wait in a queue.
type usage struct{ active, sending, delayed int }

func (u *usage) add(other usage) {
	u.active += other.active
	u.sending += other.sending
	u.delayed += other.delayed
}

// period holds the sums of consecutive samples.
type period struct {
	samples int
	usage
	ackedBytes float64
	loss       loss
}

func (p *period) connections() float64 { return float64(p.active) / float64(p.samples) }
func (p *period) throughput() float64  { return p.ackedBytes / float64(p.samples) }

// trial tells random loss, as on a radio link, from congestion. If a path or link seems full but has no queuing delay,
// it allows more connections for one period, and keeps them if they raise throughput without raising the loss.
type trial struct {
	// active counts the connections in use, and opening those that have been admitted but are not watched yet.
	active, opening int
	// base is the period before the running trial. It is empty between trials.
	current, base period
	waits         int
	// proven is the number of connections that has raised throughput at a loss of randomLoss, and limit is the number that
	// is allowed, including those on trial.
	proven, limit int
	randomLoss    float64
	// shedTo is the number of connections to return to after a failure, or 0.
	shedTo  int
	retryAt time.Time
	pause   time.Duration
}

// hasRoom reports whether another connection is allowed in spite of the loss.
func (t *trial) hasRoom() bool { return t.active+t.opening < t.limit }

// hasRoomFor is like hasRoom, but keeps a message that would take long from a connection that is only on trial.
func (t *trial) hasRoomFor(sizeBytes int64) bool {
	if !t.hasRoom() {
		return false
	}
	if t.active+t.opening < t.proven {
		return true
	}
	bytesPerSample := t.base.ackedBytes / float64(t.base.active)
	return float64(sizeBytes) <= bytesPerSample*float64(maxTrialTransfer/sampleInterval)
}

// covers reports whether all connections are allowed in spite of the loss. Credit may have admitted a few beyond the limit.
func (t *trial) covers() bool { return t.limit > 0 && float64(t.active) <= minGrowth*float64(t.limit) }

// hasSurplus reports whether connections of a failed trial are still in use.
func (t *trial) hasSurplus() bool { return t.shedTo > 0 && t.active > t.shedTo }

// endOpening records that an admitted connection has been opened or has failed.
func (t *trial) endOpening() { t.opening = max(0, t.opening-1) }

// shed records that a connection is closed because of an overload. No trial starts until a period has passed without that.
func (t *trial) shed() {
	t.active--
	if t.base.samples == 0 {
		t.current = period{}
	}
}

// record adds a flow's progress to the current period.
func (t *trial) record(ackedBytes float64, change loss) {
	t.current.ackedBytes += ackedBytes
	t.current.loss.add(change)
}

// update adds a sample to the current period, and evaluates the period once it is complete.
func (t *trial) update(u usage, seemsFull bool, now time.Time) {
	t.active = u.active
	if !seemsFull || !t.hasSurplus() {
		t.shedTo = 0
	}
	if !seemsFull && t.proven == 0 {
		t.current = period{}
		t.base = period{}
		t.limit = 0
		return
	}
	p := &t.current
	p.samples++
	p.add(u)
	if p.samples >= maxPeriodSamples || (p.samples >= minPeriodSamples && p.loss.lost >= periodLosses) {
		t.evaluate(*p, now)
		t.current = period{}
		t.opening = 0
	}
}

// evaluate ends the running trial or starts one, given the period that has just ended.
func (t *trial) evaluate(p period, now time.Time) {
	base := t.base
	t.base = period{}
	if t.limit == 0 {
		t.randomLoss = p.loss.share()
	}
	mayBeRandom := 2*p.delayed < p.sending && p.loss.exceeds(queuedLoss/2) && !p.loss.exceeds(lossTolerance*t.randomLoss)
	switch {
	case base.samples > 0 && p.connections() >= minGrowth*base.connections():
		growth := p.connections() / base.connections()
		if mayBeRandom && p.throughput() >= base.throughput()*(1+minYield*(growth-1)) {
			t.proven = max(t.proven, int(math.Ceil(p.connections())))
			t.pause = 0
			t.start(p, nextGrowth)
			return
		}
		t.shedTo = max(t.proven, int(math.Ceil(base.connections())))
		t.postpone(now)
		if !mayBeRandom {
			t.postpone(now)
		}
	case !mayBeRandom:
		t.proven /= 2
	case base.samples > 0 && t.waits < maxWaits:
		t.base = base
		t.waits++
		return
	case base.samples == 0 && !now.Before(t.retryAt):
		t.start(p, firstGrowth)
		return
	}
	t.limit = t.proven
}

// postpone lengthens the pause before the next trial.
func (t *trial) postpone(now time.Time) {
	t.pause = min(max(minTrialPause, 4*t.pause), maxTrialPause)
	t.retryAt = now.Add(t.pause)
}

// start allows growth times the connections of the base period.
func (t *trial) start(base period, growth float64) {
	t.base = base
	t.waits = 0
	t.limit = max(t.proven, int(math.Ceil(growth*base.connections())))
	t.shedTo = 0
}
