package presenter

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
)

// Chart shows series over time as stacked bars. It is drawn in a box of Width by 100 that is stretched to fit, so
// all labels are outside it.
type Chart struct {
	Title, Sentence string
	// Scale holds the labels at the top, middle and bottom of the y axis.
	Scale [3]string
	// Axis holds the x axis labels: times from edge to edge or, if Days is set, one label per day.
	Axis   []string
	Days   bool
	Width  int
	Layers []Layer
	// LeaderChanges is the SVG path of the ticks below the steps in which a node took over from another.
	LeaderChanges string
	// Steps holds the intervals, oldest first. FutureSteps more fill the rest of the x axis.
	Steps       []Step
	FutureSteps int
}

// Layer is one series of a chart. Bars is an SVG path.
type Layer struct{ Name, Class, Bars string }

// Step is one interval with a value for each layer, for the tooltip and the table.
type Step struct {
	At, Note string
	Values   []string
	// Early marks the steps in the left half, and Latest the last one.
	Early, Latest bool
}

// minBarHeight keeps one failure among millions of deliveries visible.
const minBarHeight = 2.5

// stepWidth is the width of one step in chart units.
const stepWidth = 10

// series names one value of each chart point.
type series string

const (
	queuedSeries    series = "Messages"
	acceptedSeries  series = "Recipients"
	deliveredSeries series = "Delivered"
	deferredSeries  series = "Deferred"
	failedSeries    series = "Failed"
	rejectedSeries  series = "Rejected"
	medianLatency   series = "Median"
	p95Latency      series = "95th percentile"
)

// seriesClasses holds the CSS classes of each series. An outcome has the color of its state.
var seriesClasses = map[series]string{
	queuedSeries: "accepted", acceptedSeries: "accepted backdrop", deliveredSeries: stateDelivered.Class(), deferredSeries: stateDeferred.Class(),
	failedSeries: stateFailed.Class(), rejectedSeries: stateRejected.Class(), medianLatency: "accepted", p95Latency: "accepted backdrop",
}

// isBackdrop reports whether the series includes the others of its chart, and so is drawn behind their stack.
func (s series) isBackdrop() bool { return s == acceptedSeries || s == p95Latency }

// describe returns a value with the name of its series: "1 recipient" or "3 delivered".
func (s series) describe(n uint64) string {
	if s == acceptedSeries {
		return Plural(n, "recipient", "recipients")
	}
	return FormatCount(n) + " " + strings.ToLower(string(s))
}

// value returns the series' value at p, and whether it is known.
func (s series) value(p *api.ChartPoint) (n uint64, known bool) {
	switch s {
	case queuedSeries:
		if p.Queue == nil {
			return 0, false
		}
		return *p.Queue, true
	case acceptedSeries:
		return p.Recipients, true
	case deliveredSeries:
		return p.Delivered, true
	case deferredSeries:
		return p.Deferred, true
	case failedSeries:
		return p.Failed, true
	case rejectedSeries:
		return p.Rejected, true
	case medianLatency:
		return uint64(p.MedianMS), p.MedianMS > 0
	}
	return uint64(p.P95MS), p.P95MS > 0
}

// scale maps values to heights between 0 and 1, and formats them.
type scale struct {
	labels [3]string
	height func(uint64) float64
	text   func(uint64) string
}

// linearScale returns a scale from 0 to a round number whose half is also round.
func linearScale(_, highest uint64) scale {
	unit := uint64(1)
	for highest > 30*unit {
		unit *= 10
	}
	// Round highest up to an even number of units.
	top := max(2, (highest+2*unit-1)/(2*unit)*2*unit)
	labels := [3]string{abbreviateCount(top), abbreviateCount(top / 2), "0"}
	return scale{labels, func(n uint64) float64 { return float64(n) / float64(top) }, FormatCount}
}

// abbreviateCount formats a round number for an axis: "800", "1.5k" or "3M".
func abbreviateCount(n uint64) string {
	switch {
	case n >= 1e6:
		return strconv.FormatFloat(float64(n)/1e6, 'f', -1, 64) + "M"
	case n >= 1e3:
		return strconv.FormatFloat(float64(n)/1e3, 'f', -1, 64) + "k"
	}
	return FormatCount(n)
}

// logScale returns a base-2 logarithmic scale for milliseconds.
func logScale(lowest, highest uint64) scale {
	base := max(lowest, 10) / 2
	// The number of doublings is even, so that the middle label falls on one.
	steps := max(2, (bits.Len64(highest/base))/2*2)
	return scale{
		[3]string{FormatLatency(base << steps), FormatLatency(base << (steps / 2)), FormatLatency(base)},
		func(n uint64) float64 { return float64(bits.Len64(n/base)-1) / float64(steps) }, formatLatencyBound,
	}
}

// FormatLatency formats a latency given in milliseconds, rounding up.
func FormatLatency(ms uint64) string {
	up := func(unit uint64) string { return strconv.FormatUint((ms+unit-1)/unit, 10) }
	switch {
	case ms < 1000:
		return up(1) + " ms"
	case ms < 10_000:
		return strconv.FormatFloat(float64((ms+99)/100)/10, 'f', -1, 64) + " s"
	case ms < 120_000:
		return up(1000) + " s"
	case ms < 7_200_000:
		return up(60_000) + " min"
	}
	return up(3_600_000) + " h"
}

