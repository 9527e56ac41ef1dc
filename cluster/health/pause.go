package health

import (
	"slices"
	"time"
)

// maxTickGap is how much of the time between two checks counts as running time.
const maxTickGap = 5 * diskCheckInterval

// processPauses records when the process did not run, as during a snapshot or migration of its virtual machine. A write
// that spans such a period says nothing about the disk.
type processPauses struct {
	now  time.Time // the latest tick
	gaps []tickGap
}

// tickGap is a period without ticks.
type tickGap struct {
	end    time.Time
	length time.Duration
}

// tick records that the process is running, and drops the gaps that ended more than retention ago.
func (p *processPauses) tick(now time.Time, retention time.Duration) {
	if elapsed := now.Sub(p.now); !p.now.IsZero() && elapsed > maxTickGap {
		p.gaps = append(p.gaps, tickGap{now, elapsed - maxTickGap})
	}
	p.now = now
	p.gaps = slices.DeleteFunc(p.gaps, func(g tickGap) bool { return now.Sub(g.end) > retention })
}

// runningTime returns for how much of the period before the latest tick the process was running.
func (p *processPauses) runningTime(period time.Duration) time.Duration {
	running := period
	for _, g := range p.gaps {
		running -= min(g.length, max(0, period-p.now.Sub(g.end)))
	}
	return running
}
