package presenter

import (
	"slices"
	"strings"

	"quorumta/admin/api"
)

// Apps is the data of the applications page.
type Apps struct {
	Headline, Detail Line
	Issues           []Issue
	Rows             []AppRow
	// Unknown says which figures could not be read.
	Unknown []string
}

// AppRow is one application in the list.
type AppRow struct {
	Name, Sent, Failed, Webhooks Line
	State                        State
	Suppressed, Keys             string
}

// App is the data of one application's page.
type App struct {
	Headline, Detail Line
	// Class selects the color of the headline.
	Class   string
	Issues  []Issue
	Actions []Button
	Figures []Figure
	Unknown []string
	Day     *Chart
	Quotas  []Fact
	// Each list has a sentence that replaces it if it is empty.
	Failures                               []SearchRow
	Webhooks                               []WebhookRow
	Suppressions                           []SuppressionRow
	NoFailures, NoWebhooks, NoSuppressions string
	Keys                                   string
	// Others is the number of suppressions that are not listed.
	Others int
}

// AppAccess says what a user may do with an application.
type AppAccess struct {
	// Operate allows pausing it and ending a pause. EndSuspension also allows ending an administrator's suspension.
	Operate, EndSuspension bool
}

// WebhookRow is one webhook of an application.
type WebhookRow struct {
	Name, Host, Events, At string
	Response               Line
	State                  State
}

// SuppressionRow is one suppressed recipient.
type SuppressionRow struct {
	// Plain is the raw address, for use in forms.
	Plain        string
	Address      Line
	Reason       Line
	Since, Until string
}

// AppURL returns the path of an application's page.
func AppURL(name string) string { return "/app/" + escape(name) }

// unknownFigure stands for a figure that could not be read.
const unknownFigure = "unknown"

// NewAppsPage builds the applications page, with their problems and mail counts.
func NewAppsPage(c Clock, list *api.ApplicationList) Apps {
	out := Apps{Headline: NewLine("Applications"), Unknown: list.Unknown}
	failing := 0
	for i := range list.Applications {
		a := &list.Applications[i]
		for _, issue := range slices.Concat(appSuspensionIssues(c, a), webhookIssues(a)) {
			issue.Link = NewLine(TextLink(AppURL(a.Name), "View application"))
			out.Issues = append(out.Issues, issue)
		}
		failing += len(webhookIssues(a))
		out.Rows = append(out.Rows, AppRow{
			Name: NewLine(NameLink(AppURL(a.Name), a.Name)), State: appState(a), Webhooks: webhookStatus(a),
			Sent:       figureLink(volumeFigure(a, "", "", func(c *api.Counts) uint64 { return c.Recipients })),
			Failed:     figureLink(volumeFigure(a, "", " is:failed", func(c *api.Counts) uint64 { return c.Failed })),
			Suppressed: optionalCount(a.Suppressed), Keys: optionalCount(a.Keys),
		})
	}
	switch {
	case len(out.Rows) == 0:
		out.Headline = NewLine("No application is declared")
		out.Detail = NewLine("Add an entry to the applications section of the configuration, or create a key with “quorumta api key”.")
	case failing > 0:
		out.Headline = NewLine(Plural(uint64(failing), "webhook is failing", "webhooks are failing"))
	}
	return out
}

// NewAppPage builds the page of the only application in list, which must have its details. day is its chart, or nil.
func NewAppPage(c Clock, list *api.ApplicationList, day *api.Chart, access AppAccess) App {
	a := &list.Applications[0]
	out := App{
		Headline: NewLine(Untrusted(a.Name)), Unknown: list.Unknown, Figures: appFigures(a), Day: dayChart(c, "application", day), Keys: optionalCount(a.Keys),
		Actions: appButtons(a, access), Suppressions: SuppressionRows(c, a.Name, a.SuppressedRecipients),
		NoFailures:     emptyOrUnknown(a.Failures != nil, "No message of the last 24 hours has failed."),
		NoWebhooks:     emptyOrUnknown(a.Webhooks != nil, "The application has no webhook."),
		NoSuppressions: emptyOrUnknown(a.Suppressed != nil, "No recipients are suppressed."),
	}
	if issues := slices.Concat(appSuspensionIssues(c, a), quotaIssues(a), webhookIssues(a)); len(issues) > 0 {
		first := issues[0]
		out.Headline = first.Title
		out.Class = first.Class
		out.Detail = first.Advice
		out.Issues = issues[1:]
	}
	if a.Suppressed != nil {
		out.Others = *a.Suppressed - len(out.Suppressions)
	}
	for _, q := range a.Quotas {
		used := unknownFigure
		if q.Used != nil {
			used = FormatCount(uint64(max(*q.Used, 0)))
		}
		out.Quotas = append(out.Quotas, Fact{strings.ToUpper(q.Unit[:1]) + q.Unit[1:], NewLine(used, " of ", FormatCount(uint64(q.Limit)), " per ", q.Period())})
	}
	for i := range a.Failures {
		out.Failures = append(out.Failures, foundRow(c, &a.Failures[i]))
	}
	for i := range a.Webhooks {
		out.Webhooks = append(out.Webhooks, webhookRow(c, &a.Webhooks[i]))
	}
	return out
}

