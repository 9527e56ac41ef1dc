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
	page := NewChartsPage(c, api.ChartRequest{Period: "hour"}, steps(c, 60, time.Minute, func(i int, p *api.ChartPoint) {
		if i > 0 {
			p.Queue = new(uint64(max(0, i-39) * 5001))
		}
		if i == 30 {
			p.Counts = api.Counts{Recipients: 7, Delivered: 4, Deferred: 2, Failed: 1, MedianMS: 40, P95MS: 1280}
		}
	}), false)
	queue, flow, times := page.Charts[0], page.Outcomes, page.Charts[1]
	if queue.Scale != [3]string{"120k", "60k", "0"} || queue.Sentence != "Peak: 100,020 at 9:59. The queue started growing at 9:40." {
		t.Errorf("queue chart has scale %q and caption %q, want a top of 120,000, the peak and the start of growth", queue.Scale, queue.Sentence)
	}
	if newest, oldest := queue.Steps[59], queue.Steps[0]; newest.At != "9:59, so far" || newest.Values[0] != "100,020" || oldest.Values[0] != "–" {
		t.Errorf("newest step = %+v, oldest = %+v; want 100,020 so far and no value", newest, oldest)
	}
	want := []Layer{
		{"Recipients", "accepted backdrop", "M301 100.0v-87.5h8v87.5z"}, {"Delivered", "delivered", "M301 100.0v-50.0h8v50.0z"},
		{"Deferred", "deferred", "M301 50.0v-25.0h8v25.0z"}, {"Failed", "failed", "M301 25.0v-12.5h8v12.5z"},
	}
	if !slices.Equal(flow.Layers, want) || !slices.Equal(flow.Axis, []string{"9:00", "9:15", "9:30", "9:45", "10:00"}) {
		t.Errorf("outcome chart has layers %v and axis %q, want %v from 9:00 to 10:00", flow.Layers, flow.Axis, want)
	}
	if times.Scale != [3]string{"1.3 s", "160 ms", "20 ms"} || times.Layers[0].Bars != "M301 100.0v-100.0h8v100.0z" {
		t.Errorf("latency chart has scale %q and layers %v, want 20 ms to 1.3 s with a bar to the top", times.Scale, times.Layers)
	}
}

func TestChartIsLegibleAtAnyVolume(t *testing.T) {
	c := Clock{Now: time.Date(2026, 12, 17, 9, 59, 30, 0, time.UTC), Zone: time.UTC}
	for delivered, want := range map[uint64]struct{ top, failure string }{2: {"4", "v-25.0h"}, 2_999_999: {"3M", "v-2.5h"}} {
		chart := outcomeChart(c, "", steps(c, 24, time.Hour, func(_ int, p *api.ChartPoint) { p.Counts = api.Counts{Delivered: delivered, Failed: 1} }))
		if failures := chart.Layers[3].Bars; chart.Scale[0] != want.top || strings.Count(failures, want.failure) != 24 {
			t.Errorf("beside %d deliveries, the scale is %q and one failure is drawn as %s; want %+v", delivered, chart.Scale, failures, want)
		}
	}
}

func TestWeekBeginsAtMidnight(t *testing.T) {
	c := Clock{Now: time.Date(2026, 12, 17, 9, 30, 0, 0, time.UTC), Zone: time.FixedZone("", -5*3600)}
	chart := outcomeChart(c, "", steps(c, 168, time.Hour, func(_ int, p *api.ChartPoint) { p.Recipients = 1 }))
	if first := chart.Steps[0]; first.At != "Fri 0:00" || first.Values[0] != "3" || chart.Axis[0] != "Fri" || chart.Axis[6] != "Thu" {
		t.Errorf("first step = %+v, axis = %q, want three hours from Friday midnight, and Thursday last", first, chart.Axis)
	}
	if len(chart.Steps) != 50 || chart.FutureSteps != 6 || !strings.HasPrefix(chart.Sentence, "149 recipients") {
		t.Errorf("%d steps, %d future ones and the caption %q; want 50, 6 and 149 recipients", len(chart.Steps), chart.FutureSteps, chart.Sentence)
	}
}

func TestTopListReportsAnomalies(t *testing.T) {
	row := func(name string, recipients, before uint64, elapsed, tookBefore int64) api.TopRow {
		return api.TopRow{Name: name, Recipients: recipients, MedianMS: elapsed, Previous: &api.Counts{Recipients: before, MedianMS: tookBefore}}
	}
	rows := []api.TopRow{row("more", 900, 300, 80, 20), row("slower", 500, 400, 5120, 640), row("few", 9, 1, 2560, 1280)}
	for by, want := range map[string]string{"application": "more sent more than in the previous day", "domain": "slower is slower than in the previous day"} {
		if todo := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: by, Period: "day"}, &api.TopResponse{Rows: rows}).Issues; len(todo) != 1 ||
			todo[0].Title.String() != want {
			t.Errorf("TopOf(by %s).Todo = %+v, want only %q", by, todo, want)
		}
	}
	if todo := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: "application", Period: "day"},
		&api.TopResponse{Rows: []api.TopRow{row("first day", 900, 0, 0, 0)}}).Issues; todo != nil {
		t.Errorf("Todo without earlier counts = %+v, want none", todo)
	}
	if name := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: "sender"},
		&api.TopResponse{Rows: []api.TopRow{{Name: "xn--a@xn--bcher-kva.example"}}}).Rows[0].Name; name.String() != "xn--a@bücher.example" {
		t.Errorf("displayed name = %q, want only its domain in Unicode", name)
	}
}
