package presenter

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// maxSummarized is the maximum number of recipients in a customer summary.
const maxSummarized = 5

// customerSummary returns a plain-text account of a message's delivery that can be sent to a customer. It
// names only addresses that the sender used, and no nodes or operators.
func customerSummary(c Clock, id mail.MessageID, show *api.Show, f *recipientStates) string {
	var b strings.Builder
	if e := acceptedEvent(id, show); e != nil {
		b.WriteString("We received the message ")
		if e.Subject != "" {
			fmt.Fprintf(&b, "“%s” ", Visible(e.Subject))
		}
		if e.From != "" && e.From != "<>" {
			fmt.Fprintf(&b, "from %s ", Visible(e.From))
		}
		fmt.Fprintf(&b, "%s.\n\n", c.fullDate(e.At))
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
		written := f.originalAddress(one)
		if one.state == "expanded" || named[written] {
			continue
		}
		if named[written] = true; len(named) > maxSummarized {
			others++
			continue
		}
		fmt.Fprintf(&b, "%s: %s\n", Visible(written), c.describeRecipientState(one, open[one.address], held, f.partlyDelivered(one, written)))
	}
	if others > 0 {
		fmt.Fprintf(&b, "Not listed: %s.\n", Plural(uint64(others), "more recipient", "more recipients"))
	}
	fmt.Fprintf(&b, "\n%s Our reference is %s.\n", c.ZoneNote(), id)
	return b.String()
}

// originalAddress returns the envelope recipient from which a recipient was derived.
func (f *recipientStates) originalAddress(one *recipientState) string {
	for range f.all { // bounded, because aliases may form a cycle
		if f.byAddress[one.replaces] == nil {
			break
		}
		one = f.byAddress[one.replaces]
	}
	return one.address
}

// partlyDelivered reports whether one is undelivered while another recipient derived from the same original
// address was delivered.
func (f *recipientStates) partlyDelivered(one *recipientState, written string) bool {
	return one.state != "delivered" && slices.ContainsFunc(f.all, func(other *recipientState) bool {
		return other.state == "delivered" && f.originalAddress(other) == written
	})
}

// fullDate formats t as "on 2 Jan 2006 at 9:31".
func (c Clock) fullDate(t api.Time) string {
	return "on " + t.In(c.Zone).Format("2 Jan 2006") + " at " + c.timeOfDay(t.Time)
}

// describeRecipientState describes one recipient's delivery status for the customer summary.
func (c Clock) describeRecipientState(f *recipientState, open *api.Recipient, held, partial bool) string {
	text := "not delivered yet, delivery is in progress"
	switch {
	case f.state == "delivered":
		text = "delivered"
	case f.state == "failed", f.state == "expired", f.state == "bounce_received":
		text = "not delivered, " + f.failureReason()
	case !f.open():
		text = "not delivered, we canceled the delivery"
	case held, f.state == "held":
		text = "not delivered yet, we are holding it for review"
	case f.state == "deferred":
		text = "not delivered yet, " + f.failureReason()
	case f.state == "in_doubt":
		text = "it may have been delivered, and we are sending it again to be sure"
	}
	if partial {
		text = "delivered to some of the recipients behind this address; for the others: " + text
	}
	// Quote only real SMTP replies: other text is an error from our network. A reply about an alias could
	// reveal its members.
	if f.last != nil && f.last.AttemptDetails != nil && code.MatchString(f.last.Reply) && f.replaces == "" {
		text += fmt.Sprintf(". The receiving server replied %s: “%s”", c.fullDate(f.last.At), Visible(f.last.Reply))
	}
	if open != nil && open.Due != nil && open.Due.After(c.Now) && f.state == "deferred" && !held {
		text += ". We will try again " + c.fullDate(*open.Due)
	}
	return text + "."
}