// emptyOrUnknown returns the sentence for a list without entries.
func emptyOrUnknown(known bool, empty string) string {
	if known {
		return empty
	}
	return "This list is unknown at the moment."
}

// optionalCount formats a count that is nil if it is unknown.
func optionalCount(n *int) string {
	if n == nil {
		return unknownFigure
	}
	return FormatCount(uint64(*n))
}

// appState says whether an application's mail is being held back.
func appState(a *api.ApplicationStatus) State {
	switch {
	case a.Suspensions == nil:
		return State("Unknown/next")
	case len(a.Suspensions) == 0:
		return State("Active/delivered")
	case a.Suspensions[0].Pause: // an administrator's suspension would come first
		return State("Paused/held")
	}
	return State("Suspended/held")
}

// appButtons returns the actions and links of an application's page.
func appButtons(a *api.ApplicationStatus, access AppAccess) (buttons []Button) {
	paused := slices.ContainsFunc(a.Suspensions, func(s api.SiteSuspension) bool { return s.Pause })
	switch {
	case access.Operate && (paused || (access.EndSuspension && len(a.Suspensions) > 0)):
		buttons = append(buttons, Button{Name: "Resume…", To: AppURL(a.Name) + "/resume", Main: true})
	case access.Operate:
		buttons = append(buttons, Button{Name: "Pause…", To: AppURL(a.Name) + "/pause"})
	}
	term := Term("application", a.Name)
	return append(buttons,
		Button{Name: "View messages", To: SearchURL(term)}, Button{Name: "View failed messages", To: SearchURL(term + " is:failed")},
		Button{Name: "Charts", To: ChartsURL("application", a.Name, "day")},
	)
}

// appFigures returns an application's volume of the last day, and the size of its queue.
func appFigures(a *api.ApplicationStatus) []Figure {
	queued := Figure{Label: "Queued messages", Number: unknownFigure}
	if a.Queue != nil {
		queued.Number = FormatCount(a.Queue.Total)
		queued.To = SearchURL(Term("application", a.Name) + " is:open")
	}
	messages := volumeFigure(a, "Messages", "", func(c *api.Counts) uint64 { return c.Messages })
	if a.Volume != nil && a.Volume.Bytes > 0 {
		messages.Small = FormatSize(int64(a.Volume.Bytes))
	}
	return []Figure{
		messages,
		volumeFigure(a, "Recipients", "", func(c *api.Counts) uint64 { return c.Recipients }),
		volumeFigure(a, "Delivered", " is:delivered", func(c *api.Counts) uint64 { return c.Delivered }),
		volumeFigure(a, "Failed", " is:failed", func(c *api.Counts) uint64 { return c.Failed }),
		volumeFigure(a, "Rejections", " is:refused", func(c *api.Counts) uint64 { return c.Rejected }),
		queued,
	}
}

// volumeFigure returns one count of the last day. Unless that is 0, it links to a search with the additional terms.
func volumeFigure(a *api.ApplicationStatus, label, terms string, count func(*api.Counts) uint64) Figure {
	if a.Volume == nil || (a.Partial && count(a.Volume) == 0) {
		return Figure{Label: label, Number: unknownFigure}
	}
	figure := Figure{Label: label, Number: FormatCount(count(a.Volume))}
	if a.Partial {
		figure.Number = "at least " + figure.Number
	}
	if count(a.Volume) > 0 {
		figure.To = SearchURL(Term("application", a.Name) + " since:1d" + terms)
	}
	return figure
}

// figureLink returns the number of a figure, with its link if it has one.
func figureLink(f Figure) Line {
	if f.To == "" {
		return NewLine(f.Number)
	}
	return NewLine(TextLink(f.To, f.Number))
}

