package webui

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// loadReport returns the monthly report that the URL selects, and its month. If it cannot, it returns nil and the page
// that says why.
func loadReport(v *pageRequest) (*api.MonthlyReport, time.Time, page) {
	month, err := api.ParseMonth(v.FormValue("month"), v.clock.Now)
	if err != nil {
		return nil, month, problemPage(http.StatusNotFound, "No such report", toSentence(err.Error()))
	}
	q := api.ReportRequest{Month: month.Format(api.MonthLayout)}
	if name := v.FormValue("application"); name != "" {
		if _, err := mail.ParseApplication(name); err != nil {
			return nil, month, problemPage(http.StatusNotFound, "No such report", toSentence(err.Error()))
		}
		if !v.maySeeStats(name) {
			return nil, month, statsForbiddenPage()
		}
		q.Applications = []string{name}
	}
	report, err := v.api.Call(v.Context(), api.ProcReportShow, q)
	if err != nil {
		return nil, month, errorPage(v, err)
	}
	return report, month, page{}
}

// reportPage shows a month's mail, for all applications that the user may see or for one.
func (s *Server) reportPage(v *pageRequest) (page, error) {
	report, month, failure := loadReport(v)
	if report == nil {
		return failure, nil
	}
	main := presenter.NewReportPage(v.clock, month, v.FormValue("application"), report)
	return page{name: "report", title: main.Headline.String(), navEntry: "Report", data: main}, nil
}

// unsafeInFileName matches the characters that are replaced in the name of a download.
var unsafeInFileName = regexp.MustCompile(`[^A-Za-z0-9@.+-]`)

// maxSelectedInFileName limits the bytes that applications take up in the name of a download.
const maxSelectedInFileName = 100

// exportReport writes a monthly report as a CSV download.
func (s *Server) exportReport(v *pageRequest) {
	report, month, failure := loadReport(v)
	if report == nil {
		s.writePage(v, failure)
		return
	}
	daily := v.FormValue("by") == "day"
	name := "report-" + month.Format(api.MonthLayout)
	if selected := unsafeInFileName.ReplaceAllString(strings.Join(report.Selected, "+"), "_"); selected != "" {
		name += "-" + selected[:min(len(selected), maxSelectedInFileName)]
	}
	if daily {
		name += "-daily"
	}
	v.w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	v.w.Header().Set("Content-Disposition", `attachment; filename="`+name+`.csv"`)
	_, _ = io.WriteString(v.w, "\ufeff") // without a BOM, Excel assumes the local code page
	_ = report.WriteCSV(v.w, daily)      // the client may have disconnected
}
