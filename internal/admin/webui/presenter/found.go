package presenter

import (
	"cmp"
	"strings"

	"quorumta/internal/admin/api"
)

// Found is what a search has found, for its page.
type Found struct {
	Headline Line
	// Mistake says what in the query cannot be understood, or was meant.
	Mistake Line
	Notes   []Line
	Filters []Filter
	Rows    []FoundRow
	Acts    []Button
	// On leads to older ones.
	On       []Button
	Complete Line
	Help     []Hint
	Refused  Refused
}

// Filter narrows what was found by its state.
type Filter struct {
	Name, To string
	Here     bool
}

// FoundRow is a message in a list.
type FoundRow struct {
	State              State
	At                 string
	Subject, Who, Last Line
	// Why stands below the last answer.
	Why Line
}

// Button leads to an act, or to another page.
type Button struct {
	Name, To    string
	Main, Grave bool
	// ID is the message that is acted on at once, without a page before.
	ID string
}

// Hint is something that can be typed.
type Hint struct{ Typed, To, Finds string }

// hints are for who has typed nothing yet.
var hints = []Hint{
	{"maria@campus.example", "", "Sender or recipient address, including the address before alias expansion"},
	{"campus.example", "", "Domain or host name"},
	{"192.0.2.14", "", "IP address of a client or next hop"},
	{"<inv-2217@shop.example>", "", "Message-ID header; you can also enter a queue ID"},
	{"9:30", "", "Mail accepted around that time; other forms are “wed” and “12-16 14:00..15:00”"},
	{`"mailbox is full"`, "", "Words in the subject or in a server’s reply"},
	{"partner.example is:refused", "", "Mail that was rejected during the SMTP session, with the reason"},
	{"from:shop.example -is:delivered since:2d", "", "Filters: to, from, subject, host, reply, client, login, app, tag, is, since, until. A leading “-” excludes matches"},
}

// found are the states as searches and their answers have them, in the order of filters.
var found = []struct{ is, name string }{
	{"due", "due"}, {"sending", "sending"}, {"deferred", "deferred"}, {"in-doubt", "in doubt"}, {"held", "held"}, {"delivered", "delivered"},
	{"failed", "failed"}, {"expired", "expired"}, {"bounced", "bounced"}, {"removed", "removed"},
}

// stateFound is a state as a search says it.
func stateFound(name string) State {
	if name == "in doubt" {
		return doubtful
	}
	return StateOf(name)
}

// FoundOf tells what was found by a query. may: the reader may act.
func FoundOf(c Clock, query string, s *api.Search, may bool) Found {
	n := uint64(len(s.Messages))
	out := Found{Headline: these(n, query)}
	switch {
	case n == 0 && s.Cursor == "":
		if len(s.Missing) > 0 {
			out.Headline = Of(out.Headline, " so far: some shards did not respond")
		}
	case s.Cursor != "":
		out.Headline = Of("The latest ", these(n, query))
		if n == 0 {
			out.Headline = Of(these(n, query), " so far")
		}
	}
	counts := map[string]int{}
	for i := range s.Messages {
		m := &s.Messages[i]
		counts[m.State]++
		out.Rows = append(out.Rows, row(c, m))
	}
	if len(s.Understood) > 0 {
		out.Notes = append(out.Notes, Of("Searched for: ", Named(strings.Join(s.Understood, "; "))))
	}
	out.Filters = filters(query, counts, int(n), s.Cursor != "")
	if n > 0 {
		if may {
			out.Acts = append(out.Acts, Button{Name: "Bulk actions…", To: "/act?q=" + escape(query)})
			out.Acts = append(out.Acts, suspends(query)...)
		}
		out.Acts = append(out.Acts, Button{Name: "Export CSV", To: "/messages.csv?q=" + escape(query)})
	}
	if s.Cursor != "" {
		out.On = append(out.On, Button{Name: "Show older", To: SearchURL(query) + "&cursor=" + escape(s.Cursor), Main: n == 0})
	}
	out.Complete = complete(c, s)
	return out
}

