package presenter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// Known is what an overview is made of. A part that could not be had is nil.
type Known struct {
	// May: the reader may act.
	May    bool
	Status *api.Status
	Totals *api.Totals
	Sites  Everywhere
	// Backlog is where mail waits, Day what came and went in the last 24 hours.
	Backlog *api.Backlog
	Day     *api.Chart
	// Held are some of the messages that somebody holds, Doubts those in doubt.
	Held, Doubts *api.Search
}

// Overview is what its page says.
type Overview struct {
	Headline Line
	Todo     []Todo
	// Notes say what is missing.
	Notes   []Line
	Figures []Figure
	Waiting []WaitingRow
	// Nowhere stands in the place of rows where there are none.
	Nowhere  string
	Day      *Chart
	Outcomes []Outcome
	Nodes    []Node
	// Stop says whether a node may be stopped.
	Stop Line
}

// Figure is a number with its word.
type Figure struct{ Word, Number, Small, To string }

// WaitingRow is a row of where mail waits.
type WaitingRow struct {
	Name                     Line
	Recipients, Oldest, Next string
	Reply                    Line
}

// Outcome is a sentence about how much went well, or not.
type Outcome struct {
	State State
	Text  Line
}

// fewSites are how many rows there are of where mail waits, and of sites that need somebody.
const fewSites = 5

// OverviewOf tells whether mail is all right.
func OverviewOf(c Clock, k *Known) Overview {
	o := Overview{Todo: todo(c, k)}
	o.Headline = headline(k, len(o.Todo))
	if k.Status != nil {
		o.Nodes = NodesOf(c, k.Status)
		o.Stop = Of(ClusterOf(c, k.Status, false).Headline, ". ", To("/cluster", "View cluster"))
	}
	if t := k.Totals; t != nil {
		o.Figures = []Figure{
			{"Messages in the queue", Count(t.Total), "", SearchURL("is:open")}, {"Deferred", Count(t.Deferred), "", SearchURL("is:deferred")},
			{"Being sent", Count(t.InFlight), "", SearchURL("is:sending")}, {"Due now", Count(t.Due), "", SearchURL("is:due")}, {"Held", Count(t.Held), "", SearchURL("is:held")},
		}
	}
	o.Notes = missing(k)
	o.Waiting, o.Nowhere = waitingAt(c, k.Backlog)
	o.Day, o.Outcomes = day(c, "", k.Day), outcomes(k.Day)
	return o
}

// waitingAt are rows of where mail waits, or a sentence in their place.
func waitingAt(c Clock, b *api.Backlog) (rows []WaitingRow, nowhere string) {
	if b == nil {
		return nil, "Counting queued mail…"
	}
	for i, w := range b.Domains {
		if i == fewSites && len(b.Domains) > fewSites+1 {
			rows = append(rows, rest(c, b))
			break
		}
		rows = append(rows, WaitingRow{
			Name: Of(Leading(SiteURL(w.Domain), w.Domain)), Recipients: Count(uint64(w.Recipients)), Oldest: c.Ago(w.Oldest.Time), Next: c.when(w.Next), Reply: replied(w.Reply),
		})
	}
	switch {
	case len(b.Missing) > 0:
		nowhere = "Results may be incomplete: " + Visible(strings.Join(b.Missing, "; "))
	case len(rows) == 0:
		nowhere = "No mail is waiting."
	}
	return rows, strings.TrimSpace(nowhere + counted(c, b).String())
}

// rest is a row for all domains that have none of their own.
func rest(c Clock, b *api.Backlog) WaitingRow {
	n, oldest := 0, c.Now
	var next *api.Time
	for _, w := range b.Domains[fewSites:] {
		n += w.Recipients
		if w.Oldest.Before(oldest) {
			oldest = w.Oldest.Time
		}
		next = earlier(next, w.Next)
	}
	return WaitingRow{
		Name:       Of(To(SearchURL("is:open"), fmt.Sprintf("%d more domains", max(b.Count, len(b.Domains))-fewSites))),
		Recipients: Count(uint64(n)), Oldest: c.Ago(oldest), Next: c.when(next),
	}
}

// when is a time that may be missing, or over.
func (c Clock) when(t *api.Time) string {
	switch {
	case t == nil:
		return "–"
	case !t.After(c.Now):
		return "now"
	}
	return c.In(t.Time)
}

func replied(reply string) Line {
	if reply == "" {
		return nil
	}
	return Of(replyText("", reply))
}

