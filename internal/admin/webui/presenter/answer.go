package presenter

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// mostAnswered is how many recipients an answer is about.
const mostAnswered = 5

// summary is plain text for a customer who asks after a message: what became of it, who said that,
// when. It names only addresses that the sender has written, and neither our nodes nor our people.
func summary(c Clock, id mail.MessageID, show *api.Show, f *fates) string {
	var b strings.Builder
	if e := birth(id, show); e != nil {
		b.WriteString("We received the message ")
		if e.Subject != "" {
			fmt.Fprintf(&b, "“%s” ", Visible(e.Subject))
		}
		if e.From != "" && e.From != "<>" {
			fmt.Fprintf(&b, "from %s ", Visible(e.From))
		}
		fmt.Fprintf(&b, "%s.\n\n", c.dated(e.At))
	}
	open, held := map[string]*api.Recipient{}, false
	if m := show.Message; m != nil {
		held = m.Held || m.Restored
		for i := range m.Recipients {
			open[m.Recipients[i].Address] = &m.Recipients[i]
		}
	}
	named, others := map[string]bool{}, 0
	for _, one := range f.worstFirst() {
		written := f.written(one)
		if one.state == "expanded" || named[written] {
			continue
		}
		if named[written] = true; len(named) > mostAnswered {
			others++
			continue
		}
		fmt.Fprintf(&b, "%s: %s\n", Visible(written), c.became(one, open[one.address], held, f.partly(one, written)))
	}
	if others > 0 {
		fmt.Fprintf(&b, "Not listed: %s.\n", Some(uint64(others), "more recipient", "more recipients"))
	}
	fmt.Fprintf(&b, "\n%s Our reference is %s.\n", c.Called(), id)
	return b.String()
}

// written is the address of the envelope for which a recipient gets the message.
func (f *fates) written(one *fate) string {
	for range f.all { // aliases may lead in a circle
		if f.by[one.instead] == nil {
			break
		}
		one = f.by[one.instead]
	}
	return one.address
}

// partly reports whether others behind the same address have the message, which this one has not.
func (f *fates) partly(one *fate, written string) bool {
	return one.state != "delivered" && slices.ContainsFunc(f.all, func(other *fate) bool {
		return other.state == "delivered" && f.written(other) == written
	})
}

func (c Clock) dated(t api.Time) string {
	return "on " + t.In(c.Zone).Format("2 January 2006") + " at " + c.at(t.Time)
}

// became is a sentence or two on one recipient.
func (c Clock) became(f *fate, open *api.Recipient, held, partly bool) string {
	text := "not delivered yet, delivery is in progress"
	switch {
	case f.state == "delivered":
		text = "delivered"
	case f.state == "failed", f.state == "expired", f.state == "bounce_received":
		text = "not delivered, " + f.why()
	case !f.open():
		text = "not delivered, we canceled the delivery"
	case held, f.state == "held":
		text = "not delivered yet, we are holding it for review"
	case f.state == "deferred":
		text = "not delivered yet, " + f.why()
	case f.state == "in_doubt":
		text = "it may have been delivered, and we are sending it again to be sure"
	}
	if partly {
		text = "delivered to some of the recipients behind this address; for the others: " + text
	}
	// What is no reply is an error of our network. A reply about an alias may name who is behind it.
	if f.last != nil && f.last.Attempted != nil && code.MatchString(f.last.Reply) && f.instead == "" {
		text += fmt.Sprintf(". The receiving server replied %s: “%s”", c.dated(f.last.At), Visible(f.last.Reply))
	}
	if open != nil && open.Due != nil && open.Due.After(c.Now) && f.state == "deferred" && !held {
		text += ". We will try again " + c.dated(*open.Due)
	}
	return text + "."
}
