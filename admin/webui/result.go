package webui

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

const (
	// resultPageSize is the number of changed messages on a page of a result.
	resultPageSize = 20
	// lookupTimeout limits the queries for their rows.
	lookupTimeout = 2 * time.Second
)

// bulkResult is the template data of the page with the progress or result of a bulk action.
type bulkResult struct {
	Headline presenter.Line
	// Unchanged counts the messages that the action has not changed, by reason.
	Notes, Unchanged   []presenter.Line
	Actions, PageLinks []presenter.Button
	RowsTitle          string
	Rows               []presenter.SearchRow
}

// progressPage shows the progress or result of a bulk action.
func (s *Server) progressPage(v *pageRequest) (page, error) {
	node := v.PathValue("node")
	progress := s.BulkProgress(v.PathValue("id"))
	err := error(nil)
	if node != s.o.Node {
		progress, err = s.o.BulkProgress(v.Context(), node, v.PathValue("id"))
	}
	switch {
	case err != nil:
		return problemPage(http.StatusServiceUnavailable, "Cannot show the progress of this action",
			"The action was started on "+node+", which is not responding. The history of each message shows whether the action was applied."), nil
	case progress == nil:
		return problemPage(http.StatusNotFound, "The result of this action is no longer available",
			"The history of each message shows whether the action was applied."), nil
	}
	pastTense := cmp.Or(messageActions[progress.Action].pastTense, retainedActions[progress.Action].pastTense)
	changed := progress.Processed
	for _, n := range progress.SkippedByReason {
		changed -= n
	}
	main := bulkResult{Unchanged: describeReasons(progress.SkippedByReason), Actions: []presenter.Button{progress.returnButton()}}
	if progress.Finished {
		main.Headline = presenter.NewLine(pastTense, ": ", presenter.FormatMessageCount(uint64(changed)))
		if progress.Unknown > 0 {
			main.Headline = presenter.NewLine(main.Headline, "; outcome unknown for ", presenter.FormatMessageCount(uint64(progress.Unknown)))
		}
		main.Notes = progress.describeDetails()
		main.listChanged(v, progress)
	} else {
		main.Headline = presenter.NewLine(pastTense, " so far: ", presenter.FormatCount(uint64(changed)),
			" of ", presenter.FormatMessageCount(uint64(progress.Total)))
		main.Notes = []presenter.Line{presenter.NewLine("The action continues if you leave this page.")}
	}
	return page{name: "result", title: fmt.Sprint(pastTense, " ", changed), navEntry: "Messages", data: main, live: true, reload: !progress.Finished}, nil
}

// returnButton returns the button that leads back to where the action was started.
func (p *BulkProgress) returnButton() presenter.Button {
	back := presenter.Button{Name: "Back", To: cmp.Or(p.ReturnURL, "/"), Main: p.Finished}
	switch {
	case p.SingleID != "":
		back.Name = "View message"
		back.To = presenter.MessageURL(p.SingleID)
	case strings.HasPrefix(p.ReturnURL, "/messages"):
		back.Name = "Back to the search"
	}
	return back
}

// describeDetails says whether the action has ended early, came too late for some messages, or has changed them in part.
func (p *BulkProgress) describeDetails() (lines []presenter.Line) {
	if p.Error != "" {
		lines = append(lines, presenter.NewLine("The action did not finish, and can be repeated: ", presenter.DiagnosticText(p.Error)))
	}
	if p.InFlight > 0 {
		lines = append(lines, presenter.NewLine("A delivery was in progress for ",
			presenter.FormatMessageCount(uint64(p.InFlight)), ", and may still succeed. The history shows the outcome."))
	}
	for _, text := range p.Warnings {
		lines = append(lines, presenter.NewLine(presenter.DiagnosticText(toSentence(withoutCommands.Replace(text)))))
	}
	if p.PartialCount > 0 {
		lines = append(lines, presenter.NewLine("Only the matching recipients were changed in ", presenter.FormatMessageCount(uint64(p.PartialCount)), "."))
	}
	return lines
}

