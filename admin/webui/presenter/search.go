package presenter

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// SearchPage is the data of the search results page.
type SearchPage struct {
	Headline Line
	Form     SearchForm
	// Error holds a query error or a spelling suggestion.
	Error   Line
	Notes   []Line
	Filters []Filter
	Rows    []SearchRow
	Actions []Button
	// PageLinks links to older results.
	PageLinks    []Button
	Completeness Line
	Help         []Hint
	Refused      ResultList
	Discarded    ResultList
	// Partial holds the messages that match only parts of names.
	Partial ResultList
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
	{"9:30", "", "Mail accepted around that time; other forms are “wed” and “12-16 14:00..15:00”"},
	{`"mailbox is full"`, "", "Words in the subject or in a server’s reply"},
	{"partner.example is:refused", "", "Mail that was rejected during the SMTP session, with the reason"},
	{"from:shop.example -is:delivered since:2d", "", "Filters: to, from, subject, host, reply, client, login, application, api-key, tag, is, since, until. A leading “-” excludes matches"},
}

// searchStates lists the states by their names in queries and in results, in the order of the filters.
var searchStates = []struct{ is, name string }{
	{"due", "due"}, {"sending", "sending"}, {"deferred", "deferred"}, {"in-doubt", "in doubt"}, {"held", "held"}, {"delivered", "delivered"},
	{"failed", "failed"}, {"expired", "expired"}, {"bounced", "bounced"}, {"removed", "removed"},
}

// resultState returns the State for a state name in a search result.
func resultState(name string) State {
	if name == "in doubt" {
		return stateInDoubt
	}
	return StateOf(name)
}

// NewSearchPage builds the results page of a search. canOperate is whether the user can perform actions.
func NewSearchPage(c Clock, query string, s *api.Search, canOperate bool) SearchPage {
	n := uint64(len(s.Messages))
	out := SearchPage{Headline: countPhrase(n, query)}
	switch {
	case n == 0 && s.Cursor == "":
		if len(s.Missing) > 0 {
			out.Headline = NewLine(out.Headline, " so far: some shards did not respond")
		}
	case s.Cursor != "":
		out.Headline = NewLine("The latest ", countPhrase(n, query))
		if n == 0 {
			out.Headline = NewLine(countPhrase(n, query), " so far")
		}
	}
	counts := map[string]int{}
	for i := range s.Messages {
		m := &s.Messages[i]
		counts[m.State]++
		out.Rows = append(out.Rows, foundRow(c, m))
	}
	if len(s.Interpretation) > 0 {
		out.Notes = append(out.Notes, describeInterpretation(c, s.Interpretation))
	}
	out.Filters = stateFilters(query, counts, int(n), s.Cursor != "")
	if n > 0 {
		if canOperate {
			out.Actions = append(out.Actions, Button{Name: "Bulk actions…", To: "/act?q=" + escape(query)})
			if counts["failed"]+counts["expired"]+counts["bounced"] > 0 {
				out.Actions = append(out.Actions, ResendFailedButton(query))
			}
			out.Actions = append(out.Actions, suspendButtons(query)...)
		}
		out.Actions = append(out.Actions, Button{Name: "Export CSV", To: "/messages.csv?q=" + escape(query)})
	}
	if s.Cursor != "" {
		out.PageLinks = append(out.PageLinks, Button{Name: "Show older", To: SearchURL(query) + "&cursor=" + escape(s.Cursor), Main: n == 0})
	}
	out.Completeness = completenessNote(c, s)
	return out
}

// AddPartial adds the messages that match only parts of names, and says how far that search went.
func (f *SearchPage) AddPartial(c Clock, query string, s *api.Search) {
	list := &f.Partial
	for i := range s.Messages {
		list.Rows = append(list.Rows, foundRow(c, &s.Messages[i]))
	}
	if len(s.Missing) > 0 {
		list.Note = NewLine("The search for parts of names is incomplete: ", Untrusted(strings.Join(s.Missing, "; ")), ". ")
	}
	if s.Cursor != "" {
		list.Note = NewLine(list.Note, "Parts of names were searched only in mail accepted ", c.Since(mail.MessageID(s.Cursor).Time()), ". Add a day to search its mail.")
		list.PageLinks = []Button{{Name: "Search older mail for parts of names", To: SearchURL(query) + "&partial=" + escape(s.Cursor)}}
	}
	if n := uint64(len(list.Rows)); n > 0 {
		count := Plural(n, "partial match", "partial matches")
		if len(list.Note) > 0 {
			count += " so far"
		}
		f.Headline = NewLine(f.Headline, ", and ", TextLink("#partial", count))
		if len(f.Rows) == 0 {
			f.Headline = NewLine(count, " for ", Untrusted(query))
		}
	}
}

