package uplink

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// sampleInterval is the time between two samples of the open connections.
const sampleInterval = 250 * time.Millisecond

// These are the loads at which a link is full, and at which it closes connections. Each path contributes at most
// pathShare, so that one or two slow destinations cannot hold up the others.
const (
	linkFullQueued, linkFullStarving = 5.5, 4.5
	linkShedQueued, linkShedStarving = 16, 8
	pathShare                        = 2
)

// Congestion shows only after connections have begun to send. A new connection therefore costs credit: the size of its
// message, in bytes. Credit comes from acknowledged bytes, and also from the passing of time unless the link is full.
const (
	// maxCost limits the cost while the link is not full, and minCost applies while it is.
	maxCost = 256 << 10
	minCost = 8 << 10
	// baseCredit is available initially, and is restored within a second.
	baseCredit = 5 * maxCost
	// These are the credits for a byte that has passed without and with congestion. The former lets connections multiply
	// on a fast line. The latter lets small messages pass on a full one, and tests whether it really is full.
	clearCredit     = 2
	congestedCredit = 0.125
)

// Link is a node's connection to the network. It is safe for concurrent use, and the zero value is ready. It uses
// a timer only while it has flows.
type Link struct {
	mu    sync.Mutex
	flows map[*Flow]struct{}
	// timer is set while a sample is scheduled or running.
	timer *time.Timer
	// lossyAt holds when each address last acknowledged content in spite of heavy loss or delay.
	lossyAt map[netip.Addr]time.Time
	load    load
	// loss covers only the flows that make progress.
	loss  loss
	trial trial
	// These count the bytes that were recently acknowledged with and without congestion.
	congestedBytes, clearBytes float64
	// full is the verdict of the last sample, and fullAt is when it was last true.
	full   bool
	fullAt time.Time
	// credit includes the time until refilledAt.
	credit     float64
	refilledAt time.Time
}

// NewPath returns the path to a further destination.
func (l *Link) NewPath() *Path { return &Path{link: l} }

// addLocked starts sampling a flow.
func (l *Link) addLocked(f *Flow) {
	if l.flows == nil {
		l.flows = map[*Flow]struct{}{}
		l.lossyAt = map[netip.Addr]time.Time{}
	}
	l.flows[f] = struct{}{}
	f.path.flows++
	for _, t := range []*trial{&l.trial, &f.path.trial} {
		t.endOpening()
		t.active++
	}
	if l.timer == nil {
		l.timer = time.AfterFunc(sampleInterval, l.sample)
	}
}

// removeLocked stops sampling a flow. A path without flows is not updated, so its state is reset.
func (l *Link) removeLocked(f *Flow) {
	f.endStall()
	delete(l.flows, f)
	f.path.flows--
	if f.path.flows == 0 {
		f.path.measurements = measurements{}
	}
}

// sample reads the state of all flows, aborts those that are lost, and schedules the next sample.
func (l *Link) sample() {
	l.mu.Lock()
	flows := slices.Collect(maps.Keys(l.flows))
	l.mu.Unlock()
	samples := make(map[*Flow]Sample, len(flows))
	for _, f := range flows {
		if s, ok := f.socket.Sample(); ok {
			samples[f] = s
		} else {
			f.Close()
		}
	}
	for _, f := range l.update(samples, time.Now()) {
		f.socket.Abort()
	}
}

// update records the samples and schedules the next ones. It returns the flows to abort.
func (l *Link) update(samples map[*Flow]Sample, now time.Time) (lost []*Flow) {
	l.mu.Lock()
	defer l.mu.Unlock()
	loads := map[*Path]load{}
	usages := map[*Path]usage{}
	for f, s := range samples {
		if _, watched := l.flows[f]; !watched {
			continue
		}
		f.record(s, now)
		if f.isLost(now) {
			lost = append(lost, f)
			l.removeLocked(f)
			continue
		}
		sum := loads[f.path]
		sum.add(f.currentLoad(now))
		loads[f.path] = sum
		used := usages[f.path]
		used.add(f.currentUsage(now))
		usages[f.path] = used
	}
	var total load
	var totalUsage usage
	for p, current := range loads {
		p.updateLocked(current, usages[p], now)
		totalUsage.add(usages[p])
		total.add(load{queued: min(current.queued, pathShare), starving: min(current.starving, pathShare)})
	}
	l.load.follow(total)
	l.ageLocked(now)
	l.trial.update(totalUsage, l.full, now)
	if len(l.flows) > 0 {
		l.timer.Reset(sampleInterval)
	} else {
		l.resetLocked()
	}
	return lost
}

// ageLocked decides whether the link is full, and reduces the weight of past observations.
func (l *Link) ageLocked(now time.Time) {
	// If most bytes pass freely, the congested connections have slow destinations.
	full := l.load.reaches(linkFullQueued, linkFullStarving) && l.congestedBytes > l.clearBytes
	if full && !l.full {
		l.credit = min(l.credit, 0)
	}
	l.full = full
	if full {
		l.fullAt = now
	}
	if !full && l.credit > baseCredit {
		l.credit = max(baseCredit, l.credit*decay)
	}
	l.congestedBytes *= decay
	l.clearBytes *= decay
	l.loss.decay()
	maps.DeleteFunc(l.lossyAt, func(_ netip.Addr, at time.Time) bool { return !isFresh(at, now) })
}

// resetLocked forgets the measurements of a link that has become idle.
func (l *Link) resetLocked() {
	l.timer = nil
	l.load = load{}
	l.loss = loss{}
	l.trial = trial{}
	l.congestedBytes = 0
	l.clearBytes = 0
	l.full = false
	l.fullAt = time.Time{}
	l.credit = min(l.credit, baseCredit)
}

// isOverloadedLocked reports whether so many connections are congested that one should be closed.
func (l *Link) isOverloadedLocked() bool {
	return l.trial.hasSurplus() || (l.full && l.load.reaches(linkShedQueued, linkShedStarving) && !l.trial.covers())
}

// refillLocked adds the credit for the time that has passed.
func (l *Link) refillLocked(now time.Time) {
	perSecond := float64(baseCredit)
	if now.Sub(l.fullAt) < shedTTL { // the capacity is known, and the sums cover a few seconds of it
		perSecond = min(baseCredit, max(maxCost, l.congestedBytes+l.clearBytes))
	}
	if !l.full && l.credit < baseCredit {
		l.credit = min(baseCredit, l.credit+perSecond*now.Sub(l.refilledAt).Seconds())
	}
	l.refilledAt = now
}

// costLocked returns the credit that a new connection for a message needs.
func (l *Link) costLocked(sizeBytes int64) float64 {
	if l.full {
		return float64(max(sizeBytes, minCost))
	}
	return float64(min(sizeBytes, maxCost))
}