// listChanged adds a page of the changed messages, newest first. The search that selected them may not find them again.
// For a resend, it lists the new messages.
func (r *bulkResult) listChanged(v *pageRequest, p *BulkProgress) {
	ids := slices.Sorted(slices.Values(p.Changed))
	slices.Reverse(ids)
	first, _ := strconv.Atoi(v.FormValue("from")) // an invalid offset means the first page
	first = min(max(first, 0), len(ids))
	end := min(first+resultPageSize, len(ids))
	isResend := retainedActions[p.Action].only != ""
	r.RowsTitle = "The messages now"
	if isResend {
		r.RowsTitle = "The new messages"
	}
	if len(ids) > resultPageSize {
		r.RowsTitle += fmt.Sprintf(": %d to %d", first+1, end)
	}
	if first > 0 {
		r.PageLinks = append(r.PageLinks, presenter.Button{Name: "Show newer", To: "?from=" + strconv.Itoa(max(first-resultPageSize, 0))})
	}
	if end < len(ids) {
		r.PageLinks = append(r.PageLinks, presenter.Button{Name: "Show older", To: "?from=" + strconv.Itoa(end)})
	}
	ctx, cancel := context.WithTimeout(api.WithoutAudit(v.Context()), lookupTimeout) // the action's record names the messages
	defer cancel()
	for _, id := range ids[first:end] {
		shown := id
		if isResend {
			shown = latestResend(ctx, v, id)
		}
		row := lookUpRow(ctx, v, shown)
		if i := slices.IndexFunc(p.Partial, func(change api.PartialChange) bool { return change.ID == id }); i >= 0 {
			row.Reason = presenter.NewLine("Changed", presenter.Untrusted(strings.TrimPrefix(p.Partial[i].String(), string(id)+":")))
		}
		r.Rows = append(r.Rows, row)
	}
}

// latestResend returns the message that the latest resend of another has queued, or id if that is unknown.
func latestResend(ctx context.Context, v *pageRequest, id mail.MessageID) mail.MessageID {
	show, err := v.api.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil || len(show.Resends) == 0 {
		return id
	}
	return show.Resends[len(show.Resends)-1].ID
}

// lookUpRow returns the row of a message. If the message cannot be read, the row only links to it.
func lookUpRow(ctx context.Context, v *pageRequest, id mail.MessageID) presenter.SearchRow {
	found, err := v.api.Call(ctx, api.ProcMessageSearch, api.SearchRequest{Query: string(id)})
	if err != nil || len(found.Messages) == 0 {
		return presenter.SearchRow{State: "Unknown/next", Subject: presenter.NewLine(presenter.TextLink(presenter.MessageURL(string(id)), string(id)))}
	}
	return presenter.MessageRows(v.clock, found.Messages)[0]
}

// withoutCommands replaces the commands and flags in a node's advice with the buttons that do the same.
var withoutCommands = strings.NewReplacer(
	"quorumta queue remove", "Remove",
	"use quorumta queue release --restored", "open the message to release it",
	"resend it on its own, by its ID and without --failed or --dead-letters", "open the message and choose Resend",
	"name an address with --to to send to it", "to send to one, open the message and enter the address under Resend",
	"see quorumta suppression list", "the application’s page lists them",
	"check the message with quorumta queue show", "check the message’s page",
	"run 'quorumta queue show' for its history", "its page shows the history",
	"see quorumta queue show", "see the message’s page",
	"; use quorumta search to find it", "",
)

// describeReasons returns a line for each reason and its number of messages, the most frequent first.
func describeReasons(counts map[string]int) (lines []presenter.Line) {
	reasons := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b))
	})
	for _, reason := range reasons {
		count := presenter.FormatMessageCount(uint64(counts[reason]))
		lines = append(lines, presenter.NewLine(count, ": ", presenter.DiagnosticText(withoutCommands.Replace(reason))))
	}
	return lines
}
