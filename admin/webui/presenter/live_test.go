package presenter

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestLiveChartsSaySinceWhenTheyCount(t *testing.T) {
	start := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
	data := &api.Chart{StepSeconds: 1}
	for i := range 900 {
		data.Points = append(data.Points, api.ChartPoint{At: api.Time{Time: start.Add(time.Duration(i) * time.Second)}})
	}
	for since, want := range map[time.Time]int{{}: 0, start.Add(5 * time.Minute): 2, start.Add(14 * time.Minute): 3} {
		data.CountedSince = api.Time{Time: since}
		got := 0
		page := NewChartsPage(Clock{Now: start.Add(15 * time.Minute), Zone: time.UTC}, api.ChartRequest{Period: api.PeriodLive}, data, false)
		for _, chart := range append(page.Charts, page.Outcomes) {
			got += strings.Count(chart.Sentence, "This node started at "+since.Format(time.TimeOnly)+", so the counts before that time may be too low")
		}
		if got != want {
			t.Errorf("%d charts name the start at %v, want %d", got, since, want)
		}
	}
}