// headline answers: is mail all right? It flows where each shard has a leader and nothing is
// due for long.
func headline(k *Known, todo int) Line {
	if k.Status == nil {
		return Of("Mail status is unknown: the cluster is not responding")
	}
	var stuck, gone []Piece
	led, alone := 0, 0
	for _, s := range k.Status.Shards {
		if s.Leader == "" {
			stuck = append(stuck, Piece{Text: fmt.Sprint(s.ID)})
		} else {
			led++
		}
		if s.OneZone {
			alone++
		}
	}
	for _, n := range k.Status.Nodes {
		if !n.Alive {
			gone = append(gone, Piece{Text: n.Name})
		}
	}
	late := slices.ContainsFunc(k.Status.Alarms, func(a api.Alarm) bool { return a.Name == "QuorumtaMailDoesNotMove" })
	switch {
	case led == 0:
		return Of("The cluster is not accepting mail", causes(gone))
	case len(stuck) == 1:
		return Of("Mail in shard ", stuck[0], " is delayed", causes(gone))
	case len(stuck) > 1:
		return Of("Mail in shards ", list(9, stuck), " is delayed", causes(gone))
	case alone == led:
		return Of("The cluster is not accepting new mail: it cannot replicate to a second zone")
	case late:
		return Of("Mail is being accepted, but delivery is stalled")
	case todo == 0:
		return Of("Mail is flowing.")
	case todo == 1:
		return Of("Mail is flowing. 1 issue needs attention.")
	}
	return Of("Mail is flowing. ", todo, " issues need attention.")
}

func causes(gone []Piece) Line {
	switch len(gone) {
	case 0:
		return nil
	case 1:
		return Of(": ", gone[0], " is down")
	}
	return Of(": ", list(9, gone), " are down")
}

// todo is what needs somebody: lost safety, sites that fail, what is in doubt, what is held.
func todo(c Clock, k *Known) (all []Todo) {
	if k.Status != nil {
		for _, a := range k.Status.Alarms {
			if slices.Contains([]string{"QuorumtaNextHostAway", "QuorumtaSiteFails", "QuorumtaMailIsOld"}, a.Name) {
				continue // its site is told below
			}
			t := alarmed(c, k.Status, &a)
			t.Text, t.Link = Of(t.Text, " ", t.Do), Of(To("/cluster", "View cluster"))
			all = append(all, t)
		}
	}
	all = append(all, failing(c, k.Sites.together(), k.Backlog, k.May)...)
	if d := k.Doubts; d != nil && len(d.Messages) > 0 {
		all = append(all, Todo{
			Class: "doubt", What: Of(some(d), " in doubt"), Text: Of(": a node stopped during delivery, so the outcome is unknown. Another attempt may create duplicates."),
			Link: Of(To(SearchURL("is:in-doubt"), "Review messages")),
		})
	}
	if h := k.Held; h != nil && len(h.Messages) > 0 {
		t := Todo{Class: "held", What: Of(some(h), " on hold"), Text: Of("."), Link: Of(To(SearchURL("is:held"), "View messages"))}
		if h.Cursor == "" {
			t.Text = Of(". ", heldSince(c, h))
		} else if k.Totals != nil && k.Totals.Held > 1 { // the search has not seen all
			t.What = Of(Messages(k.Totals.Held), " are on hold")
		}
		all = append(all, t)
	}
	return all
}

// heldSince says how old what is held is.
func heldSince(c Clock, h *api.Search) string {
	came := h.Messages[len(h.Messages)-1].At.Time
	if len(h.Messages) == 1 {
		return "It was accepted " + c.In(came) + "."
	}
	return "The oldest was accepted " + c.In(came) + "."
}

// some counts what was found: "2 messages are", "more than 100 messages are".
func some(s *api.Search) string {
	n := uint64(len(s.Messages))
	switch {
	case s.Cursor != "":
		return "More than " + Messages(n) + " are"
	case n == 1:
		return "1 message is"
	}
	return Messages(n) + " are"
}

// calledBy is the domain whose mail a site fails to take, where it is one alone: people know it, and
// not its hosts.
func calledBy(s *api.Site, b *api.Backlog) (domain string) {
	if b == nil {
		return ""
	}
	for _, w := range b.Domains {
		if w.Reply == "" || !slices.Contains(s.Hosts, w.Host) || !strings.HasSuffix(s.Why, w.Reply) {
			continue
		}
		if domain != "" {
			return ""
		}
		domain = w.Domain
	}
	return domain
}

