package presenter

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/totals"
)

// MonthlyReport is the data of the report page.
type MonthlyReport struct {
	Headline, Detail Line
	// Application is the one that the page is about, or "".
	Application string
	Months      []MonthOption
	Actions     []Button
	// Issues lists the reasons why the report is incomplete.
	Issues []Issue
	Chart  *Chart
	// Kind is the heading of the first column. The last of the Rows is the total.
	Kind string
	Rows []TopRow
}

// MonthOption is an entry of the list of months.
type MonthOption struct {
	Value, Name string
	Current     bool
}

// maxReportRows is the number of applications that the page lists.
const maxReportRows = 500

// monthLayout is the layout of a month for readers.
const monthLayout = "January 2006"

// NewReportPage builds the report page. It lists the days of one application or, if that is "", all applications.
func NewReportPage(c Clock, month time.Time, application string, report *api.MonthlyReport) MonthlyReport {
	out := MonthlyReport{
		Headline: NewLine("Report for ", month.Format(monthLayout)), Detail: reportDetail(report), Application: application, Kind: "Application",
	}
	rows := report.Applications[:min(len(report.Applications), maxReportRows)]
	if application != "" {
		out.Headline = NewLine(out.Headline, ": ", Untrusted(application))
		out.Actions = append(out.Actions, Button{Name: "All applications", To: "/report?" + reportQuery(month, "")})
		out.Kind = "Day"
		rows = slices.DeleteFunc(slices.Clone(report.Days), func(r api.ReportRow) bool { return r.Messages == 0 })
	}
	for age := range totals.RetainedMonths + 1 {
		m := totals.MonthOf(c.Now).AddDate(0, -age, 0)
		out.Months = append(out.Months, MonthOption{Value: m.Format(api.MonthLayout), Name: m.Format(monthLayout), Current: m.Equal(month)})
	}
	for _, reason := range report.Missing {
		text := NewLine(": ", plainWords(c.Localize(reason)), ".")
		out.Issues = append(out.Issues, Issue{Class: "deferred", Title: NewLine("The report is incomplete"), Text: text})
	}
	if len(rows) == 0 {
		return out
	}
	for i := range rows {
		out.Rows = append(out.Rows, reportRow(reportRowName(month, &rows[i]), &rows[i]))
	}
	out.Rows = append(out.Rows, reportRow(NewLine(Emphasized("Total")), &report.Total))
	f := monthFrame(c, month, report)
	out.Chart = f.countChart("Recipients", acceptedSeries, deliveredSeries, failedSeries)
	return out
}

// reportQuery returns the URL query that selects a report.
func reportQuery(month time.Time, application string) string {
	values := url.Values{"month": {month.Format(api.MonthLayout)}}
	if application != "" {
		values.Set("application", application)
	}
	return values.Encode()
}

// reportDetail says which mail a report covers.
func reportDetail(report *api.MonthlyReport) Line {
	detail := NewLine("Mail")
	if len(report.Selected) > 0 {
		detail = NewLine("Mail from ", Untrusted(strings.Join(report.Selected, ", ")))
	}
	detail = NewLine(detail, " is counted on the day that it was accepted, in UTC.")
	if caveat := report.VolumeCaveat(); caveat != "" {
		detail = NewLine(detail, " ", caveat)
	}
	if report.InProgress {
		detail = NewLine(detail, " The month has not ended.")
	}
	if len(report.Applications) > maxReportRows {
		detail = NewLine(detail, " The table lists the busiest ", maxReportRows, " applications; the total and the CSV include all.")
	}
	return detail
}

// reportRowName returns a row's day, or its application with a link to that application's report.
func reportRowName(month time.Time, r *api.ReportRow) Line {
	if r.Day != "" {
		return NewLine(r.Day)
	}
	if _, err := mail.ParseApplication(r.Application); err != nil { // the row combines many applications
		return NewLine(Untrusted(r.Application))
	}
	return NewLine(NameLink("/report?"+reportQuery(month, r.Application), r.Application))
}

// reportRow formats the counts of a row, in the order of the template's columns.
func reportRow(name Line, r *api.ReportRow) TopRow {
	count := func(n int64) string { return FormatCount(uint64(n)) }
	shares := r.Percentages("%", "–")
	bytes, peak := r.Volume(FormatSize, count, "≥ ", "unknown")
	return TopRow{Name: name, Cells: []Cell{
		{Text: count(r.Messages)}, {Text: count(r.Accepted)}, {Text: count(r.Delivered)}, {Text: count(r.Failed)},
		{Text: count(r.Removed)}, {Text: count(r.Dropped)}, {Text: count(r.Sandboxed)}, {Text: count(r.Queued)},
		{Text: shares[0]}, {Text: shares[1]}, {Text: shares[2]},
		{Text: bytes}, {Text: peak},
	}}
}

// monthFrame returns the frame of a report's charts, with a step for each day of the month.
func monthFrame(c Clock, month time.Time, report *api.MonthlyReport) chartFrame {
	f := chartFrame{clock: c, step: dayStep, slots: month.AddDate(0, 1, -1).Day(), lastStepComplete: !report.InProgress}
	for i, day := range report.Days {
		f.points = append(f.points, api.ChartPoint{
			At:         api.Time{Time: month.AddDate(0, 0, i)},
			Recipients: uint64(day.Accepted), Delivered: uint64(day.Delivered), Failed: uint64(day.Failed),
		})
	}
	return f
}
