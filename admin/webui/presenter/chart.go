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

// Chart shows one series over time as bars, and optionally a second as a line. It is drawn in a box of Width
// by 100 that is stretched to fit, so all labels are outside it.
type Chart struct {
	Title, Sentence string
	// Scale holds the labels at the top, middle and bottom of the y axis.
	Scale [3]string
	// Axis holds the x axis labels: times from edge to edge or, if Days is set, one label per day.
	Axis  []string
	Days  bool
	Width int
	// Bars, Open and Line are SVG paths. Open is the last bar, whose interval is incomplete.
	Bars, Open, Line string
	// Midnights is the SVG path of the day separators, and LeaderChanges that of the steps in which a shard got
	// a new leader.
	Midnights, LeaderChanges string
	// Failed and Deferred are the SVG paths of stacked bars in front of the others.
	Failed, Deferred string
	// Names holds the legend for the bars, the line, and any deferred and failed recipients.
	Names []string
	Steps []Step
}

// Step is one interval with its values, for the table and the tooltip.
type Step struct {
	X      int
	At     string
	Values []string
	Tip    string
}

// stepWidth is the width of one step in chart units.
const stepWidth = 10

// series names one value of each chart point.
type series string

const (
	queuedSeries    series = "Messages"
	acceptedSeries  series = "Accepted"
	deliveredSeries series = "Delivered"
	deferredSeries  series = "Deferred"
	failedSeries    series = "Failed"
	rejectedSeries  series = "Rejected"
	medianLatency   series = "Median"
	p95Latency      series = "p95"
)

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
	return scale{[3]string{FormatCount(top), FormatCount(top / 2), "0"}, func(n uint64) float64 { return float64(n) / float64(top) }, FormatCount}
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

