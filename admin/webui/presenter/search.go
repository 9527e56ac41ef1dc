package presenter

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
	"quorumta/mail"
	"quorumta/queue/summary"
)

// SearchPage is the data of the search results page.
type SearchPage struct {
	Headline Line
	Form     SearchForm
	// Error holds a query error or a spelling suggestion.
	Error   Line
	Notes   []Line
	Filters []Filter
	// Actions apply to all results, and RowActions to the selected rows.
	Actions, RowActions []Button
	Query               string
	Rows                []SearchRow
	// PageLinks links to older results.
	PageLinks []Button
	// Gaps says why results may be missing, and Scope what was searched.
	Gaps  []string
	Scope Line
	Help  []Hint
}

// Filter is a link that narrows a list. Here marks the active one.
type Filter struct {
	Name, To string
	Current  bool
}

// SearchRow is one message or rejection in a list.
type SearchRow struct {
	State                    State
	At                       string
	Subject, Addresses, Last Line
	// Pick, if set, is the message ID with which the row can be selected for an action.
	Pick string
	// Reason is shown below the last reply.
	Reason Line
}

// Button links to an action or another page.
type Button struct {
	Name        string `json:"Name"`
	To          string `json:"To"`
	Main        bool   `json:"Main"`
	Destructive bool   `json:"Destructive"`
	// ID, if set, is a message that the button acts on without confirmation.
	ID string `json:"ID"`
}

// Hint is an example query.
type Hint struct{ Query, To, Description string }

// hints are shown below the latest mail and with an invalid query.
var hints = []Hint{
	{"maria@campus.example", "", "Sender or recipient address, including the address before alias expansion"},
	{"campus yesterday 12:00..18:00", "", "Part of a name, and a period"},
	{"campus.example", "", "Domain or host name"},
	{"192.0.2.14", "", "IP address of a client or next hop"},
	{"<inv-2217@shop.example>", "", "Message-ID header; you can also enter a queue ID"},
	{"9:30", "", "Mail accepted around that time; other forms are “3pm”, “this morning”, “wed” and “12-16 14:00..15:00”"},
	{`"mailbox is full"`, "", "Words in the subject or in a server’s reply"},
	{"partner.example is:refused", "", "Mail that the relay did not accept, with the reason"},
	{"from:shop.example -is:delivered since:2d", "", "Filters: to, from, subject, host, reply, client, login, application, api-key, tag, is, since, until. A leading “-” excludes matches"},
}

// NewSearchPage builds the results page of a search. canOperate reports whether the user can act on an application's mail.
func NewSearchPage(c Clock, r *SearchResults, canOperate func(application string) bool) SearchPage {
	shown, next := r.page()
	out := SearchPage{Headline: r.headline(), Query: r.Query, Gaps: r.gaps(), Scope: r.describeScope(c)}
	var selectable []*api.Found
	for _, x := range shown {
		if x.record != nil {
			out.Rows = append(out.Rows, rejectionRow(c, x.record))
			continue
		}
		row := foundRow(c, x.message)
		if x.isPartial {
			row.Addresses = NewLine(row.Addresses, " · partial match")
		}
		if canOperate(x.message.Owner) && (IsQueued(x.message) || x.message.State.HasFailed()) {
			row.Pick = Pick{ID: x.message.ID, Partial: x.isPartial}.String()
			selectable = append(selectable, x.message)
		}
		out.Rows = append(out.Rows, row)
	}
	out.RowActions = rowActions(selectable)
	out.Actions = r.actions(canOperate)
	out.Filters = r.filters(r.At.Cursor == "" && next.Cursor == "")
	if len(r.Exact.Interpretation) > 0 && r.Query != queueQuery {
		out.Notes = append(out.Notes, NewLine(describeInterpretation(c, r.Exact.Interpretation), "."))
	}
	if next.Before > r.At.Before && r.Query != "" && r.At.Cursor+next.Cursor != "" {
		out.Notes = append(out.Notes, NewLine("This page shows messages ", FormatCount(uint64(r.At.Before+1)), " to ", FormatCount(uint64(next.Before)), "."))
	}
	if next.Cursor != "" {
		out.PageLinks = append(out.PageLinks, Button{Name: "Show older", To: next.pageURL(r.Query), Main: len(shown) == 0})
	}
	out.continuePartial(c, r, next)
	if r.Query == "" {
		out.Help = searchExamples()
	}
	return out
}

// continuePartial says how far the search for partial matches went, if it has not reached the next page.
func (f *SearchPage) continuePartial(c Clock, r *SearchResults, next Position) {
	reached, err := mail.ParseMessageID(r.Partial.Cursor)
	if r.Partial.Cursor == "" || (err == nil && next.Cursor != "" && reached <= next.below) {
		return
	}
	period := "recently"
	if err == nil {
		period = c.Since(reached.Time())
	}
	f.Scope = NewLine("Parts of names were searched only in mail accepted ", period, ". Add a day to search its mail. ", f.Scope)
	older := r.At
	older.partial = r.Partial.Cursor
	f.PageLinks = append(f.PageLinks, Button{Name: "Search older mail for parts of names", To: older.pageURL(r.Query)})
}

