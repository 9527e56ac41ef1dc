package presenter

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

// steps returns a chart of n points that ends at the clock's time, each filled in by f.
func steps(c Clock, n int, step time.Duration, f func(i int, p *api.ChartPoint)) *api.Chart {
	data := &api.Chart{StepSeconds: int(step / time.Second), AsOf: api.Time{Time: c.Now}}
	for i := range n {
		p := api.ChartPoint{At: api.Time{Time: c.Now.Truncate(step).Add(-time.Duration(n-1-i) * step)}}
		f(i, &p)
		data.Points = append(data.Points, p)
	}
	return data
}

func TestChartHasScaleAndValues(t *testing.T) {
	c := Clock{Now: time.Date(2026, 12, 17, 9, 59, 30, 0, time.UTC), Zone: time.UTC}
	all := NewChartsPage(c, api.ChartRequest{Period: "hour"}, steps(c, 60, time.Minute, func(i int, p *api.ChartPoint) {
		if i > 0 {
			p.Queue = new(uint64(max(0, i-39) * 5001))
		}
		if i == 30 {
			p.Counts = api.Counts{Recipients: 7, Delivered: 4, MedianMS: 40, P95MS: 1280}
		}
	}), false).Charts
	queue, flow, times := all[0], all[1], all[3]
	if queue.Scale != [3]string{"120,000", "60,000", "0"} || queue.Sentence != "Peak: 100,020 at 9:59. The queue started growing at 9:40." {
		t.Errorf("queue chart has scale %q and caption %q, want a top of 120,000, the peak and the start of growth", queue.Scale, queue.Sentence)
	}
	if newest, oldest := queue.Steps[0], queue.Steps[59]; newest.At != "9:59, so far" || newest.Values[0] != "100,020" || oldest.Values[0] != "–" || strings.Count(queue.Open, "M") != 1 {
		t.Errorf("newest step = %+v, oldest = %+v, open bar = %s; want 100,020 so far, no value and one bar", newest, oldest, queue.Open)
	}
	if flow.Bars != "M301 100V12.5h8V100z" || flow.Line != "M300 50.0h10" || !slices.Equal(flow.Axis, []string{"9:00", "9:15", "9:30", "9:45", "10:00"}) {
		t.Errorf("flow chart has bars %s, line %s and axis %q, want 7 and 4 out of 8 from 9:00 to 10:00", flow.Bars, flow.Line, flow.Axis)
	}
	if times.Scale != [3]string{"1.3 s", "160 ms", "20 ms"} || times.Line != "M300 0.0h10" {
		t.Errorf("latency chart has scale %q and line %s, want 20 ms to 1.3 s with the line at the top", times.Scale, times.Line)
	}
}

func TestWeekBeginsAtMidnight(t *testing.T) {
	c := Clock{Now: time.Date(2026, 12, 17, 9, 30, 0, 0, time.UTC), Zone: time.FixedZone("", -5*3600)}
	chart := NewChartsPage(c, api.ChartRequest{Period: "week"}, steps(c, 168, time.Hour, func(int, *api.ChartPoint) {}), false).Charts[0]
	if first := chart.Steps[len(chart.Steps)-1]; first.At != "Fri 0:00" || first.X != 0 || chart.Axis[0] != "Fri" || chart.Axis[6] != "Thu" {
		t.Errorf("first step = %+v, axis = %q, want Friday midnight to Thursday", first, chart.Axis)
	}
}

func TestTopListReportsAnomalies(t *testing.T) {
	row := func(name string, recipients, before uint64, elapsed, tookBefore int64) api.TopRow {
		return api.TopRow{Name: name, Counts: api.Counts{Recipients: recipients, MedianMS: elapsed}, Previous: &api.Counts{Recipients: before, MedianMS: tookBefore}}
	}
	rows := []api.TopRow{row("more", 900, 300, 80, 20), row("slower", 500, 400, 5120, 640), row("few", 9, 1, 2560, 1280)}
	for by, want := range map[string]string{"application": "more sent more than in the previous day", "domain": "slower is slower than in the previous day"} {
		if todo := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: by, Period: "day"}, &api.TopResponse{Rows: rows}).Issues; len(todo) != 1 || todo[0].Title.String() != want {
			t.Errorf("TopOf(by %s).Todo = %+v, want only %q", by, todo, want)
		}
	}
	if todo := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: "application", Period: "day"}, &api.TopResponse{Rows: []api.TopRow{row("first day", 900, 0, 0, 0)}}).Issues; todo != nil {
		t.Errorf("Todo without earlier counts = %+v, want none", todo)
	}
	if name := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: "sender"}, &api.TopResponse{Rows: []api.TopRow{{Name: "xn--a@xn--bcher-kva.example"}}}).Rows[0].Name; name.String() != "xn--a@bücher.example" {
		t.Errorf("displayed name = %q, want only its domain in Unicode", name)
	}
}
