package uplink

// decay is the weight that sums keep from one sample to the next, so that they cover about ten samples.
const decay = 0.9

// These are the shares of lost segments that mark a bottleneck, and one at which connections time out repeatedly. A
// trial shows whether such a loss is random instead.
const (
	queuedLoss   = 0.05
	starvingLoss = 0.12
	// severeLoss arises when several nodes each fill the same line.
	severeLoss = 0.2
)

// loss counts recent segments.
type loss struct{ sent, lost float64 }

func (l *loss) add(change loss) {
	l.sent += change.sent
	l.lost += change.lost
}

// decay reduces the weight of the segments counted so far.
func (l *loss) decay() {
	l.sent *= decay
	l.lost *= decay
}

// share returns the share of the segments that was lost.
func (l *loss) share() float64 { return max(l.lost, 0) / max(l.sent, 1) }

// exceeds reports whether at least the given share of segments was lost, and more than a single one.
func (l *loss) exceeds(share float64) bool { return l.lost > 1 && l.lost >= share*l.sent }

// load is a number of congested connections. Those that are starving are also counted as queued.
type load struct{ queued, starving float64 }

func (l *load) add(other load) {
	l.queued += other.queued
	l.starving += other.starving
}

// follow moves the average l toward the current load.
func (l *load) follow(current load) {
	l.queued = smooth(l.queued, current.queued)
	l.starving = smooth(l.starving, current.starving)
}

// smooth returns the next value of a moving average that rises faster than it falls, since connections pause between
// messages.
func smooth(average, current float64) float64 {
	if current > average {
		return average + (current-average)/2
	}
	return average + (current-average)/5
}

// reaches reports whether either number has reached its limit.
func (l *load) reaches(queued, starving float64) bool {
	return l.queued >= queued || l.starving >= starving
}

// shed removes one connection from the average, so that not all of them are closed before the next sample.
func (l *load) shed() {
	l.queued = max(0, l.queued-1)
	l.starving = max(0, l.starving-1)
}
