package uplink

import (
	"net/netip"
	"time"
)

const (
	// A path is full at this load, which is enough to keep a bottleneck busy while some connections wait for replies.
	pathFullQueued, pathFullStarving = 3.5, 1.5
	// It closes connections once more than pathShedStarving are starving, or more than pathFullQueued at severeLoss.
	pathShedStarving = 6.5
	// They must be at least shedShare of those in use. Otherwise the server, and not the path, limits the throughput.
	shedShare = 0.25
)

const (
	// shedInterval is the least time between two connections that a path closes, so that the effect can be measured.
	shedInterval = time.Second
	// For shedTTL afterward, they are not replaced while the congestion lasts, and then only one per evidenceTTL.
	shedTTL = time.Minute
)

// Path is the route from a node to one destination. It is safe for concurrent use.
type Path struct {
	link *Link

	// The Link's mutex guards these fields.
	flows int
	measurements
	// charged is the credit that the link has given for the last connection.
	charged float64
}

// measurements is what a path's open connections have shown.
type measurements struct {
	load  load
	loss  loss
	trial trial
	// congestedAt is when a connection was last slowed by congestion.
	congestedAt time.Time
	// shedAt is when a connection was last closed because of an overload, and kept is how many remained.
	shedAt time.Time
	kept   int
	// credit pays for connections before the link's does, so that a full uplink does not affect a local destination.
	credit float64
}

// Watch samples a connection to remote until the flow or the socket is closed. It aborts the connection if that has
// retransmitted in vain for the timeout, or for longer while its own congestion explains that.
func (p *Path) Watch(socket Socket, remote netip.Addr, timeout time.Duration) *Flow {
	f := &Flow{path: p, socket: socket, remote: remote.Unmap(), timeout: timeout, openedAt: time.Now()}
	p.link.mu.Lock()
	defer p.link.mu.Unlock()
	p.link.addLocked(f)
	return f
}

// updateLocked records the current load of the path's flows, and reduces the weight of past observations.
func (p *Path) updateLocked(current load, used usage, now time.Time) {
	p.load.follow(current)
	p.trial.update(used, p.seemsFullLocked(now), now)
	p.loss.decay()
	p.credit *= decay
	if current.queued > 0 {
		p.congestedAt = now
		p.credit *= decay * decay
	}
}

// IsFull reports whether the open connections use all of the path's capacity.
func (p *Path) IsFull() bool {
	p.link.mu.Lock()
	defer p.link.mu.Unlock()
	return p.seemsFullLocked(time.Now()) && !p.trial.hasRoom()
}

// seemsFullLocked reports whether the path is full, unless its loss is random.
func (p *Path) seemsFullLocked(now time.Time) bool {
	replaced := int(now.Sub(p.congestedAt) / evidenceTTL)
	return p.load.reaches(pathFullQueued, pathFullStarving) || (now.Sub(p.shedAt) < shedTTL && p.flows >= p.kept+replaced)
}

// IsCongested reports whether a connection has just been slowed by a path that still delivers packets.
func (p *Path) IsCongested() bool {
	p.link.mu.Lock()
	defer p.link.mu.Unlock()
	return isFresh(p.congestedAt, time.Now())
}

// CanAfford reports whether the link has room for a new connection with a message of the given size. If the connection
// is opened, the caller must call Charge.
func (p *Path) CanAfford(sizeBytes int64) bool {
	l := p.link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refillLocked(time.Now())
	return (l.full && l.trial.hasRoomFor(sizeBytes)) || max(p.credit, l.credit) >= l.costLocked(sizeBytes)
}

// Charge records a new connection with a message of the given size. It takes the cost from the path's own credit if
// that suffices, and otherwise from the link's.
func (p *Path) Charge(sizeBytes int64) {
	l := p.link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refillLocked(time.Now())
	l.trial.opening++
	p.trial.opening++
	cost := l.costLocked(sizeBytes)
	if p.credit >= cost {
		p.credit -= cost
		p.charged = 0
		return
	}
	p.charged = min(cost, l.credit)
	l.credit -= p.charged
}

// Refund reverses the last Charge, after the connection has failed.
func (p *Path) Refund() {
	p.link.mu.Lock()
	defer p.link.mu.Unlock()
	p.link.trial.endOpening()
	p.trial.endOpening()
	p.link.credit += p.charged
	p.charged = 0
}

// ShouldShed reports whether so many connections are congested that one should be closed. If so, the caller must close
// one. The load figures are reduced at once, and it returns true at most once per shedInterval.
func (p *Path) ShouldShed() bool {
	l := p.link
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	linkSheds := l.isOverloadedLocked() && isFresh(p.congestedAt, now)
	starves := p.load.starving > pathShedStarving || (p.load.starving > pathFullQueued && p.loss.exceeds(severeLoss))
	pathSheds := p.trial.hasSurplus() || (starves && p.load.starving >= shedShare*float64(p.trial.active) && !p.trial.covers())
	if (!pathSheds && !linkSheds) || now.Sub(p.shedAt) < shedInterval {
		return false
	}
	p.shedAt = now
	p.kept = max(p.flows-1, 1)
	p.load.shed()
	l.load.shed()
	p.trial.shed()
	l.trial.shed()
	return true
}
