package presenter

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/admin/api"
)

// Chart is one number over time as bars, and perhaps a second one as a line. It is drawn in a box that
// is Width wide and 100 high, and stretched to its place: all of its words stand outside of that.
type Chart struct {
	Title, Sentence string
	// Scale are the values at its top, in its middle and at its foot.
	Scale [3]string
	// Axis are times from its left edge to its right one; with Days, the days that divide it evenly.
	Axis  []string
	Days  bool
	Width int
	// Bars, Open and Line are paths. Open is the last bar, whose time is not over.
	Bars, Open, Line string
	// Midnights is the path that divides days.
	Midnights string
	// Names say what the bars are, and the line.
	Names []string
	Steps []Step
}

// Step is a minute or an hour with its numbers, for the table and for who points at it.
type Step struct {
	X      int
	At     string
	Values []string
	Tip    string
}

// pace is the width of a step.
const pace = 10

// series is a number that each point has, by its name.
type series string

const (
	queued    series = "Messages"
	takenIn   series = "Accepted"
	sentOut   series = "Delivered"
	deferrals series = "Deferred"
	failures  series = "Failed"
	refusals  series = "Rejected"
	halfTime  series = "Median"
	mostTime  series = "p95"
)

// value is that of a point; known is false where it has none.
func (s series) value(p *api.Point) (n uint64, known bool) {
	switch s {
	case queued:
		if p.Queue == nil {
			return 0, false
		}
		return *p.Queue, true
	case takenIn:
		return p.Recipients, true
	case sentOut:
		return p.Delivered, true
	case deferrals:
		return p.Deferred, true
	case failures:
		return p.Failed, true
	case refusals:
		return p.Refused, true
	case halfTime:
		return uint64(p.HalfWithinMS), p.HalfWithinMS > 0
	}
	return uint64(p.MostWithinMS), p.MostWithinMS > 0
}

// scale says how high a value stands, from 0 to 1, and how it is written.
type scale struct {
	marks  [3]string
	height func(uint64) float64
	text   func(uint64) string
}

// linear is a scale from 0 to a round number whose half is round, too.
func linear(_, most uint64) scale {
	unit := uint64(1)
	for most > 30*unit {
		unit *= 10
	}
	top := max(2, (most+2*unit-1)/(2*unit)*2*unit)
	return scale{[3]string{Count(top), Count(top / 2), "0"}, func(n uint64) float64 { return float64(n) / float64(top) }, Count}
}

// doubling is a scale of milliseconds on which each step up is twice as long.
func doubling(least, most uint64) scale {
	foot := max(least, 10) / 2
	steps := max(2, (bits.Len64(most/foot))/2*2)
	return scale{
		[3]string{Took(foot << steps), Took(foot << (steps / 2)), Took(foot)},
		func(n uint64) float64 { return float64(bits.Len64(n/foot)-1) / float64(steps) }, Took,
	}
}