// IsQueued reports whether a search result has a matching recipient in the queue.
func IsQueued(m *api.Found) bool { return m.Queued || m.State.IsQueued() }

// Pick is a message that is selected for an action.
type Pick struct {
	ID mail.MessageID
	// Partial is set if the search has matched only parts of its names.
	Partial bool
}

// partialMark ends the text form of a partial Pick.
const partialMark = "~"

// String returns the text form, which forms carry.
func (p Pick) String() string {
	if p.Partial {
		return string(p.ID) + partialMark
	}
	return string(p.ID)
}

// ParsePicks parses text forms that are separated by spaces, and omits repetitions.
func ParsePicks(text string) (all []Pick) {
	seen := map[string]bool{}
	for word := range strings.FieldsSeq(text) {
		id, partial := strings.CutSuffix(word, partialMark)
		if !seen[id] {
			seen[id] = true
			all = append(all, Pick{ID: mail.MessageID(id), Partial: partial})
		}
	}
	return all
}

// rowActions returns the buttons of the actions that apply to at least one of the messages.
func rowActions(messages []*api.Found) (buttons []Button) {
	isHeld := func(m *api.Found) bool { return m.State == summary.Held || slices.Contains(m.States, summary.Held) }
	isMoving := func(m *api.Found) bool { return IsQueued(m) && m.State != summary.Held }
	for _, action := range []struct {
		button  Button
		applies func(*api.Found) bool
	}{
		{Button{Name: "Retry…", To: "/act/retry"}, isMoving},
		{Button{Name: "Hold…", To: "/act/hold"}, isMoving},
		{Button{Name: "Release…", To: "/act/release"}, isHeld},
		{Button{Name: "Reroute…", To: "/act/reroute"}, IsQueued},
		{Button{Name: "Resend…", To: "/retained/resend-failed"}, func(m *api.Found) bool { return m.State.HasFailed() }},
		{Button{Name: "Bounce…", To: "/act/bounce", Destructive: true}, func(m *api.Found) bool { return IsQueued(m) && !isNullSender(m.From) }},
		{Button{Name: "Remove…", To: "/act/remove", Destructive: true}, IsQueued},
	} {
		if slices.ContainsFunc(messages, action.applies) {
			buttons = append(buttons, action.button)
		}
	}
	return buttons
}

// maxSuspendButtons is the number of senders that a search for a part of their names offers to suspend.
const maxSuspendButtons = 3

// actions returns the buttons that apply to all results of a search.
func (r *SearchResults) actions(canOperate func(application string) bool) (buttons []Button) {
	isOperable := func(m api.Found) bool { return canOperate(m.Owner) }
	offersAction := func(s *api.Search) bool {
		return r.Query != "" && slices.ContainsFunc(s.Messages, func(m api.Found) bool {
			return isOperable(m) && (IsQueued(&m) || m.State.HasFailed() || s.Cursor != "")
		})
	}
	all := "/act?q=" + escape(r.Query)
	if offersAction(&r.Exact) {
		buttons = append(buttons, Button{Name: "Act on all matches…", To: all})
	}
	if offersAction(&r.Partial) {
		name := "Act on all partial matches…"
		if len(buttons) > 0 {
			buttons[0].Name = "Act on exact matches…"
			name = "Act on exact and partial matches…"
		}
		buttons = append(buttons, Button{Name: name, To: all + "&partial=1"})
	}
	if found := slices.Concat(r.Exact.Messages, r.Partial.Messages); slices.ContainsFunc(found, isOperable) {
		buttons = append(buttons, suspendButtons(r.suspensionQuery(found))...)
	}
	buttons = append(buttons, r.recordActions()...)
	if len(r.Exact.Messages) > 0 || (r.Exact.OnlyRejected && !r.IsEmpty()) {
		buttons = append(buttons, Button{Name: "Export CSV", To: "/messages.csv?q=" + escape(r.Query)})
	}
	return buttons
}

// suspensionQuery returns the terms that name the mail to suspend. If the query's sender is no whole address or domain,
// these are the senders that it has found.
func (r *SearchResults) suspensionQuery(found []api.Found) string {
	if !strings.Contains(" "+r.Query, " from:") || (len(r.Exact.Messages) > 0 && len(suspendButtons(r.Query)) > 0) {
		return r.Query
	}
	senders := map[string]bool{}
	for i := range found {
		senders[Term("from", found[i].From)] = true
	}
	if len(senders) > maxSuspendButtons {
		return ""
	}
	return strings.Join(slices.Sorted(maps.Keys(senders)), " ")
}

