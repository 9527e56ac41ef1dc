package tell

import (
	"strings"

	"quorumta/internal/admin/api"
)

// AppKnown is an application, and its mail of a day as a search finds it; nil: not known yet.
type AppKnown struct {
	api.Application
	Mail *api.Search
}

// Apps is what their page says.
type Apps struct {
	Headline, More Line
	Todo           []Todo
	Rows           []AppRow
}

// AppRow is an application in a list.
type AppRow struct {
	Name, Sent, Failed, Webhooks Line
	Suppressed                   string
	Keys                         int
}

// App is what the page of one says.
type App struct {
	Headline, More Line
	Acts           []Button
	Facts          []Fact
	Webhooks       []WebhookRow
	Suppressions   []SuppressionRow
	// Others is how many suppressions are not listed.
	Others int
}

// WebhookRow is where events are posted to.
type WebhookRow struct {
	Name, Host, Events, At string
	Answer                 Line
	State                  State
}

// SuppressionRow is a recipient who gets nothing.
type SuppressionRow struct {
	// Plain is the address as a form sends it.
	Plain        string
	Address      Line
	Why          Line
	Since, Until string
}

// AppURL is the page of an application.
func AppURL(name string) string { return "/app/" + escape(name) }

// AppsOf tells which applications hear nothing, and what each sends. answered: a node was found that
// knows them.
func AppsOf(c Clock, all []AppKnown, answered bool) Apps {
	out := Apps{Headline: Of("Applications send mail, and hear what becomes of it")}
	for i := range all {
		a := &all[i]
		for j := range a.Webhooks {
			if w := &a.Webhooks[j]; refusesEvents(w) {
				out.Todo = append(out.Todo, Todo{
					Class: "failed", What: Of("The webhook ", Named(w.Name), " of ", Named(a.Name), " takes nothing"),
					Text: Of(": ", lastAnswer(w), ". It is tried again, and nothing is left out."), Link: Of(To(AppURL(a.Name), "See the application")),
				})
			}
		}
		sent, failed := a.mail()
		out.Rows = append(out.Rows, AppRow{
			Name: Of(Leading(AppURL(a.Name), a.Name)), Sent: sent, Failed: failed, Webhooks: a.hears(),
			Suppressed: Count(uint64(a.Suppressed)), Keys: a.Keys,
		})
	}
	switch n := len(out.Todo); {
	case len(all) == 0 && !answered:
		out.Headline = Of("No application can send mail here")
		out.More = Of("The section api of the configuration opens a port for them, and quorumta api key makes a key.")
	case len(all) == 0:
		out.Headline, out.More = Of("No application has a key"), Of("quorumta api key makes one.")
	case n == 1:
		out.Headline = Of("One webhook takes nothing")
	case n > 1:
		out.Headline = Of(Word(n), " webhooks take nothing")
	}
	return out
}

// AppOf tells what an application sends, and why it hears nothing.
func AppOf(c Clock, a *AppKnown) App {
	out := App{Headline: Of(Named(a.Name), " hears what becomes of its mail"), Others: a.Suppressed - len(a.Suppressions)}
	if len(a.Webhooks) == 0 {
		out.Headline, out.More = Of(Named(a.Name), " has no webhook"), Of("It may ask for events itself.")
	}
	for i := range a.Webhooks {
		w := &a.Webhooks[i]
		row := WebhookRow{Name: w.Name, Host: w.Host, Events: strings.Join(w.Events, ", "), Answer: lastAnswer(w), State: State("Takes events/delivered")}
		switch {
		case w.At == nil:
			row.State, row.At = State("Waits for the first event/next"), "–"
		case refusesEvents(w):
			row.State = State("Takes nothing/failed")
			out.Headline = Of("The webhook ", Named(w.Name), " of ", Named(a.Name), " takes nothing")
			out.More = Of(Named(w.Host), ": ", lastAnswer(w), ". It is tried again, and nothing is left out.")
		}
		if w.At != nil {
			row.At = c.At(w.At.Time)
		}
		out.Webhooks = append(out.Webhooks, row)
	}
	sent, failed := a.mail()
	out.Facts = []Fact{{"Sent in 24 hours", sent}, {"Failed", failed}, {"Keys", Of(a.Keys)}}
	out.Acts = []Button{{Name: "See its messages", To: SearchURL("app:" + a.Name)}, {Name: "See what failed", To: SearchURL("app:" + a.Name + " is:failed")}, {Name: "Charts", To: ChartsURL("app", a.Name, "day")}}
	for i := range a.Suppressions {
		x := &a.Suppressions[i]
		row := SuppressionRow{Plain: x.Address, Address: Of(Leading(SearchURL("app:"+a.Name+" "+x.Address), x.Address)), Since: c.At(x.Since.Time), Until: "–"}
		if x.Why != "" {
			row.Why = Of(Quoted(x.Why))
		}
		if x.Until != nil {
			row.Until = c.At(x.Until.Time)
		}
		out.Suppressions = append(out.Suppressions, row)
	}
	return out
}

// mail counts what was sent in a day, and what of it failed. Where there is more than a search gives
// at once it says so.
func (a *AppKnown) mail() (sent, failed Line) {
	if a.Mail == nil {
		return Of("…"), Of("…")
	}
	lost := 0
	for i := range a.Mail.Messages {
		switch a.Mail.Messages[i].State {
		case "failed", "expired", "bounced":
			lost++
		}
	}
	query, more := "app:"+a.Name+" since:1d", ""
	if a.Mail.Cursor != "" || len(a.Mail.Missing) > 0 {
		more = "more than "
	}
	sent, failed = Of(To(SearchURL(query), more+Count(uint64(len(a.Mail.Messages))))), Of(more, "0")
	if lost > 0 {
		failed = Of(To(SearchURL(query+" is:failed"), more+Count(uint64(lost))))
	}
	return sent, failed
}

// hears says how the webhooks of an application are.
func (a *AppKnown) hears() Line {
	if len(a.Webhooks) == 0 {
		return Of("none")
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; refusesEvents(w) {
			return Of(Named(w.Name), ": ", lastAnswer(w))
		}
	}
	return Of(Some(uint64(len(a.Webhooks)), "takes events", "take events"))
}

// refusesEvents reports whether a webhook did not take what was posted last.
func refusesEvents(w *api.ApplicationWebhook) bool { return w.At != nil && !w.Taken }

// lastAnswer is what a webhook's server said last, or what happened instead.
func lastAnswer(w *api.ApplicationWebhook) Line {
	if said, silent := strings.CutPrefix(w.Answered, "no answer: "); silent {
		return Of(replyText("", said))
	}
	if w.Answered == "" {
		return nil
	}
	return Of(Quoted(w.Answered))
}