// suspends leads to having all mail of a login or a sender wait that was looked for: what comes later,
// too.
func suspends(query string) (acts []Button) {
	for _, word := range strings.Fields(query) {
		for key, subject := range map[string]string{"login:": "login", "app:": "login", "from:": "sender"} {
			name, ok := strings.CutPrefix(word, key)
			if ok && subject == "sender" {
				ok = strings.ContainsAny(name, "@.") // the null sender, and what stands before an @, cannot be suspended
			}
			if ok && name != "" && !strings.Contains(name, `"`) {
				acts = append(acts, Button{Name: "Suspend all mail from " + Visible(name) + "…", To: OrderURL(subject, name, "suspend")})
			}
		}
	}
	return acts
}

// Meant proposes other searches.
func (f *Found) Meant(queries []string) {
	var all []Piece
	for _, q := range queries {
		all = append(all, Leading(SearchURL(q), q))
	}
	if len(all) > 0 {
		f.Mistake = Of("Did you mean ", list(len(all), all), "?")
	}
}

// Unsearched is the page before anything was typed, and after a mistake.
func Unsearched(headline, mistake string) Found {
	out := Found{Headline: Of(headline), Help: make([]Hint, len(hints)), Acts: []Button{
		{Name: "Last hour", To: SearchURL("since:1h")}, {Name: "In the queue", To: SearchURL("is:open")}, {Name: "Failed in the last 24 hours", To: SearchURL("is:failed since:1d")},
		{Name: "Rejected mail", To: SearchURL("is:refused")},
	}}
	if mistake != "" {
		out.Mistake = Of(Named(mistake))
	}
	copy(out.Help, hints)
	for i := range out.Help {
		out.Help[i].To = SearchURL(out.Help[i].Typed)
	}
	return out
}

// filters are links to the states that occur. Where more is to come their numbers say little.
func filters(query string, counts map[string]int, all int, more bool) []Filter {
	narrowed := strings.Contains(query, "is:")
	if len(counts) < 2 && !narrowed {
		return nil
	}
	bare := strings.Join(strings.Fields(without(query)), " ")
	list := []Filter{{Name: "All", To: SearchURL(bare), Here: !narrowed}}
	if !narrowed && !more {
		list[0].Name = "All " + Count(uint64(all))
	}
	for _, state := range found {
		n := counts[state.name]
		if n == 0 {
			continue
		}
		f := Filter{Name: stateFound(state.name).Word(), To: SearchURL(strings.TrimSpace(bare + " is:" + state.is)), Here: narrowed}
		if !more {
			f.Name += " " + Count(uint64(n))
		}
		list = append(list, f)
	}
	return list
}

// without is a query but for what it says of states.
func without(query string) string {
	words := strings.Fields(query)
	kept := words[:0]
	for _, w := range words {
		if !strings.HasPrefix(w, "is:") {
			kept = append(kept, w)
		}
	}
	return strings.Join(kept, " ")
}

func row(c Clock, m *api.Found) FoundRow {
	subject := cmp.Or(strings.TrimSpace(m.Subject), "(no subject)")
	r := FoundRow{State: stateFound(m.State), At: c.At(m.At.Time), Subject: Of(Leading(MessageURL(string(m.ID)), subject))}
	var to []Piece
	for _, a := range m.To {
		to = append(to, Named(a))
	}
	who := list(len(to), to)
	if others := m.Recipients - len(to); others > 0 {
		who = Of(who, " and ", Count(uint64(others)), " more")
	}
	from := Of(Named(m.From))
	if m.From == "" || m.From == "<>" {
		from = Of("Null sender")
	}
	r.Who = Of(from, " to ", who)
	if m.Reply != "" {
		r.Last = Of(replyText("", m.Reply))
		if m.Host != "" {
			r.Last = Of(Named(m.Host), ": ", r.Last)
		}
	}
	if m.Next != nil && m.Next.After(c.Now) {
		if len(r.Last) > 0 {
			r.Last = Of(r.Last, ". ")
		}
		r.Last = Of(r.Last, "Next attempt ", c.In(m.Next.Time))
	}
	return r
}

// complete says whether that is all there is.
func complete(c Clock, s *api.Search) Line {
	var l Line
	switch {
	case len(s.Missing) > 0:
		l = Of("Results may be incomplete: ", Named(strings.Join(s.Missing, "; ")), ".")
	case s.Cursor != "":
		l = Of("There may be more results. Choose “Show older” to continue the search.")
	default:
		l = Of("The search is complete: all shards responded.")
	}
	if s.Since != nil && !s.Since.IsZero() {
		l = Of(l, " The history goes back to ", s.Since.In(c.Zone).Format("2 January"), "; messages completed before then are no longer retained.")
	}
	return l
}