// Took is a time in milliseconds within which something happened. It is rounded up.
func Took(ms uint64) string {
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

// frame is the time that charts show.
type frame struct {
	clock  Clock
	points []api.Point
	step   time.Duration
	// slots is how many steps there is room for: a week goes on until midnight.
	slots int
	days  bool
}

// frameOf has a week begin at midnight, so that its days can be told apart.
func frameOf(c Clock, data *api.Chart) frame {
	f := frame{clock: c, points: data.Points, step: time.Duration(data.StepSeconds) * time.Second, slots: len(data.Points)}
	if f.days = f.step*time.Duration(f.slots) > 2*24*time.Hour; f.days {
		f.points = f.points[max(0, slices.IndexFunc(f.points, func(p api.Point) bool { return c.day(p.At.Time) > -7 })):]
	}
	return f
}

func (f *frame) axis() (list []string) {
	if f.days {
		for day := -6; day <= 0; day++ {
			list = append(list, f.clock.Now.In(f.clock.Zone).AddDate(0, 0, day).Format("Mon"))
		}
		return list
	}
	for i := range 5 {
		list = append(list, f.clock.at(f.points[0].At.Add(f.step*time.Duration(i*f.slots/4))))
	}
	return list
}

// draw draws one series as bars, and a second one as a line.
func (f *frame) draw(title string, scaled func(least, most uint64) scale, all ...series) *Chart {
	var least, most uint64
	chart := &Chart{Title: title, Axis: f.axis(), Days: f.days, Width: f.slots * pace}
	for _, s := range all {
		chart.Names = append(chart.Names, string(s))
		for i := range f.points {
			if n, known := s.value(&f.points[i]); known {
				if most = max(most, n); least == 0 || n < least {
					least = n
				}
			}
		}
	}
	sc := scaled(least, most)
	chart.Scale = sc.marks
	var bars, line strings.Builder
	for i, drawing := 0, false; i < len(f.points); i++ {
		step := Step{X: i * pace, At: f.clock.At(f.points[i].At.Time)}
		if i == len(f.points)-1 {
			step.At, chart.Bars = step.At+", so far", bars.String()
		}
		step.Tip = step.At
		for k, s := range all {
			n, known := s.value(&f.points[i])
			text, y := "–", 100.0
			if known {
				text, y = sc.text(n), 100-100*sc.height(n)
			}
			step.Values, step.Tip = append(step.Values, text), step.Tip+"\n"+string(s)+": "+text
			switch {
			case k == 0 && n > 0: // what is not nothing is seen
				fmt.Fprintf(&bars, "M%d 100V%.1fh%dV100z", step.X+1, min(y, 99), pace-2)
			case k == 1 && n > 0 && drawing:
				fmt.Fprintf(&line, "V%.1fh%d", min(y, 99), pace)
			case k == 1 && n > 0:
				fmt.Fprintf(&line, "M%d %.1fh%d", step.X, min(y, 99), pace)
			}
			if k == 1 {
				drawing = n > 0
			}
		}
		chart.Steps = append(chart.Steps, step)
	}
	chart.Open, chart.Line = bars.String()[len(chart.Bars):], line.String()
	for day := 1; f.days && day < 7; day++ {
		chart.Midnights += fmt.Sprintf("M%d 0V100", day*chart.Width/7)
	}
	slices.Reverse(chart.Steps)
	return chart
}

// sum adds up a series, and says when it was highest.
func (f *frame) sum(s series) (total, most uint64, at time.Time) {
	for i := range f.points {
		n, _ := s.value(&f.points[i])
		if total += n; n > most {
			most, at = n, f.points[i].At.Time
		}
	}
	return total, most, at
}

// totals is a sentence about counts: all of them, and the most of the first in one step.
func (f *frame) totals(all ...series) string {
	var parts []string
	for _, s := range all {
		total, _, _ := f.sum(s)
		parts = append(parts, Count(total)+" "+strings.ToLower(string(s)))
	}
	text := strings.Join(parts, ", ") + "."
	if _, most, at := f.sum(all[0]); most > 0 {
		text += " Peak: " + Count(most) + " " + strings.ToLower(string(all[0])) + " " + f.clock.In(at) + "."
	}
	return text
}

func (f *frame) counts(title string, all ...series) *Chart {
	unit := " per hour"
	if f.step == time.Minute {
		unit = " per minute"
	}
	chart := f.draw(title+unit, linear, all...)
	chart.Sentence = f.totals(all...)
	return chart
}

// queue is the chart of the queue's length. It says since when a queue has grown that is three times as
// long as it was.
func (f *frame) queue() *Chart {
	const long = 20
	title := "Messages in the queue"
	if f.step > time.Minute {
		title += " (hourly maximum)"
	}
	chart := f.draw(title, linear, queued)
	chart.Sentence = "The queue was empty in every sample."
	if _, most, at := f.sum(queued); most > 0 {
		chart.Sentence = "Peak: " + Count(most) + " " + f.clock.In(at) + "."
	}
	now, _ := queued.value(&f.points[len(f.points)-1])
	length := func(i int) (uint64, bool) { return queued.value(&f.points[i]) }
	for i := len(f.points) - 2; i >= 0 && now >= long; i-- {
		if n, known := length(i); known && n <= now/3 {
			for ; i > 0; i-- { // back to the foot of the rise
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

// flow is the chart of what came and went. A host is given nothing before it is tried.
func (f *frame) flow(of string) *Chart {
	if of == "host" {
		return f.counts("Recipients", sentOut)
	}
	return f.counts("Recipients", takenIn, sentOut)
}

func (f *frame) times(total *api.Counts) *Chart {
	chart := f.draw("Delivery latency", doubling, halfTime, mostTime)
	chart.Sentence = "Nothing was delivered."
	if _, most, at := f.sum(halfTime); most > 0 {
		chart.Sentence = "Median " + Took(uint64(total.HalfWithinMS)) + ", p95 " + Took(uint64(total.MostWithinMS)) + "."
		if most > uint64(total.HalfWithinMS) {
			chart.Sentence += " Slowest " + f.clock.In(at) + "."
		}
	}
	return chart
}