// formatLatencyBound formats a percentile, of which the statistics know only the class.
func formatLatencyBound(ms uint64) string {
	if ms >= api.SlowestClassMS {
		return fmt.Sprintf("over %d h", ms/2/3_600_000)
	}
	return "at most " + FormatLatency(ms)
}

// dayStep is the step of a month's charts, whose days are in UTC.
const dayStep = 24 * time.Hour

// chartFrame is the time range and data that a set of charts shares.
type chartFrame struct {
	clock  Clock
	points []api.ChartPoint
	step   time.Duration
	// slots is the number of steps on the x axis. A week extends to the coming midnight.
	slots int
	days  bool
	// lastStepComplete means that the last step is complete.
	lastStepComplete bool
}

// The number of points that make up one bar, where single points would be too narrow for a phone.
const (
	secondsPerLiveBar = 15
	hoursPerWeekBar   = 3
)

// newChartFrame returns the frame for data, which has at least one point. A week starts at midnight so that its days
// line up with their labels.
func newChartFrame(c Clock, data *api.Chart) chartFrame {
	f := chartFrame{clock: c, points: data.Points, step: time.Duration(data.StepSeconds) * time.Second, slots: len(data.Points)}
	f.days = f.step*time.Duration(f.slots) > 2*24*time.Hour
	switch {
	case f.days:
		f.points = f.points[max(0, slices.IndexFunc(f.points, func(p api.ChartPoint) bool { return c.daysFromToday(p.At.Time) > -7 })):]
		f.merge(hoursPerWeekBar)
	case f.step == time.Second: // aligned, so that a finished bar keeps its height
		f.points = f.points[max(0, slices.IndexFunc(f.points, func(p api.ChartPoint) bool { return p.At.Unix()%secondsPerLiveBar == 0 })):]
		f.merge(secondsPerLiveBar)
	}
	return f
}

// merge combines every n points into one, which has the sum of their counts and their highest queue and latencies.
func (f *chartFrame) merge(n int) {
	var merged []api.ChartPoint
	for points := range slices.Chunk(f.points, n) {
		sum := api.ChartPoint{At: points[0].At}
		for _, p := range points {
			sum.AddFlow(&p.Counts)
			sum.NewLeaders += p.NewLeaders
			sum.MedianMS = max(sum.MedianMS, p.MedianMS)
			sum.P95MS = max(sum.P95MS, p.P95MS)
			if p.Queue != nil && (sum.Queue == nil || *p.Queue > *sum.Queue) {
				sum.Queue = p.Queue
			}
		}
		merged = append(merged, sum)
	}
	f.points = merged
	f.step *= time.Duration(n)
	f.slots = max(f.slots/n, len(merged))
}

// axis returns the x axis labels: seven weekdays, or five evenly spaced times.
func (f *chartFrame) axis() (list []string) {
	if f.days {
		for day := -6; day <= 0; day++ {
			list = append(list, f.clock.Now.In(f.clock.Zone).AddDate(0, 0, day).Format("Mon"))
		}
		return list
	}
	last := f.slots
	if f.step == dayStep { // a date labels a whole step
		last--
	}
	for i := range 5 {
		list = append(list, f.format(f.points[0].At.Add(f.step*time.Duration(i*last/4)), f.clock.timeOfDay))
	}
	return list
}

// format formats t with seconds if the steps are shorter than a minute, as a date if they are days, and with
// otherwise if they are in between.
func (f *chartFrame) format(t time.Time, otherwise func(time.Time) string) string {
	if f.step < time.Minute {
		return f.clock.WithSeconds(t)
	}
	if f.step == dayStep {
		return t.UTC().Format("2 Jan")
	}
	return otherwise(t)
}

// draw builds a chart that stacks the series from the bottom up.
func (f *chartFrame) draw(title string, newScale func(lowest, highest uint64) scale, all ...series) *Chart {
	sc := newScale(f.valueRange(all))
	chart := &Chart{Title: title, Scale: sc.labels, Axis: f.axis(), Days: f.days, Width: f.slots * stepWidth, FutureSteps: f.slots - len(f.points)}
	for i, p := range f.points {
		step := Step{At: f.format(p.At.Time, f.clock.At), Early: i < f.slots/2, Latest: i == len(f.points)-1}
		if step.Latest && !f.lastStepComplete {
			step.At += ", so far"
		}
		if p.NewLeaders > 0 {
			step.Note = "Leader change"
			chart.LeaderChanges += fmt.Sprintf("M%d 101v4", i*stepWidth+stepWidth/2)
		}
		chart.Steps = append(chart.Steps, step)
	}
	stackTops := slices.Repeat([]float64{100}, len(f.points)) // the y axis of an SVG points down
	for _, s := range all {
		var bars strings.Builder
		for i := range f.points {
			n, known := s.value(&f.points[i])
			text := "–"
			if known {
				text = sc.text(n)
			}
			chart.Steps[i].Values = append(chart.Steps[i].Values, text)
			if n == 0 {
				continue
			}
			height := max(minBarHeight, 100*sc.height(n))
			fmt.Fprintf(&bars, "M%d %.1fv-%.1fh%dv%.1fz", i*stepWidth+1, stackTops[i], height, stepWidth-2, height)
			if !s.isBackdrop() {
				stackTops[i] -= height
			}
		}
		chart.Layers = append(chart.Layers, Layer{Name: string(s), Class: seriesClasses[s], Bars: bars.String()})
	}
	return chart
}