// suspendButtons returns a button to suspend all mail, including future mail, of each login, application or
// sender in the query.
func suspendButtons(query string) (actions []Button) {
	for word := range strings.FieldsSeq(query) {
		for key, subject := range map[string]string{
			"login:": "login", "api-key:": "application", "app:": "application", "application:": "application", "from:": "sender",
		} {
			name, ok := strings.CutPrefix(word, key)
			if ok && subject == "sender" {
				ok = strings.ContainsAny(name, "@.") // the null sender and bare local parts cannot be suspended
			}
			if ok && name != "" && !strings.Contains(name, `"`) {
				actions = append(actions, Button{Name: "Suspend all mail from " + RevealHidden(name) + "…", To: SuspensionURL(subject, name, "suspend")})
			}
		}
	}
	return actions
}

// AddSuggestions adds "Did you mean" links for the given queries, and the examples if the page has no results.
func (f *SearchPage) AddSuggestions(queries []string) {
	var all Line
	for i, q := range queries {
		if i > 0 {
			all = NewLine(all, " or ")
		}
		all = append(all, NameLink(SearchURL(q), q))
	}
	if len(all) > 0 {
		f.Error = NewLine(f.Error, " Did you mean ", all, "?")
	}
	if len(f.Rows) == 0 && f.Query != queueQuery {
		f.Help = searchExamples()
	}
}

// InvalidSearchPage builds the search page for an invalid query.
func InvalidSearchPage(errorText string) SearchPage {
	return SearchPage{Headline: NewLine("Invalid search"), Error: NewLine(Untrusted(errorText)), Help: searchExamples()}
}

// searchExamples returns the hints with their links.
func searchExamples() []Hint {
	all := slices.Clone(hints)
	for i := range all {
		all[i].To = SearchURL(all[i].Query)
	}
	return all
}

// foundRow formats one search result.
func foundRow(c Clock, m *api.Found) SearchRow {
	subject := cmp.Or(strings.TrimSpace(m.Subject), "(no subject)")
	r := SearchRow{State: displayOf(m.State).state, At: c.At(m.At.Time), Subject: NewLine(NameLink(MessageURL(string(m.ID)), subject))}
	var to []Piece
	for _, a := range m.To {
		to = append(to, Untrusted(a))
	}
	recipients := joinList(len(to), to)
	if others := m.Recipients - len(to); others > 0 {
		recipients = NewLine(recipients, " and ", FormatCount(uint64(others)), " more")
	}
	from := NewLine(Untrusted(m.From))
	if isNullSender(m.From) {
		from = NewLine(noSender)
	}
	r.Addresses = NewLine(from, " to ", recipients)
	if m.Owner != "" {
		r.Addresses = NewLine(r.Addresses, " · ", describeOwner(m.Owner))
	}
	if note := omittedNote(m.Omitted, m.MoreOmitted); note != nil {
		r.Addresses = NewLine(r.Addresses, " · ", note)
	}
	if m.Reply != "" {
		r.Last = NewLine(replyWords(m.Reply))
		if m.Host != "" {
			r.Last = NewLine(Untrusted(m.Host), ": ", r.Last)
		}
	}
	if isGreylisting(m.Host, m.Reply) && m.Next != nil {
		r.Reason = NewLine("Greylisted: the server asks new senders to try again later")
	}
	for _, note := range []string{m.Explanation(), m.Note()} {
		if note != "" {
			r.Reason = NewLine(endSentence(r.Reason), Untrusted(strings.ToUpper(note[:1])+note[1:]))
		}
	}
	if m.Next != nil && m.Next.After(c.Now) {
		if len(r.Last) > 0 {
			r.Last = NewLine(r.Last, ". ")
		}
		r.Last = NewLine(r.Last, "Next attempt ", c.In(m.Next.Time))
	}
	return r
}

// noSender stands for the null sender in a list.
const noSender = "No sender address"

// isNullSender reports whether an envelope sender is the null sender.
func isNullSender(from string) bool { return from == "" || from == "<>" }

// describeOwner names the application that a message belongs to.
func describeOwner(application string) Line {
	if application == mail.RelayApplication().String() {
		return NewLine("generated by the relay")
	}
	return NewLine(Untrusted(application))
}

// replyCodes matches the basic and enhanced status codes at the start of a reply, and those of its further lines.
var replyCodes = lazyregexp.New(`^[2-5]\d\d[- ](?:[245]\.\d+\.\d+ )?|\b[245]\d\d[- ][245]\.\d+\.\d+ `)

// replyWords is like replyText, but omits the reply's codes, which a message's history shows.
func replyWords(reply string) any {
	if words := replyCodes.ReplaceAllString(reply, ""); words != "" && replyCodePattern.MatchString(reply) {
		return Quoted(words)
	}
	return replyText("", reply)
}

// MessageRows formats messages as the rows of a list.
func MessageRows(c Clock, messages []api.Found) (rows []SearchRow) {
	for i := range messages {
		rows = append(rows, foundRow(c, &messages[i]))
	}
	return rows
}