// failing are sites that take nothing, those with most mail first. may: the reader may act.
func failing(c Clock, s *api.Sites, b *api.Backlog, may bool) (all []Todo) {
	known := s.Sites
	sites := slices.DeleteFunc(slices.Clone(known), func(s api.Site) bool { return !fails(&s) })
	slices.SortStableFunc(sites, func(a, b api.Site) int { return cmp.Compare(b.Waiting, a.Waiting) })
	for i, s := range sites {
		if i == fewSites {
			all = append(all, Todo{Class: "deferred", What: Of(Count(uint64(len(sites)-i)), " more destinations are failing"), Text: Of("."), Link: Of(To("/sites", "View destinations"))})
			break
		}
		name, page := SiteName(s.Key, s.Hosts), sitePage(s.Key, s.Hosts)
		if domain := calledBy(&s, b); domain != "" {
			name, page = domain, SiteURL(domain)
		}
		t := Todo{Class: "deferred", What: Of(Named(name), " ", refuses(s.Why)), Link: Of(To(page, "View destination"))}
		if s.Failing != nil {
			t.Text = Of(" (", c.Since(s.Failing.Time), ")")
		}
		t.Text = Of(t.Text, ". ")
		switch n := waitsAt(&s, known, b); {
		case n > 0:
			t.Text = Of(t.Text, "Mail for ", Some(n, "recipient", "recipients"), " is queued. ")
		case s.Waiting == 1:
			t.Text = Of(t.Text, "1 message is queued. ")
		case s.Waiting > 1:
			t.Text = Of(t.Text, "At least ", Messages(uint64(s.Waiting)), " are queued. ") // a node knows just those that are next in line
		}
		if s.Suspended != nil {
			t.Text = Of(t.Text, "Next attempt ", c.In(s.Suspended.Time), ".")
		}
		all = append(all, t)
	}
	for _, o := range s.Orders {
		t := Todo{Class: "held", What: Of(cmp.Or(whose[o.Subject].words, "Mail to destination "), Named(o.Name), " has been suspended"), Text: Of(" by ", Named(o.By), " ", c.Since(o.At.Time), "."), Link: Of(To(SiteURL(o.Name), "View destination"))}
		switch {
		case o.Subject == "site" || o.Subject == "domain" && !may:
		case may:
			t.Link = Of(To(OrderURL(o.Subject, o.Name, "resume"), "Resume…"))
		default:
			t.Link = Of(To(SearchURL(Term(map[string]string{"login": "login", "sender": "from"}[o.Subject], o.Name)+" is:open"), "View messages"))
		}
		if o.Why != "" {
			t.Text = Of(" by ", Named(o.By), " ", c.Since(o.At.Time), ": ", Quoted(o.Why))
		}
		all = append(all, t)
	}
	return append(all, reroutes(c, s)...)
}

// reroutes are the domains whose mail goes where somebody has said.
func reroutes(c Clock, s *api.Sites) (all []Todo) {
	for i := range s.Reroutes {
		r := &s.Reroutes[i]
		all = append(all, Todo{
			Class: "held", What: Of("Mail to ", Named(r.Domain), " has been rerouted"), Text: Of(" ", rerouting(c, r)), Link: Of(To(SiteURL(r.Domain), "View destination")),
		})
	}
	return all
}

// rerouting says where to, by whom and why.
func rerouting(c Clock, r *api.Reroute) Line {
	l := Of("to ", Named(strings.Join(r.Hosts, ", ")), " by ", Named(r.By))
	if r.At != nil {
		l = Of(l, " ", c.Since(r.At.Time))
	}
	if r.Until != nil {
		l = Of(l, ", until ", c.At(r.Until.Time))
	}
	if r.Why != "" {
		l = Of(l, ": ", Quoted(r.Why))
	}
	return l
}

// refuses says in two words what a site does, by its last failure, "host: reply".
func refuses(why string) string {
	_, reply, _ := strings.Cut(why, ": ")
	switch {
	case strings.Contains(reply, "refused"):
		return "is refusing connections"
	case strings.Contains(reply, "timeout"), strings.Contains(reply, "timed out"):
		return "is not responding"
	case code.MatchString(reply):
		return "is not accepting mail: " + Why("", reply)
	}
	return "is unreachable"
}

// missing says who has not answered: a number that lacks something is not taken for the whole.
func missing(k *Known) (notes []Line) {
	if k.Totals == nil {
		notes = append(notes, Of("The queue size is unknown because the shards are not responding."))
	} else if n := len(k.Totals.Stale); n > 0 {
		notes = append(notes, Of("These counts may omit recent mail in ", Some(uint64(n), "shard", "shards"), " without a leader."))
	}
	if l := k.Sites.silent(); len(l) > 0 {
		notes = append(notes, l)
	}
	return notes
}
