package webui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/mail"
)

// messageAction is an operation that a user can apply to messages.
type deed struct {
	// verb is the button label, and done its past tense.
	verb, done string
	// effect explains what the action does and whether it can be undone.
	means string
	grave bool
	// needsReason makes a reason mandatory, and hint says who will read it.
	why  bool
	hint string
	do   func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error
}

// messageActions maps the names used in URLs to actions.
var deeds = map[string]deed{
	"retry": {
		verb: "Retry", done: "Retried", means: "Delivery is attempted now. Delay warning and expiry times do not change. Mail for an unreachable server is sent once the server is back, and held mail stays on hold.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			return operate(ctx, c, api.ActRetry, id, f)
		},
	},
	"hold": {
		verb: "Hold", done: "Held", means: "Held mail stays in the queue until it is released. A delivery that is already in progress may still complete.", why: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			return operate(ctx, c, api.ActHold, id, f)
		},
	},
	"release": {
		verb: "Release", done: "Released", means: "Delivery resumes. A message that was in doubt may be delivered twice.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			return operate(ctx, c, api.ActRelease, id, f)
		},
	},
	"reroute": {
		verb: "Reroute", done: "Rerouted", means: "All remaining recipients are delivered through the hosts that you enter, regardless of the configured routers.", why: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			if _, err := c.Reroute(ctx, api.RerouteRequest{ID: id, Hosts: strings.Fields(strings.ReplaceAll(f.Get("hosts"), ",", " ")), Why: f.Get("why")}); err != nil {
				return err
			}
			return operate(ctx, c, api.ActRetry, id, f)
		},
	},
	"edit": {
		verb: "Edit recipients of", done: "Edited", means: "A replacement recipient is attempted immediately. Either all changes are applied or none is.", why: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			q, err := wishes(id, f)
			if err != nil {
				return err
			}
			return c.Edit(ctx, q)
		},
	},
	"bounce": {
		verb: "Bounce", done: "Bounced", means: "The mail is returned to its sender with a bounce message. This cannot be undone.", grave: true, why: true, hint: "Senders see this text in the bounce message.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			_, err := c.Bounce(ctx, api.BounceRequest{ID: id, Why: f.Get("why")})
			return err
		},
	},
	"remove": {
		verb: "Remove", done: "Removed", means: "The mail is deleted from the queue without notifying its sender. This cannot be undone.", grave: true, why: true, hint: "Other operators can read this later.",
		do: func(ctx context.Context, c *api.Client, id mail.MessageID, f url.Values) error {
			return operate(ctx, c, api.ActRemove, id, f)
		},
	},
}

// actionOrder is the order in which actions are offered.
var order = []string{"retry", "hold", "release", "reroute", "edit", "bounce", "remove"}

// operate applies a queue action to one message, with the reason from the form.
func operate(ctx context.Context, c *api.Client, act api.Act, id mail.MessageID, f url.Values) error {
	_, err := c.Act(ctx, api.ActRequest{Act: act, ID: id, Why: f.Get("why")})
	return err
}

// parseRecipientEdit builds an edit request by comparing the form's original and edited recipient lists. It
// pairs removed and added addresses as replacements.
func wishes(id mail.MessageID, f url.Values) (q api.EditRequest, err error) {
	q = api.EditRequest{ID: id, Why: f.Get("why")}
	before, after := lines(f.Get("before")), lines(f.Get("recipients"))
	q.Drop = slices.DeleteFunc(slices.Clone(before), func(a string) bool { return slices.Contains(after, a) })
	q.Add = slices.DeleteFunc(after, func(a string) bool { return slices.Contains(before, a) })
	both := min(len(q.Drop), len(q.Add))
	for i := range both {
		q.Replace = append(q.Replace, api.Replacement{Old: q.Drop[i], New: q.Add[i]})
	}
	q.Drop, q.Add = q.Drop[both:], q.Add[both:]
	if len(q.Replace)+len(q.Add)+len(q.Drop) == 0 {
		return q, errors.New("the recipient list is unchanged")
	}
	return q, nil
}

// uniqueLines returns the distinct nonempty lines of text, trimmed.
func lines(text string) (all []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !slices.Contains(all, line) {
			all = append(all, line)
		}
	}
	return all
}

// actionButtons returns the buttons for the actions that apply to a queued message.
func actsOn(m presenter.Message) (buttons []presenter.Button) {
	for _, name := range order {
		d := deeds[name]
		if m.Held && (name == "hold" || name == "retry") || !m.Held && name == "release" {
			continue
		}
		text := d.verb + "…"
		if name == "edit" {
			text = "Edit recipients…"
		}
		if name == "retry" { // harmless, so it needs no confirmation
			buttons = append(buttons, presenter.Button{Name: "Retry now", To: "/act/retry", ID: string(m.ID)})
			continue
		}
		buttons = append(buttons, presenter.Button{Name: text, Grave: d.grave, To: "/act/" + name + "?id=" + url.QueryEscape(string(m.ID))})
	}
	return buttons
}

