package presenter

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/totals"
)

func TestReportOfAPastMonth(t *testing.T) {
	month := time.Date(2027, 2, 1, 0, 0, 0, 0, time.UTC)
	row := api.ReportRow{Application: totals.OtherClients, Messages: 1, Accepted: 2}
	page := NewReportPage(Clock{Now: month.AddDate(0, 1, 30), Zone: time.FixedZone("", -5*3600)}, month, "", &api.MonthlyReport{
		Applications: []api.ReportRow{row}, Days: slices.Repeat([]api.ReportRow{row}, 28), Missing: []string{"it lacks these shards: 1"},
	})
	chart := page.Chart
	if chart.Axis[0] != "1 Feb" || chart.Steps[27].At != "28 Feb" || strings.Count(chart.Layers[0].Bars, "M") != 28 {
		t.Errorf("chart = %+v, want 28 complete days in UTC", chart)
	}
	if len(page.Issues) != 1 || page.Rows[0].Name[0].To != "" || !page.Months[1].Current || page.Months[13].Value != "2026-02" {
		t.Errorf("page = %+v, want a warning, no link for other clients, and 14 months", page)
	}
	if got, want := page.Issues[0].Text.String(), ": it lacks these parts of the queue: 1."; got != want {
		t.Errorf("the warning is %q, want %q", got, want)
	}
}

func TestLatencyIsShownAsABound(t *testing.T) {
	top := NewTopPage(Clock{Zone: time.UTC}, api.TopRequest{GroupBy: "host"}, &api.TopResponse{Rows: []api.TopRow{{Name: "mx", MedianMS: 163_840}}})
	if got := top.Rows[0].Cells[1].Text; got != "at most 3 min" {
		t.Errorf("median = %q, want at most 3 min", got)
	}
}
