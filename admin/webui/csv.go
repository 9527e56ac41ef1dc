package webui

import (
	"encoding/csv"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/textfile"
)

// maxExportRows is the maximum number of messages or rejections in an export.
const maxExportRows = 10_000

// exportCSV writes the results of a search as a CSV download. Rows that start with "incomplete" mark missing
// results.
func (s *Server) exportCSV(v *pageRequest) {
	query := v.FormValue("q")
	s.o.Log.InfoContext(v.Context(), "search", "by", v.user.Name, "query", query, "form", "csv")
	s.recordRead(v, "export CSV", query)
	req := api.SearchRequest{Query: query, Limit: 1000, Zone: v.clock.Zone.String()}
	found, err := v.api.Call(v.Context(), api.ProcMessageSearch, req)
	switch {
	case isUnavailable(v, err):
		s.writePage(v, errorPage(v, err))
		return
	case err != nil:
		http.Error(v.w, toSentence(err.Error()), http.StatusBadRequest)
		return
	}
	v.w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	v.w.Header().Set("Content-Disposition", `attachment; filename="messages.csv"`)
	if found.OnlyRejected {
		v.w.Header().Set("Content-Disposition", `attachment; filename="refusals.csv"`)
	}
	_, _ = io.WriteString(v.w, "\ufeff") // without a BOM, Excel assumes the local code page
	out := csv.NewWriter(v.w)
	defer out.Flush()
	if found.OnlyRejected {
		exportRejections(v, out, req, found.OnlyDiscarded)
		return
	}
	_ = out.Write([]string{"id", "accepted", "state", "from", "to", "recipients", "subject", "host", "reply", "next", "note"})
	for rows := 0; ; {
		for i := range found.Messages {
			_ = out.Write(messageRow(v, &found.Messages[i]))
		}
		for _, missing := range found.Missing {
			_ = out.Write([]string{"incomplete", escapeCSVCell(missing)})
		}
		rows += len(found.Messages)
		req.Cursor = found.Cursor
		switch {
		case req.Cursor == "":
			return
		case rows >= maxExportRows:
			_ = out.Write([]string{"incomplete", fmt.Sprintf("the export is limited to %d messages", maxExportRows)})
			return
		}
		found, err = v.api.Call(v.Context(), api.ProcMessageSearch, req)
		if err != nil {
			_ = out.Write([]string{"incomplete", escapeCSVCell(err.Error())})
			return
		}
	}
}

// exportRejections writes the rejections or discards that match a search as CSV rows.
func exportRejections(v *pageRequest, out *csv.Writer, req api.SearchRequest, discards bool) {
	when := "refused"
	if discards {
		when = "discarded"
	}
	_ = out.Write([]string{when, "times", "node", "stage", "client", "client_name", "helo", "login", "from", "to", "rule", "reply"})
	for rows := 0; rows < maxExportRows; {
		found, err := v.api.Call(v.Context(), api.ProcRejectionSearch, req)
		if err != nil {
			_ = out.Write([]string{"incomplete", escapeCSVCell(err.Error())})
			return
		}
		records := found.All()
		for i := range records {
			r := &records[i]
			row := []string{r.At.In(v.clock.Zone).Format(time.RFC3339), fmt.Sprint(r.Count)}
			for _, text := range []string{r.Node, r.Stage, r.Client, r.ClientName, r.Helo, r.Login, r.From, strings.Join(r.To, " "), r.Rule, r.Reply} {
				row = append(row, escapeCSVCell(text))
			}
			_ = out.Write(row)
		}
		rows += len(records)
		req.Cursor = found.Cursor
		if req.Cursor == "" {
			for _, missing := range found.Missing {
				_ = out.Write([]string{"incomplete", escapeCSVCell(missing)})
			}
			return
		}
	}
	_ = out.Write([]string{"incomplete", fmt.Sprintf("the export is limited to %d rejections", maxExportRows)})
}

// messageRow returns the CSV row of a message.
func messageRow(v *pageRequest, m *api.Found) []string {
	next := ""
	if m.Next != nil {
		next = m.Next.In(v.clock.Zone).Format(time.RFC3339)
	}
	return []string{
		string(m.ID), m.At.In(v.clock.Zone).Format(time.RFC3339), string(m.State), escapeCSVCell(m.From), escapeCSVCell(strings.Join(m.To, " ")),
		fmt.Sprint(m.Recipients), escapeCSVCell(m.Subject), escapeCSVCell(m.Host), escapeCSVCell(m.Reply), next,
		escapeCSVCell(strings.Trim(m.Explanation()+", "+m.Note(), ", ")),
	}
}

// escapeCSVCell escapes text so that a spreadsheet does not interpret it as a formula, and makes hidden characters
// visible.
func escapeCSVCell(text string) string { return textfile.EscapeCell(presenter.RevealHidden(text)) }