// valueRange returns the lowest value of the series above zero, and the value of the highest bar.
func (f *chartFrame) valueRange(all []series) (lowest, highest uint64) {
	for i := range f.points {
		var stack uint64
		for _, s := range all {
			n, _ := s.value(&f.points[i])
			if n > 0 && (lowest == 0 || n < lowest) {
				lowest = n
			}
			if !s.isBackdrop() {
				stack += n
			}
			highest = max(highest, n, stack)
		}
	}
	return lowest, highest
}

// sum returns the total of a series, its peak value and the time of the peak.
func (f *chartFrame) sum(s series) (total, highest uint64, at time.Time) {
	for i := range f.points {
		n, _ := s.value(&f.points[i])
		total += n
		if n > highest {
			highest = n
			at = f.points[i].At.Time
		}
	}
	return total, highest, at
}

// describeTotals returns a sentence with the total of each series and the peak of the first. It omits
// deferrals and failures if there were none.
func (f *chartFrame) describeTotals(all ...series) string {
	var parts []string
	for _, s := range all {
		total, _, _ := f.sum(s)
		if total == 0 && (s == deferredSeries || s == failedSeries) {
			continue
		}
		parts = append(parts, s.describe(total))
	}
	text := strings.Join(parts, ", ") + "."
	if _, highest, at := f.sum(all[0]); highest > 0 {
		when := f.clock.In(at)
		if f.step == dayStep {
			when = "on " + f.format(at, f.clock.At)
		}
		text += " Peak: " + all[0].describe(highest) + " " + when + "."
	}
	return text
}

// countChart builds a chart of counts per step on a linear scale.
func (f *chartFrame) countChart(title string, all ...series) *Chart {
	unit := " per hour"
	switch {
	case f.step == dayStep:
		unit = " per day"
	case f.step > time.Hour:
		unit = fmt.Sprintf(" per %.0f hours", f.step.Hours())
	case f.step == time.Minute:
		unit = " per minute"
	case f.step == time.Second:
		unit = " per second"
	case f.step < time.Minute:
		unit = fmt.Sprintf(" per %.0f seconds", f.step.Seconds())
	}
	chart := f.draw(title+unit, linearScale, all...)
	chart.Sentence = f.describeTotals(all...)
	return chart
}

// queueChart builds the chart of the queue length. If the queue has tripled, its caption says when the growth
// began.
func (f *chartFrame) queueChart() *Chart {
	const minGrowthLength = 20
	title := "Messages in the queue"
	if f.step > time.Minute {
		title += " (maximum)"
	}
	chart := f.draw(title, linearScale, queuedSeries)
	chart.Sentence = "The queue was empty in every sample."
	if _, highest, at := f.sum(queuedSeries); highest > 0 {
		chart.Sentence = "Peak: " + FormatCount(highest) + " " + f.clock.In(at) + "."
	}
	latest, _ := queuedSeries.value(&f.points[len(f.points)-1])
	length := func(i int) (uint64, bool) { return queuedSeries.value(&f.points[i]) }
	for i := len(f.points) - 2; i >= 0 && latest >= minGrowthLength; i-- {
		if n, known := length(i); known && n <= latest/3 {
			for ; i > 0; i-- { // go back to the start of the rise
				if before, known := length(i - 1); !known || before >= n {
					break
				}
				n, _ = length(i - 1)
			}
			chart.Sentence += " The queue started growing " + f.clock.In(f.points[i+1].At.Time) + "."
			break
		}
	}
	return chart
}

// flowChart builds the chart of recipients by outcome, in front of the accepted ones. A host accepts none.
func (f *chartFrame) flowChart(kind string) *Chart {
	if kind == "host" {
		return f.countChart("Recipients", deliveredSeries, deferredSeries, failedSeries)
	}
	return f.countChart("Recipients", acceptedSeries, deliveredSeries, deferredSeries, failedSeries)
}

// latencyChart builds the chart of median and p95 delivery latency.
func (f *chartFrame) latencyChart(total *api.Counts) *Chart {
	chart := f.draw("Delivery latency", logScale, p95Latency, medianLatency)
	chart.Sentence = "Nothing was delivered."
	if _, highest, at := f.sum(medianLatency); highest > 0 {
		chart.Sentence = "Median " + formatLatencyBound(uint64(total.MedianMS)) + ", 95th percentile " + formatLatencyBound(uint64(total.P95MS)) + "."
		if highest > uint64(total.MedianMS) {
			chart.Sentence += " Slowest " + f.clock.In(at) + "."
		}
	}
	return chart
}
