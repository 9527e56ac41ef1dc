package presenter

import (
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
)

const (
	// liveStepSeconds is the step of the 15-minute charts, in seconds. The last zoomSeconds are also shown by the
	// second, because a failover takes about that long.
	liveStepSeconds = 5
	zoomSeconds     = 120
	// maxShownLeaderChanges limits the times that a caption lists.
	maxShownLeaderChanges = 3
)

// liveFrames returns the frames for the last 15 minutes and for the last zoomSeconds. data has one point per
// second, and at least one.
func liveFrames(c Clock, data *api.Chart) (whole, zoom chartFrame) {
	var steps []api.ChartPoint
	for i := range data.Points {
		p := &data.Points[i]
		if i == 0 || p.At.Unix()%liveStepSeconds == 0 { // aligned, so that a finished bar keeps its height
			steps = append(steps, api.ChartPoint{At: p.At})
		}
		step := &steps[len(steps)-1]
		step.AddFlow(&p.Counts)
		step.NewLeaders += p.NewLeaders
	}
	steps = steps[max(0, len(steps)-max(1, len(data.Points)/liveStepSeconds)):]
	last := data.Points[max(0, len(data.Points)-zoomSeconds):]
	return chartFrame{clock: c, points: steps, step: liveStepSeconds * time.Second, slots: len(steps)}, chartFrame{clock: c, points: last, step: time.Second, slots: len(last)}
}

// liveFlowCharts builds the charts of accepted recipients and their outcomes for the last 15 and 2 minutes. It
// returns nil if there is no data.
func liveFlowCharts(c Clock, data *api.Chart) []*Chart {
	if data == nil || len(data.Points) == 0 {
		return nil
	}
	whole, zoom := liveFrames(c, data)
	shown := []series{acceptedSeries, deliveredSeries, deferredSeries, failedSeries}
	all := []*Chart{whole.countChart("Recipients", shown...), zoom.countChart("Recipients", shown...)}
	all[0].Sentence += whole.describeLeaderChanges() + whole.describeStart(data.CountedSince.Time)
	all[1].Sentence += zoom.describeLeaderChanges() + zoom.describeStart(data.CountedSince.Time)
	all[1].Title += ", last 2 minutes"
	return all
}

// liveCharts builds the charts page's charts for the last 15 minutes.
func liveCharts(c Clock, data *api.Chart) []*Chart {
	all := liveFlowCharts(c, data)
	if all == nil {
		return nil
	}
	whole, _ := liveFrames(c, data)
	more := []*Chart{whole.countChart("Deferred and failed recipients", deferredSeries, failedSeries), whole.countChart("Rejections", rejectedSeries)}
	for _, chart := range more {
		chart.Sentence += whole.describeStart(data.CountedSince.Time)
	}
	return append(all, more...)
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
	return " Leader changes (dashed): " + strings.Join(times, ", ") + "."
}