// chooseAction serves the page that offers bulk actions for the results of a search.
func (s *Server) choose(v *visit) (page, error) {
	query := v.FormValue("q")
	main := notice{Headline: presenter.Of("Choose an action for ", presenter.Those(query)), Notes: []presenter.Line{presenter.Of("The next page shows how many messages are affected and which are skipped. Nothing changes until you confirm there.")}}
	for _, name := range order {
		if name != "edit" {
			main.Acts = append(main.Acts, presenter.Button{Name: deeds[name].verb + "…", Grave: deeds[name].grave, To: "/act/" + name + "?q=" + url.QueryEscape(query)})
		}
	}
	main.Acts = append(main.Acts, presenter.Button{Name: "Back", To: presenter.SearchURL(query)})
	return page{name: "done", title: "Choose an action", here: "Messages", query: query, main: main}, nil
}

// maxSelected is the maximum number of messages in one action. Their IDs are carried in the form.
const mostAtOnce = 5000

// selection is the set of messages that an action will apply to, as shown in its preview.
type meant struct {
	ids []string
	// ended counts matches that have left the queue. more is set if the selection was cut off at maxSelected.
	ended int
	more  bool
	// missing lists the shards that did not respond, and why.
	missing []string
	senders map[string]int
	first   time.Time
	last    time.Time
	one     *api.Show
}

// selectMessages finds the queued messages named by the request's ID or search query.
func count(v *visit) (m meant, err error) {
	m.senders = map[string]int{}
	if id := v.FormValue("id"); id != "" {
		show, err := v.api.Show(v.Context(), api.ShowRequest{ID: mail.MessageID(id)})
		if err != nil {
			return m, err
		}
		m.one = show
		if show.Message == nil {
			m.ended = 1
			return m, nil
		}
		m.ids, m.first, m.last = []string{string(show.Message.ID)}, show.Message.At.Time, show.Message.At.Time
		m.senders[show.Message.From]++
		return m, nil
	}
	query := v.FormValue("q")
	if strings.TrimSpace(query) == "" {
		return m, errors.New("no messages are selected; search for the messages first")
	}
	for cursor := ""; ; {
		found, err := v.api.Search(v.Context(), api.SearchRequest{Query: query, Cursor: cursor, Limit: 1000, Zone: v.clock.Zone.String()})
		if err != nil {
			return m, err
		}
		for i := range found.Messages {
			f := &found.Messages[i]
			switch {
			case slices.Contains([]string{"delivered", "failed", "expired", "bounced", "removed"}, f.State):
				m.ended++
				continue
			case len(m.ids) == mostAtOnce:
				m.more = true
				return m, nil
			}
			m.ids = append(m.ids, string(f.ID))
			m.senders[f.From]++
			if m.last.IsZero() {
				m.last = f.At.Time
			}
			m.first = f.At.Time
		}
		for _, one := range found.Missing {
			if !slices.Contains(m.missing, one) {
				m.missing = append(m.missing, one)
			}
		}
		if cursor = found.Cursor; cursor == "" {
			return m, nil
		}
	}
}

// form is the template data of a confirmation page.
type form struct {
	Question        presenter.Line
	Means, Mistake  string
	To, Back, Leave string
	Facts           []presenter.Fact
	Hidden          []field
	Fields          []field
	Button          string
	Grave           bool
	Record          presenter.Line
}

// auditNotice returns the sentence below a form that says whom the action is attributed to.
func auditNotice(v *visit) presenter.Line {
	return presenter.Of("This action is recorded in the audit log under the name ", v.who.Name, ".")
}

// field is a visible or hidden form field.
type field struct {
	Name, Value, Label, Hint string
	Needed, Long             bool
	Choices                  []field
}

// previewAction serves the confirmation page of a message action.
func (s *Server) preview(v *visit) (page, error) { return s.previewed(v, "") }