// appIssue returns an issue whose explanation can also stand below a headline.
func appIssue(class string, title, explanation Line) Issue {
	return Issue{Class: class, Title: title, Advice: explanation}
}

// appSuspensionIssues returns an issue for an application's suspension, and one for its pause.
func appSuspensionIssues(c Clock, a *api.ApplicationStatus) (all []Issue) {
	for _, s := range a.Suspensions {
		text := NewLine("It has been ", s.State(), " ", describeSuspension(c, s), ". Its mail is accepted, and stays queued.")
		if !s.Pause {
			text = NewLine(text, " Only an operator for all applications can end this suspension.")
		}
		all = append(all, appIssue("held", NewLine(Untrusted(a.Name), " is ", s.State()), text))
	}
	return all
}

// quotaIssues returns an issue for each quota that is used up.
func quotaIssues(a *api.ApplicationStatus) (all []Issue) {
	for _, q := range a.Quotas {
		if q.IsExhausted() {
			title := NewLine(Untrusted(a.Name), " has used up its quota of ", q.Unit)
			all = append(all, appIssue("deferred", title, NewLine("Further mail is deferred until earlier mail has left the period of ", q.Period(), ".")))
		}
	}
	return all
}

// webhookIssues returns an issue for each failing webhook.
func webhookIssues(a *api.ApplicationStatus) (all []Issue) {
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; w.IsFailing() {
			title := NewLine("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing")
			all = append(all, appIssue("failed", title, NewLine(Untrusted(w.Host), ": ", webhookFailure(w))))
		}
	}
	return all
}

// webhookRow returns the table row of a webhook.
func webhookRow(c Clock, w *api.ApplicationWebhook) WebhookRow {
	row := WebhookRow{Name: w.Name, Host: w.Host, Events: strings.Join(w.Events, ", "), Response: decisiveResponse(w), State: State("OK/delivered"), At: "–"}
	switch {
	case w.IsFailing():
		row.State = State("Failing/failed")
	case w.At == nil:
		row.State = State("No events yet/next")
	}
	if w.At != nil {
		row.At = c.At(w.At.Time)
	}
	return row
}

// SuppressionRows returns the table rows of an application's suppressions.
func SuppressionRows(c Clock, application string, all []api.Suppression) (rows []SuppressionRow) {
	for i := range all {
		x := &all[i]
		row := SuppressionRow{Plain: x.Address, Address: NewLine(NameLink(SearchURL(Term("application", application)+" "+x.Address), x.Address)), Since: c.At(x.Since.Time), Until: "–"}
		if x.Reason != "" {
			row.Reason = NewLine(Quoted(x.Reason))
		}
		if x.Until != nil {
			row.Until = c.At(x.Until.Time)
		}
		rows = append(rows, row)
	}
	return rows
}

// webhookStatus summarizes an application's webhooks, naming the first that is failing.
func webhookStatus(a *api.ApplicationStatus) Line {
	switch {
	case a.Webhooks == nil:
		return NewLine(unknownFigure)
	case len(a.Webhooks) == 0:
		return NewLine("none")
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; w.IsFailing() {
			return NewLine(Untrusted(w.Name), ": ", decisiveResponse(w))
		}
	}
	return NewLine(Plural(uint64(len(a.Webhooks)), "webhook, OK", "webhooks, OK"))
}

// webhookFailure says how a webhook fails, and how much is waiting.
func webhookFailure(w *api.ApplicationWebhook) Line {
	events := "Events"
	if w.Waiting > 0 {
		events = "The events of " + Plural(uint64(w.Waiting), "message", "messages") + " are waiting. They"
	}
	response := decisiveResponse(w)
	if response == nil {
		response = NewLine("the events cannot be posted")
	}
	return NewLine(response, ". ", events, " are retried until their history expires.")
}

// decisiveResponse returns the response to a webhook's oldest waiting event or, if there is none, its latest. It may be
// an error that occurred instead.
func decisiveResponse(w *api.ApplicationWebhook) Line {
	response := w.Failure
	if w.Waiting == 0 {
		response = w.LastResponse
	}
	if _, detail, found := strings.Cut(response, ": "); found && !replyCodePattern.MatchString(response) { // no HTTP status
		return NewLine(replyText("", detail))
	}
	if response == "" {
		return nil
	}
	return NewLine(Quoted(response))
}
