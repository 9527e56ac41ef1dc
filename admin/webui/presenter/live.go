package presenter

import (
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
)

const (
	// zoomSeconds is the time that a chart shows by the second, because a failover takes about that long.
	zoomSeconds = 120
	// maxShownLeaderChanges limits the times that a caption lists.
	maxShownLeaderChanges = 3
)

// liveCharts builds the lesser charts of the last 15 minutes. data has one point per second.
func liveCharts(c Clock, data *api.Chart) []*Chart {
	if len(data.Points) == 0 {
		return nil
	}
	last := data.Points[max(0, len(data.Points)-zoomSeconds):]
	zoom := chartFrame{clock: c, points: last, step: time.Second, slots: len(last)}
	flow := zoom.flowChart("")
	flow.Title += ", last 2 minutes"
	flow.Sentence += zoom.describeLeaderChanges() + zoom.describeStart(data.CountedSince.Time)

	whole := newChartFrame(c, data)
	rejections := whole.countChart("Rejections", rejectedSeries)
	rejections.Sentence += whole.describeStart(data.CountedSince.Time)
	return []*Chart{flow, rejections}
}

// describeStart returns a sentence with the start of the node, or "" if that precedes the frame. Earlier counts come
// from other nodes and from the log.
func (f *chartFrame) describeStart(since time.Time) string {
	if !since.After(f.points[0].At.Time) {
		return ""
	}
	return " This node started at " + f.clock.WithSeconds(since) + ", so the counts before that time may be too low."
}

// describeLeaderChanges returns a sentence with the latest times at which shards got new leaders, or "".
func (f *chartFrame) describeLeaderChanges() string {
	var times []string
	for i := range f.points {
		if f.points[i].NewLeaders > 0 {
			times = append(times, f.clock.WithSeconds(f.points[i].At.Time))
		}
	}
	if len(times) == 0 {
		return ""
	}
	if len(times) > maxShownLeaderChanges {
		times = slices.Insert(times[len(times)-maxShownLeaderChanges:], 0, "…")
	}
	return " Leader changes (ticks): " + strings.Join(times, ", ") + "."
}