// actionForm builds the confirmation page of a message action, with an optional error message.
func (s *Server) previewed(v *visit, mistake string) (page, error) {
	name := v.PathValue("act")
	d, ok := deeds[name]
	if !ok {
		return problem(http.StatusNotFound, "Unknown action"), nil
	}
	seen := seenNow()
	m, err := count(v)
	switch {
	case unanswered(v, err):
		return page{}, err
	case err != nil:
		return problem(http.StatusBadRequest, "Cannot select these messages", sentence(err.Error())), nil
	}
	n := uint64(len(m.ids))
	back := within(cmp.Or(v.FormValue("back"), presenter.SearchURL(v.FormValue("q"))))
	if m.one != nil {
		back = presenter.MessageURL(v.FormValue("id"))
	}
	what := presenter.Messages(n)
	f := form{
		Question: presenter.Of(d.verb, " ", what, "?"), Means: d.means, Mistake: mistake, To: "/act/" + name, Back: back, Leave: "Cancel", Grave: d.grave,
		Button: d.verb + " " + what, Facts: facts(v, d, &m),
		Hidden: []field{{Name: "ids", Value: strings.Join(m.ids, " ")}, {Name: "back", Value: back}, seen},
		Record: auditNotice(v),
	}
	if n == 0 {
		f.Question, f.Button = presenter.Of("There is nothing to ", strings.ToLower(d.verb)), ""
		f.Means = "No matching message is still in the queue."
		if len(m.missing) > 0 {
			f.Question, f.Means = presenter.Of("No messages found to ", strings.ToLower(d.verb), ", but the search is incomplete"), "Some shards did not respond. Try again in a moment."
		}
		return page{name: "act", title: d.verb, here: "Messages", main: f}, nil
	}
	f.Fields = fields(v, name, d, waiting(m.one))
	if name == "edit" {
		f.Hidden = append(f.Hidden, field{Name: "before", Value: waiting(m.one)})
	}
	return page{name: "act", title: d.verb + " " + what, here: "Messages", query: v.FormValue("q"), main: f}, nil
}

// pendingRecipients returns a message's pending and held recipients, one per line.
func waiting(show *api.Show) string {
	var all []string
	if show != nil && show.Message != nil {
		for i := range show.Message.Recipients {
			if r := &show.Message.Recipients[i]; r.State == "pending" || r.State == "held" {
				all = append(all, r.Address)
			}
		}
	}
	return strings.Join(all, "\n")
}

// actionFields returns the input fields of an action's form. open lists the recipients that can be edited.
func fields(v *visit, name string, d deed, open string) (all []field) {
	switch name {
	case "reroute":
		all = append(all, field{Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Leave this empty to restore normal routing.", Value: v.FormValue("hosts")})
	case "edit":
		all = append(all, field{Name: "recipients", Label: "Recipients", Hint: "The recipients that are still queued, one per line. You can change, add or remove addresses.", Long: true, Needed: true, Value: open})
	}
	if d.why {
		all = append(all, field{Name: "why", Label: "Reason", Hint: d.hint, Needed: true, Value: v.FormValue("why")})
	}
	return all
}

// selectionFacts describes the selected messages, and those that were skipped or not searched.
func facts(v *visit, d deed, m *meant) (all []presenter.Fact) {
	if m.one != nil && m.one.Message != nil && len(m.one.Message.Recipients) > 0 {
		to := m.one.Message.Recipients
		who := presenter.Of(presenter.Named(to[0].Address))
		if len(to) > 1 {
			who = presenter.Of(who, " and ", presenter.Some(uint64(len(to)-1), "other", "others"))
		}
		return []presenter.Fact{
			{Word: "Subject", Text: presenter.Of(presenter.Named(cmp.Or(m.one.Message.Subject, "none")))},
			{Word: "From", Text: presenter.Of(presenter.Named(m.one.Message.From))}, {Word: "To", Text: who},
		}
	}
	if len(m.ids) > 0 {
		busiest, most := "", 0
		for from, n := range m.senders {
			if n > most || n == most && from < busiest {
				busiest, most = from, n
			}
		}
		text := presenter.Of(presenter.Messages(uint64(len(m.ids))), " from ", presenter.Some(uint64(len(m.senders)), "sender", "senders"))
		if len(m.senders) > 1 {
			text = presenter.Of(text, "; most are from ", presenter.Named(busiest), " (", presenter.Count(uint64(most)), ")")
		}
		all = append(all, presenter.Fact{Word: "Selected", Text: presenter.Of(text, ". ", presenter.To(presenter.SearchURL(v.FormValue("q")), "View messages"))})
		when := "between " + v.clock.At(m.first) + " and " + v.clock.At(m.last)
		if v.clock.At(m.first) == v.clock.At(m.last) {
			when = v.clock.In(m.last)
		}
		all = append(all, presenter.Fact{Word: "Accepted", Text: presenter.Of(when, ". Mail accepted later is not affected")})
	}
	if len(m.missing) > 0 {
		all = append(all, presenter.Fact{Word: "Not searched", Text: presenter.Of(presenter.Named(strings.Join(m.missing, "; ")))})
	}
	switch {
	case m.more:
		all = append(all, presenter.Fact{Word: "Skipped", Text: presenter.Of("older messages, because one action is limited to 5,000. Repeat the action for the rest")})
	case m.ended > 0:
		all = append(all, presenter.Fact{Word: "Skipped", Text: presenter.Of(presenter.Messages(uint64(m.ended)), " no longer in the queue")})
	}
	return all
}