// suspendButtons returns a button to suspend all mail, including future mail, of each login, application or
// sender in the query.
func suspendButtons(query string) (actions []Button) {
	for word := range strings.FieldsSeq(query) {
		for key, subject := range map[string]string{"login:": "login", "api-key:": "application", "app:": "application", "application:": "application", "from:": "sender"} {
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

// AddSuggestions adds "Did you mean" links for the given queries, and the examples, to a page without results.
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
	f.Help = searchExamples()
}

// LatestMailPage builds the search page for an empty query, from the results of that query.
func LatestMailPage(c Clock, s *api.Search) SearchPage {
	out := NewSearchPage(c, "", s, false) // bulk actions need a query
	out.Notes = nil
	out.Filters = nil
	out.Help = searchExamples()
	if len(s.Messages) > 0 {
		out.Headline = NewLine("Latest mail")
	}
	out.Actions = append([]Button{
		{Name: "In the queue", To: SearchURL("is:open")}, {Name: "Failed in the last 24 hours", To: SearchURL("is:failed since:1d")},
		{Name: "Rejected mail", To: SearchURL("is:refused")}, {Name: "Discarded mail", To: SearchURL("is:discarded")},
	}, out.Actions...)
	return out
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

// stateFilters returns a filter for each state in the results. It omits the counts if there are more results.
func stateFilters(query string, counts map[string]int, total int, more bool) []Filter {
	narrowed := strings.Contains(query, "is:")
	if len(counts) < 2 && !narrowed {
		return nil
	}
	queryWithoutStates := strings.Join(strings.Fields(withoutStates(query)), " ")
	list := []Filter{{Name: "All", To: SearchURL(queryWithoutStates), Current: !narrowed}}
	if !narrowed && !more {
		list[0].Name = "All " + FormatCount(uint64(total))
	}
	for _, state := range searchStates {
		n := counts[state.name]
		if n == 0 {
			continue
		}
		f := Filter{Name: resultState(state.name).Label(), To: SearchURL(strings.TrimSpace(queryWithoutStates + " is:" + state.is)), Current: narrowed}
		if !more {
			f.Name += " " + FormatCount(uint64(n))
		}
		list = append(list, f)
	}
	return list
}

// withoutStates returns query without its "is:" terms.
func withoutStates(query string) string {
	description := strings.Fields(query)
	kept := description[:0]
	for _, w := range description {
		if !strings.HasPrefix(w, "is:") {
			kept = append(kept, w)
		}
	}
	return strings.Join(kept, " ")
}

// foundRow formats one search result.
func foundRow(c Clock, m *api.Found) SearchRow {
	subject := cmp.Or(strings.TrimSpace(m.Subject), "(no subject)")
	r := SearchRow{State: resultState(m.State), At: c.At(m.At.Time), Subject: NewLine(NameLink(MessageURL(string(m.ID)), subject))}
	var to []Piece
	for _, a := range m.To {
		to = append(to, Untrusted(a))
	}
	recipients := joinList(len(to), to)
	if others := m.Recipients - len(to); others > 0 {
		recipients = NewLine(recipients, " and ", FormatCount(uint64(others)), " more")
	}
	from := NewLine(Untrusted(m.From))
	if m.From == "" || m.From == "<>" {
		from = NewLine("Null sender")
	}
	r.Addresses = NewLine(from, " to ", recipients)
	if m.Owner != "" {
		r.Addresses = NewLine(r.Addresses, " · ", Untrusted(m.Owner))
	}
	if note := omittedNote(m.Omitted, m.MoreOmitted); note != nil {
		r.Addresses = NewLine(r.Addresses, " · ", note)
	}
	if m.Reply != "" {
		r.Last = NewLine(replyText("", m.Reply))
		if m.Host != "" {
			r.Last = NewLine(Untrusted(m.Host), ": ", r.Last)
		}
	}
	if note := m.Note(); note != "" {
		r.Reason = NewLine(strings.ToUpper(note[:1]), note[1:])
	}
	if isGreylisting(m.Host, m.Reply) && m.Next != nil {
		r.Reason = NewLine("Greylisted: the server asks new senders to try again later")
	}
	if m.Next != nil && m.Next.After(c.Now) {
		if len(r.Last) > 0 {
			r.Last = NewLine(r.Last, ". ")
		}
		r.Last = NewLine(r.Last, "Next attempt ", c.In(m.Next.Time))
	}
	return r
}

// completenessNote says whether the results are complete and how far back the history goes.
func completenessNote(c Clock, s *api.Search) Line {
	var l Line
	switch {
	case len(s.Missing) > 0:
		l = NewLine("Results may be incomplete: ", Untrusted(strings.Join(s.Missing, "; ")), ".")
	case s.Cursor != "":
		l = NewLine("There may be more results. Choose “Show older” to continue the search.")
	default:
		l = NewLine("All shards responded.")
	}
	if len(s.Interpretation) > 0 {
		l = NewLine(l, " Display names, message bodies and attachments are not searched; subjects and replies match only whole words.")
	}
	if s.Since != nil && !s.Since.IsZero() {
		l = NewLine(l, " The history goes back to ", c.date(s.Since.Time), "; messages completed before then are no longer retained.")
	}
	return l
}
