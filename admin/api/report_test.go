package api

import (
	"strings"
	"testing"
	"time"

	"quorumta/queue/totals"
)

func TestParseMonth(t *testing.T) {
	now := time.Date(2027, 4, 1, 0, 30, 0, 0, time.FixedZone("", 3600)) // 31 March in UTC
	for text, want := range map[string]string{
		"": "2027-03", "last": "2027-02", "2026-02": "2026-02", "2026-01": "", "2027-04": "", "2026-13": "", "2027-03-01": "", "march": "",
	} {
		got, err := ParseMonth(text, now)
		if (err != nil) != (want == "") || (err == nil && got.Format(MonthLayout) != want) {
			t.Errorf("ParseMonth(%q) = %v, %v, want %q", text, got, err, want)
		}
	}
}

func TestReportCSV(t *testing.T) {
	counts := totals.Counts{Messages: 1, Accepted: 100_000, Delivered: 100_000, Within10s: 50, Within1m: 99_999, Within1h: 100_000}
	for want, report := range map[string]MonthlyReport{
		"2027-03,login:a;'=1+1,1,100000,100000,0,0,0,50,99999,100000,0.05,99.99,100.00,,,,,0,0,0\n": {
			Month: "2027-03", Applications: []ReportRow{{Application: "login:a;=1+1", Counts: counts}},
		},
		"2027-03,,0,0,0,0,0,0,0,0,0,,,,The report is incomplete: a reason.,,,,0,0,0\n": {Month: "2027-03", Missing: []string{"a reason"}},
		`2027-03,,3,0,0,0,0,0,0,0,0,,,,"Bytes and peak rates omit 1 of the messages, which were accepted before the cluster enabled format version 14.",500,2,2027-03-01T09:30:00Z,1,0,0` + "\n": {
			Month: "2027-03",
			Total: ReportRow{
				Counts: totals.Counts{Messages: 3}, Bytes: new(int64(500)), Peak: new(int64(2)), Unmeasured: 1,
				BusiestMinute: &Time{Time: time.Date(2027, 3, 1, 9, 30, 0, 0, time.UTC)},
			},
		},
	} {
		var out strings.Builder
		err := report.WriteCSV(&out, false)
		if _, got, _ := strings.Cut(out.String(), "\n"); err != nil || got != want {
			t.Errorf("WriteCSV() = %q, %v, want %q", got, err, want)
		}
	}
}
