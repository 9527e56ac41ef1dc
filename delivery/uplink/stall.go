package uplink

import (
	"math"
	"time"
)

const (
	// minProbeInterval is the least time between two retransmissions of a stalled flow. It sends at most one per round trip.
	minProbeInterval = time.Second
	// answerWait is the time that a retransmission has to be acknowledged, in addition to the round trip.
	answerWait = 500 * time.Millisecond
	// maxStallFactor is the multiple of its timeout after which a stalled flow is aborted regardless of congestion.
	maxStallFactor = 4
)

// These are probabilities that retransmissions are lost on a path that works.
const (
	// clearDrop applies to a single one without congestion. With congestion, it is between minDrop and maxDrop.
	clearDrop        = 0.005
	minDrop, maxDrop = 0.25, 0.65
	// A series of losses that is less likely than implausible means a black hole.
	implausible = 1e-4
)

// stall describes a series of retransmission timeouts without progress.
type stall struct {
	since time.Time
	// congested is set if the flow or another one to the same address has shown congestion.
	congested bool
	// chance is the probability that a working path would have lost all retransmissions so far, and implausibleAt is when
	// it fell below implausible.
	chance        float64
	implausibleAt time.Time
}

// recordStall starts, continues or ends the flow's stall. last is the previous sample.
func (f *Flow) recordStall(last Sample, now time.Time) {
	if f.last.Timeouts == 0 || f.last.AckedBytes != last.AckedBytes {
		f.endStall()
		return
	}
	s := &f.stall
	if s.since.IsZero() {
		*s = stall{since: now, chance: 1, congested: f.isDelayed()}
		f.socket.Probe(max(minProbeInterval, f.last.RTT))
	}
	s.congested = s.congested || isFresh(f.path.link.lossyAt[f.remote], now)
	if !s.implausibleAt.IsZero() {
		return
	}
	drop := f.dropProbability(now)
	s.chance *= math.Pow(drop, float64(max(0, f.last.Timeouts-last.Timeouts)))
	if s.chance < implausible {
		s.implausibleAt = now
	} else if drop > clearDrop {
		f.path.congestedAt = now
	}
}

// endStall returns a stalled flow to the usual retransmission schedule.
func (f *Flow) endStall() {
	if !f.stall.since.IsZero() {
		f.socket.Probe(0)
	}
	f.stall = stall{}
}

// dropProbability estimates how likely a working path is to lose the stalled flow's next retransmission. Loss toward
// other addresses is no evidence of congestion. It only shows that the congestion which the flow has met continues.
func (f *Flow) dropProbability(now time.Time) float64 {
	l := f.path.link
	var measured loss
	switch {
	case isFresh(l.lossyAt[f.remote], now):
		measured = f.path.loss
	case f.stall.congested && len(l.lossyAt) > 1 && l.loss.exceeds(starvingLoss):
		measured = l.loss
	default:
		return clearDrop
	}
	// A segment that a timer sends finds a queue full more often than one that an acknowledgment has made room for. The
	// square root is a generous allowance for that.
	return min(max(math.Sqrt(measured.share()), minDrop), maxDrop)
}

// isLost reports whether the flow's packets vanish for another reason than congestion.
func (f *Flow) isLost(now time.Time) bool {
	s := &f.stall
	age := now.Sub(s.since)
	switch {
	case s.since.IsZero(), age < f.timeout:
		return false
	case !s.congested, age >= maxStallFactor*f.timeout:
		return true
	}
	return !s.implausibleAt.IsZero() && now.Sub(s.implausibleAt) >= f.last.RTT+answerWait
}
