package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/search/syntax"
)

// Apps is the data of the applications page.
type Apps struct {
	Headline, Detail Line
	// Class selects the color of the headline.
	Class  string
	Issues []Issue
	Rows   []AppRow
	// Unknown says which figures could not be read.
	Unknown []string
}

// AppRow is one application in the list.
type AppRow struct {
	Name, Recipients, Failed, Webhooks Line
	States                             []State
	Quota, Suppressed                  string
}

// App is the data of one application's page.
type App struct {
	Name    Line
	States  []State
	Issues  []Issue
	Actions []Button
	Figures []Figure
	Unknown []string
	Day     *Chart
	// Quotas shows those whose use is known, and UnknownQuotas the others.
	Quotas        []Meter
	UnknownQuotas []Fact
	// Settings is empty if the application has no entry, and Sandbox is nil if it has no sandbox.
	Settings []Fact
	Sandbox  *AppSandbox

	Credentials Credentials
	Webhooks    Webhooks
	// Each list has a sentence that replaces it if it is empty.
	Failures                   []SearchRow
	Suppressions               []SuppressionRow
	NoFailures, NoSuppressions string
	// Others is the number of suppressions that are not listed.
	Others int
}

// AppAccess says what a user may do with an application.
type AppAccess struct {
	User string
	// Operate allows pausing it and ending a pause. EndSuspension also allows ending an administrator's suspension.
	Operate, EndSuspension bool
	AddCredentials         bool
}

// Owns reports whether a pause or suspension is the user's own.
func (u AppAccess) Owns(s api.SiteSuspension) bool { return strings.EqualFold(s.Owner, u.User) }

// MayEnd reports whether the user may end a pause or suspension.
func (u AppAccess) MayEnd(s api.SiteSuspension) bool {
	return u.EndSuspension || (u.Operate && s.Pause)
}

// MayStop reports whether the user can pause or suspend an application, which must have its details.
func (u AppAccess) MayStop(a *api.ApplicationStatus) bool {
	takesUsersPlace := func(s api.SiteSuspension) bool { return s.Pause != u.EndSuspension && !u.Owns(s) && a.SinglePause }
	return u.Operate && !slices.ContainsFunc(a.Suspensions, takesUsersPlace)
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
	out := Apps{Headline: NewLine("Applications"), Unknown: list.Unknown, Issues: applicationIssues(c, list)}
	troubled := uint64(0)
	for i := range list.Applications {
		a := &list.Applications[i]
		issues := appIssues(c, a)
		if needsAttention(issues) {
			troubled++
		}
		out.Rows = append(out.Rows, AppRow{
			Name: NewLine(NameLink(AppURL(a.Name), a.Name)), States: appStates(a, issues), Webhooks: webhookStatus(a),
			Recipients: figureLink(volumeFigure(a, "", "", func(c *api.Counts) uint64 { return c.Recipients })),
			Failed:     figureLink(volumeFigure(a, "", " is:failed", func(c *api.Counts) uint64 { return c.Failed })),
			Suppressed: optionalCount(a.Suppressed), Quota: fullestQuota(a),
		})
	}
	switch {
	case len(out.Rows) == 0 && len(list.Stale) > 0:
		out.Headline = NewLine("The applications are unknown")
	case len(out.Rows) == 0:
		out.Headline = NewLine("No application is declared")
		out.Detail = NewLine("An application is a program or device that sends mail. Give it an entry in the applications section of the ",
			TextLink("/config", "configuration"), " to see its mail here, and to give it a quota and credentials.")
	case troubled > 0:
		out.Headline = NewLine(Plural(troubled, "application needs", "applications need"), " attention")
		out.Class = "deferred"
	}
	return out
}

// NewAppPage builds the page of the only application in list, which must have its details. day is its chart, or nil.
func NewAppPage(c Clock, list *api.ApplicationList, day *api.Chart, access AppAccess) App {
	a := &list.Applications[0]
	out := App{
		Name: NewLine(Untrusted(a.Name)), Issues: appIssues(c, a), Unknown: list.Unknown, Figures: appFigures(a), Day: dayChart(c, "application", day),
		Actions: appButtons(a, access), Suppressions: SuppressionRows(c, a.Name, a.SuppressedRecipients),
		Settings: appSettings(a.Settings), Sandbox: newAppSandbox(c, a), Credentials: newCredentials(c, a, access), Webhooks: newWebhooks(c, a),
		NoFailures:     emptyOrUnknown(a.Failures != nil, "No message of the last 24 hours has failed."),
		NoSuppressions: emptyOrUnknown(a.Suppressed != nil, "No recipients are suppressed."),
	}
	out.States = appStates(a, out.Issues)
	if a.Suppressed != nil {
		out.Others = *a.Suppressed - len(out.Suppressions)
	}
	for _, q := range a.Quotas {
		label := strings.ToUpper(q.Unit[:1]) + q.Unit[1:]
		if q.Used == nil {
			out.UnknownQuotas = append(out.UnknownQuotas, Fact{label, NewLine("The use of ", describeQuota(q), " is unknown.")})
			continue
		}
		out.Quotas = append(out.Quotas, Meter{Label: label, Used: uint64(max(*q.Used, 0)), Limit: uint64(q.Limit), Text: NewLine(describeQuotaUse(q))})
	}
	for i := range a.Failures {
		out.Failures = append(out.Failures, foundRow(c, &a.Failures[i]))
	}
	return out
}

