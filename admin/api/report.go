package api

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/textfile"
	"quorumta/queue/totals"
)

// ProcReportShow is the procedure that returns a monthly report.
const ProcReportShow Procedure[ReportRequest, MonthlyReport] = "ReportShow"

// MonthLayout is the format of a month, for time.Format.
const MonthLayout = "2006-01"

// ReportRequest requests a monthly report.
type ReportRequest struct {
	// Month is as for ParseMonth.
	Month string `json:"month,omitempty"`
	// Applications, unless empty, selects some of the applications that the caller may see.
	Applications []string `json:"applications,omitempty"`
}

// ParseMonth returns the start of a retained month, which is given as 2026-11, as "last", or as "" for the current one.
func ParseMonth(text string, now time.Time) (time.Time, error) {
	current := totals.MonthOf(now)
	switch text {
	case "":
		return current, nil
	case "last":
		return current.AddDate(0, -1, 0), nil
	}
	month, err := time.Parse(MonthLayout, text)
	if err != nil {
		return month, fmt.Errorf("that is not a month; write one such as %s, or last", current.Format(MonthLayout))
	}
	if oldest := totals.OldestMonth(now); month.Before(oldest) || month.After(current) {
		return month, fmt.Errorf("there is no report for %s; choose a month from %s to %s", text, oldest.Format(MonthLayout), current.Format(MonthLayout))
	}
	return month, nil
}

// MonthlyReport describes the mail that was accepted in one month, in UTC, and its outcomes up to AsOf.
type MonthlyReport struct {
	Month string `json:"month"`
	AsOf  Time   `json:"as_of"`
	// InProgress means that the month has not ended.
	InProgress bool `json:"in_progress"`
	// Missing gives the reasons why the counts may be too low.
	Missing []string `json:"missing,omitempty"`
	// Stale lists the shards for which no leader has answered, so that a later report may count more mail.
	Stale []uint16 `json:"stale,omitempty"`
	// HasGaps means that the counts of a period are lost or were never kept, as after a restore.
	HasGaps bool `json:"has_gaps,omitempty"`
	// Selected is set if the request or the caller's access limits the report to these applications.
	Selected []string `json:"selected,omitempty"`
	// Applications is sorted by accepted recipients, most first. Days has a row for each day that has begun.
	Applications []ReportRow `json:"applications"`
	Days         []ReportRow `json:"days"`
	Total        ReportRow   `json:"total"`
}

// ReportRow holds the counts of an application, of a day such as 2026-11-30, or of the whole report.
type ReportRow struct {
	Application string `json:"application,omitempty"`
	Day         string `json:"day,omitempty"`
	totals.Counts
	// Queued counts the accepted recipients that have no outcome yet.
	Queued int64 `json:"queued"`
	// Bytes is the size of the messages, each counted once. Peak is the number of messages that the whole cluster
	// accepted in BusiestMinute. Bytes and Peak are nil if they are unknown.
	Bytes         *int64 `json:"bytes"`
	Peak          *int64 `json:"peak_messages_per_minute"`
	BusiestMinute *Time  `json:"busiest_minute,omitempty"`
	// Unmeasured counts the messages from before format version 14. If there are any, Bytes and Peak are lower bounds.
	Unmeasured int64 `json:"unmeasured_messages,omitempty"`
}

// Volume returns Bytes and Peak as text, each formatted by its function. A lower bound has the prefix atLeast, and an
// unknown value is the placeholder unknown.
func (r *ReportRow) Volume(formatBytes, formatPeak func(int64) string, atLeast, unknown string) (bytes, peak string) {
	if r.Bytes == nil || r.Peak == nil {
		return unknown, unknown
	}
	if r.Unmeasured == 0 {
		atLeast = ""
	}
	return atLeast + formatBytes(*r.Bytes), atLeast + formatPeak(*r.Peak)
}

// FormatInteger returns n in decimal notation.
func FormatInteger(n int64) string { return strconv.FormatInt(n, 10) }

// Percentages returns the shares of the accepted recipients that were delivered within 10 s, a minute and an hour,
// each followed by unit. They are rounded down, so 100.00 means all. Dropped and sandboxed recipients were not meant to
// get the mail, and are left out. Without other recipients, each share is the placeholder none.
func (r *ReportRow) Percentages(unit, none string) []string {
	intended := r.Accepted - r.Dropped - r.Sandboxed
	if intended <= 0 {
		return []string{none, none, none}
	}
	var shares []string
	for _, n := range []int64{r.Within10s, r.Within1m, r.Within1h} {
		hundredths := n * 10_000 / intended
		shares = append(shares, fmt.Sprintf("%d.%02d%s", hundredths/100, hundredths%100, unit))
	}
	return shares
}

// Caveats returns sentences that say why the report is incomplete or not final.
func (r *MonthlyReport) Caveats() []string {
	var caveats []string
	for _, reason := range r.Missing {
		caveats = append(caveats, "The report is incomplete: "+reason+".")
	}
	if caveat := r.VolumeCaveat(); caveat != "" {
		caveats = append(caveats, caveat)
	}
	if r.InProgress {
		caveats = append(caveats, "The month has not ended.")
	}
	return caveats
}

// VolumeCaveat returns the sentence that says why bytes and peak rates are lower bounds or unknown, or "" if all are exact.
func (r *MonthlyReport) VolumeCaveat() string {
	if r.Total.Unmeasured == 0 {
		return ""
	}
	return fmt.Sprintf("Bytes and peak rates omit %d of the messages, which were accepted before the cluster enabled format version 14.", r.Total.Unmeasured)
}

// WriteCSV writes a row for each application or, with daily, for each day. Every row repeats the caveats, so that they
// survive sorting and filtering. A report without mail has one row of zeros.
func (r *MonthlyReport) WriteCSV(w io.Writer, daily bool) error {
	records := [][]string{{
		"period", "application", "messages", "accepted", "delivered", "failed", "removed", "queued", "within_10s", "within_1m", "within_1h",
		"percent_within_10s", "percent_within_1m", "percent_within_1h", "caveats",
		"bytes", "peak_messages_per_minute", "busiest_minute", "unmeasured_messages", "dropped", "sandboxed",
	}}
	rows := r.Applications
	if daily {
		rows = r.Days
	} else if len(rows) == 0 {
		rows = []ReportRow{r.Total}
	}
	caveats := textfile.EscapeCell(strings.Join(r.Caveats(), " "))
	for _, row := range rows {
		record := []string{r.Month, textfile.EscapeCell(row.Application)}
		if daily {
			record = []string{row.Day, textfile.EscapeCell(strings.Join(r.Selected, " "))}
		}
		for _, n := range []int64{row.Messages, row.Accepted, row.Delivered, row.Failed, row.Removed, row.Queued, row.Within10s, row.Within1m, row.Within1h} {
			record = append(record, FormatInteger(n))
		}
		record = append(record, row.Percentages("", "")...)
		bytes, peak := row.Volume(FormatInteger, FormatInteger, "", "")
		busiest := ""
		if row.BusiestMinute != nil {
			busiest = row.BusiestMinute.UTC().Format(time.RFC3339)
		}
		record = append(record, caveats, bytes, peak, busiest, FormatInteger(row.Unmeasured))
		records = append(records, append(record, FormatInteger(row.Dropped), FormatInteger(row.Sandboxed)))
	}
	return csv.NewWriter(w).WriteAll(records)
}