// newChartFrame returns the frame for data. A week starts at midnight so that its days line up with their labels.
func newChartFrame(c Clock, data *api.Chart) chartFrame {
	f := chartFrame{clock: c, points: data.Points, step: time.Duration(data.StepSeconds) * time.Second, slots: len(data.Points)}
	f.days = f.step*time.Duration(f.slots) > 2*24*time.Hour
	if f.days {
		f.points = f.points[max(0, slices.IndexFunc(f.points, func(p api.ChartPoint) bool { return c.daysFromToday(p.At.Time) > -7 })):]
	}
	return f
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

// draw builds a chart with the first series as bars and the second, if any, as a line. Further series must be
// deferrals and failures.
func (f *chartFrame) draw(title string, newScale func(lowest, highest uint64) scale, all ...series) *Chart {
	var lowest, highest uint64
	chart := &Chart{Title: title, Axis: f.axis(), Days: f.days, Width: f.slots * stepWidth}
	for _, s := range all {
		chart.Names = append(chart.Names, string(s))
		for i := range f.points {
			if n, known := s.value(&f.points[i]); known {
				highest = max(highest, n)
				if lowest == 0 || n < lowest {
					lowest = n
				}
			}
		}
	}
	stacked := len(all) > 2
	for i := 0; stacked && i < len(f.points); i++ {
		highest = max(highest, f.points[i].Failed+f.points[i].Deferred)
	}
	sc := newScale(lowest, highest)
	if stacked {
		chart.Failed, chart.Deferred = f.drawUndelivered(sc)
	}
	chart.Scale = sc.labels
	var bars, line strings.Builder
	for i, lineOpen := 0, false; i < len(f.points); i++ {
		step := Step{X: i * stepWidth, At: f.format(f.points[i].At.Time, f.clock.At)}
		if i == len(f.points)-1 && !f.lastStepComplete {
			step.At = step.At + ", so far"
			chart.Bars = bars.String()
		}
		step.Tip = step.At
		for k, s := range all {
			n, known := s.value(&f.points[i])
			text := "–"
			y := 100.0
			if known {
				text = sc.text(n)
				y = 100 - 100*sc.height(n)
			}
			step.Values = append(step.Values, text)
			step.Tip = step.Tip + "\n" + string(s) + ": " + text
			// Extend the SVG paths, whose y axis runs from 0 at the top to 100. Series 0 is a bar; series 1 continues
			// or restarts the line.
			switch {
			case k == 0 && n > 0: // keep every nonzero value visible
				fmt.Fprintf(&bars, "M%d 100V%.1fh%dV100z", step.X+1, min(y, 99), stepWidth-2)
			case k == 1 && n > 0 && lineOpen:
				fmt.Fprintf(&line, "V%.1fh%d", min(y, 99), stepWidth)
			case k == 1 && n > 0:
				fmt.Fprintf(&line, "M%d %.1fh%d", step.X, min(y, 99), stepWidth)
			}
			if k == 1 {
				lineOpen = n > 0
			}
		}
		if n := f.points[i].NewLeaders; n > 0 {
			step.Tip += "\nNew leader for " + Plural(n, "shard", "shards")
			chart.LeaderChanges += fmt.Sprintf("M%d -8V100", step.X)
		}
		chart.Steps = append(chart.Steps, step)
	}
	if f.lastStepComplete {
		chart.Bars = bars.String()
	}
	chart.Open = bars.String()[len(chart.Bars):]
	chart.Line = line.String()
	for day := 1; f.days && day < 7; day++ {
		chart.Midnights += fmt.Sprintf("M%d 0V100", day*chart.Width/7)
	}
	slices.Reverse(chart.Steps)
	return chart
}

// drawUndelivered returns the paths of the bars for failed recipients, and for deferred ones on top of them.
func (f *chartFrame) drawUndelivered(sc scale) (failed, deferred string) {
	var paths [2]strings.Builder
	for i := range f.points {
		bottom := 100.0
		for k, n := range []uint64{f.points[i].Failed, f.points[i].Deferred} {
			if n == 0 {
				continue
			}
			top := bottom - max(1, 100*sc.height(n))
			fmt.Fprintf(&paths[k], "M%d %.1fV%.1fh%dV%.1fz", i*stepWidth+1, bottom, top, stepWidth-2, bottom)
			bottom = top
		}
	}
	return paths[0].String(), paths[1].String()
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

// describeTotals returns a sentence with the total of each series and the peak of the first.
func (f *chartFrame) describeTotals(all ...series) string {
	var parts []string
	for _, s := range all {
		total, _, _ := f.sum(s)
		parts = append(parts, FormatCount(total)+" "+strings.ToLower(string(s)))
	}
	text := strings.Join(parts, ", ") + "."
	if _, highest, at := f.sum(all[0]); highest > 0 {
		when := f.clock.In(at)
		if f.step == dayStep {
			when = "on " + f.format(at, f.clock.At)
		}
		text += " Peak: " + FormatCount(highest) + " " + strings.ToLower(string(all[0])) + " " + when + "."
	}
	return text
}

// countChart builds a chart of counts per step on a linear scale.
func (f *chartFrame) countChart(title string, all ...series) *Chart {
	unit := " per hour"
	switch {
	case f.step == dayStep:
		unit = " per day"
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
		title += " (hourly maximum)"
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

// flowChart builds the chart of accepted and delivered recipients. A host has only deliveries.
func (f *chartFrame) flowChart(kind string) *Chart {
	if kind == "host" {
		return f.countChart("Recipients", deliveredSeries)
	}
	return f.countChart("Recipients", acceptedSeries, deliveredSeries)
}

// latencyChart builds the chart of median and p95 delivery latency.
func (f *chartFrame) latencyChart(total *api.Counts) *Chart {
	chart := f.draw("Delivery latency", logScale, medianLatency, p95Latency)
	chart.Sentence = "Nothing was delivered."
	if _, highest, at := f.sum(medianLatency); highest > 0 {
		chart.Sentence = "Median " + formatLatencyBound(uint64(total.MedianMS)) + ", p95 " + formatLatencyBound(uint64(total.P95MS)) + "."
		if highest > uint64(total.MedianMS) {
			chart.Sentence += " Slowest " + f.clock.In(at) + "."
		}
	}
	return chart
}
