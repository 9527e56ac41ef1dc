package uplink

import (
	"net/netip"
	"time"
)

const (
	// A queue that delays packets by queuedDelay is taken for a bottleneck. Delayed acknowledgments take less.
	queuedDelay = 50 * time.Millisecond
	// A round trip of starvingRTT is harmful even without loss.
	starvingRTT = time.Second
	// contentBytes is the progress between two samples that a few commands cannot explain.
	contentBytes = 1024
	// evidenceTTL is how long one observation of congestion remains valid.
	evidenceTTL = 5 * time.Second
)

// Sample is the state of a TCP connection. The counts are totals.
type Sample struct {
	AckedBytes uint64
	// Segments counts the data segments sent, and LostSegments those that were needed as retransmissions.
	Segments, LostSegments uint32
	// Timeouts counts the retransmission timeouts since the last acknowledgment.
	Timeouts int
	// Sending is set if content is on its way, or is waiting for anything but the server's receive window.
	Sending     bool
	RTT, MinRTT time.Duration
}

// Socket is a connection to watch.
type Socket interface {
	// Sample returns the connection's state, or false if it is closed. It must not block.
	Sample() (Sample, bool)
	// Probe has the connection retransmit at least once per interval, if the kernel can. An interval of 0 restores the
	// usual backoff. It must not block.
	Probe(interval time.Duration)
	// Abort ends a connection whose packets vanish. It is called without locks.
	Abort()
}

// Flow is a connection that a Link watches. The Link's mutex guards it.
type Flow struct {
	path   *Path
	socket Socket
	remote netip.Addr
	// timeout is how long the flow may retransmit in vain.
	timeout  time.Duration
	openedAt time.Time
	last     Sample
	// progressAt is when content was last acknowledged, and lossAt when a segment was last retransmitted.
	progressAt, lossAt time.Time
	stall              stall
}

// Close stops watching the flow. Call it before closing the socket, so that a short connection is measured too.
func (f *Flow) Close() {
	sample, ok := f.socket.Sample()
	l := f.path.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, watched := l.flows[f]; !watched {
		return
	}
	if ok {
		f.record(sample, time.Now())
	}
	l.removeLocked(f)
}

// record adds the changes since the last sample to the statistics of the flow, its path and the link.
func (f *Flow) record(s Sample, now time.Time) {
	p := f.path
	last := f.last
	f.last = s
	acked := float64(s.AckedBytes - min(s.AckedBytes, last.AckedBytes))
	// The counters wrap around, and LostSegments falls if a retransmission turns out to be needless.
	change := loss{sent: float64(int32(s.Segments - last.Segments)), lost: float64(int32(s.LostSegments - last.LostSegments))}
	p.loss.add(change)
	p.trial.record(acked, change)
	p.link.trial.record(acked, change)
	if acked >= contentBytes {
		f.progressAt = now
		// Only progress after a loss tells congestion from a black hole.
		if (p.loss.exceeds(queuedLoss) && isFresh(f.lossAt, now)) || s.RTT >= starvingRTT {
			p.link.lossyAt[f.remote] = now
		}
	}
	if isFresh(f.progressAt, now) {
		p.link.loss.add(change)
	}
	if change.lost > 0 {
		f.lossAt = now
	}
	f.earnCredit(acked, now)
	f.recordStall(last, now)
}

// earnCredit converts acknowledged bytes into credit for further connections.
func (f *Flow) earnCredit(acked float64, now time.Time) {
	l := f.path.link
	if f.isDelayed() || isFresh(l.lossyAt[f.remote], now) {
		l.congestedBytes += acked
		l.credit += acked * congestedCredit
		return
	}
	f.path.credit += acked * clearCredit
	if f.remote.IsGlobalUnicast() && !f.remote.IsPrivate() { // local traffic says nothing about the uplink
		l.clearBytes += acked
		l.credit += acked * clearCredit
	}
}

// isDelayed reports whether the flow's packets wait in a queue.
func (f *Flow) isDelayed() bool {
	return f.last.RTT-f.last.MinRTT >= queuedDelay || f.last.RTT >= starvingRTT
}

// currentLoad returns what the flow contributes to the load of its path at this moment.
func (f *Flow) currentLoad(now time.Time) load {
	if !f.last.Sending {
		return load{}
	}
	lossy := isFresh(f.path.link.lossyAt[f.remote], now)
	switch {
	case lossy && (f.path.loss.exceeds(starvingLoss) || f.last.RTT >= starvingRTT):
		return load{queued: 1, starving: 1}
	case lossy, f.isDelayed() && isFresh(f.progressAt, now):
		return load{queued: 1}
	}
	return load{}
}

// currentUsage returns what the flow contributes to the usage of its path at this moment.
func (f *Flow) currentUsage(now time.Time) usage {
	switch {
	case f.last.Sending && f.isDelayed():
		return usage{active: 1, sending: 1, delayed: 1}
	case f.last.Sending:
		return usage{active: 1, sending: 1}
	case isFresh(f.progressAt, now), isFresh(f.openedAt, now):
		return usage{active: 1}
	}
	return usage{}
}

// isFresh reports whether an observation made at the given time is still valid.
func isFresh(at, now time.Time) bool { return now.Sub(at) < evidenceTTL }