// describeQuota words a quota as "500 messages per 1h".
func describeQuota(q api.Quota) string {
	return Plural(uint64(q.Limit), strings.TrimSuffix(q.Unit, "s"), q.Unit) + " per " + q.Period()
}

// describeQuotaUse words a quota whose use is known as "2 of 500 messages per 1h".
func describeQuotaUse(q api.Quota) string {
	return FormatCount(uint64(max(*q.Used, 0))) + " of " + describeQuota(q)
}

// fullestQuota describes the use of the quota that is closest to its limit.
func fullestQuota(a *api.ApplicationStatus) string {
	switch {
	case len(a.Quotas) == 0:
		return "none"
	case a.HasUnknownQuota():
		return unknownFigure
	}
	share := func(q api.Quota) float64 {
		if q.IsExhausted() { // also a limit of 0
			return 1
		}
		return float64(*q.Used) / float64(q.Limit)
	}
	return describeQuotaUse(slices.MaxFunc(a.Quotas, func(x, y api.Quota) int { return cmp.Compare(share(x), share(y)) }))
}

// maxShownValues limits the values of one setting.
const maxShownValues = 50

// appSettings lists the settings of an entry, with the meaning of those that are not set. s may be nil.
func appSettings(s *api.ApplicationSettings) []Fact {
	if s == nil {
		return nil
	}
	fact := func(label, unset string, values ...string) Fact {
		var pieces []Piece
		for _, value := range values {
			if value != "" {
				pieces = append(pieces, Untrusted(value))
			}
		}
		if len(pieces) == 0 {
			return Fact{label, NewLine(unset)}
		}
		return Fact{label, joinList(maxShownValues, pieces)}
	}
	loginOrigin := "anywhere"
	if len(s.Clients) > 0 {
		loginOrigin = "its clients with a credential, and otherwise anywhere"
	}
	size := "the relay’s general limit"
	if s.MaxBytes > 0 {
		size = FormatSize(s.MaxBytes)
	}
	return []Fact{
		fact("Clients", "none", s.Clients...), fact("Logins", "none", s.Users...), fact("May log in from", loginOrigin, s.OnlyFrom...),
		fact("May send as", "any sender", s.Senders...), fact("May send to", "any recipient", s.RecipientDomains...),
		fact("Largest message", size), fact("Router", "the same as for other mail", s.Router),
		fact("Viewers", "none", s.Viewers...), fact("Operators", "none", s.Operators...), fact("Alerts also go to", "nobody", s.Contacts...),
	}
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

// appButtons returns the actions and links of an application's page.
func appButtons(a *api.ApplicationStatus, access AppAccess) (buttons []Button) {
	if slices.ContainsFunc(a.Suspensions, access.MayEnd) {
		buttons = append(buttons, Button{Name: "Resume…", To: AppURL(a.Name) + "/resume", Main: true})
	}
	switch {
	case !access.MayStop(a):
	case access.EndSuspension:
		buttons = append(buttons, Button{Name: "Suspend…", To: AppURL(a.Name) + "/pause"})
	default:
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
		volumeFigure(a, "Rejected", " is:refused", func(c *api.Counts) uint64 { return c.Rejected }),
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
		figure.To = SearchURL(countedMailQuery(a) + terms)
	}
	return figure
}

// withoutGenerated excludes the bounces that belong to an application, but are counted as the relay's mail.
const withoutGenerated = "-is:" + syntax.Generated

// countedMailQuery returns the search for the mail that an application's volume counts.
func countedMailQuery(a *api.ApplicationStatus) string {
	since := "1d"
	if a.Since != nil {
		since = a.Since.UTC().Format(time.RFC3339)
	}
	return Term("application", a.Name) + " " + withoutGenerated + " since:" + since
}

// figureLink returns the number of a figure, with its link if it has one.
func figureLink(f Figure) Line {
	if f.To == "" {
		return NewLine(f.Number)
	}
	return NewLine(TextLink(f.To, f.Number))
}

// SuppressionRows returns the table rows of an application's suppressions.
func SuppressionRows(c Clock, application string, all []api.Suppression) (rows []SuppressionRow) {
	for i := range all {
		x := &all[i]
		row := SuppressionRow{
			Plain: x.Address, Address: NewLine(NameLink(SearchURL(Term("application", application)+" "+x.Address), x.Address)),
			Since: c.At(x.Since.Time), Until: "–",
		}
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
