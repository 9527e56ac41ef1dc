package presenter

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// maxSummarized is the maximum number of recipients in a customer summary.
const maxSummarized = 1000

// customerSummary returns a plain-text account of a message's delivery that can be sent to a customer. It
// names only addresses that the sender used or an operator has corrected, and no blind copies, nodes or operators.
func customerSummary(c Clock, id mail.MessageID, show *api.ShowResponse, f *recipientStates) string {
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
		writeOmitted(&b, e.Acceptance)
	}
	s := newSummary(c, show, f)
	for _, written := range s.addresses[:min(len(s.addresses), maxSummarized)] {
		fmt.Fprintf(&b, "%s: %s\n", Visible(written), s.describeAddress(written))
	}
	if others := len(s.addresses) - maxSummarized; others > 0 {
		fmt.Fprintf(&b, "Not listed: %s.\n", Plural(uint64(others), "more recipient", "more recipients"))
	}
	for _, to := range f.newAddresses(show.Resends) {
		fmt.Fprintf(&b, "We have also sent the message to %s: %s.\n", Visible(to.Address), resentTexts[to.Outcome])
	}
	fmt.Fprintf(&b, "\n%s Our reference is %s.\n", c.ZoneNote(), id)
	return b.String()
}

// summary holds the recipients of a customer summary.
type summary struct {
	Clock
	*recipientStates
	// addresses lists the addresses that the sender or an operator gave, those with problems first. behind has their
	// final recipients, in the same order.
	addresses []string
	behind    map[string][]*recipientState
	// queued has the recipients of a queued message, by address. held is set if the whole message is held.
	queued map[string]*api.Recipient
	held   bool
	// uncertain has the addresses behind which an attempt has an unknown outcome.
	uncertain map[string]bool
	// redirected lists the recipients that an operator has replaced.
	redirected []*recipientState
}

// newSummary groups the recipients of a message, except for blind copies, by the addresses that led to them.
func newSummary(c Clock, show *api.ShowResponse, f *recipientStates) *summary {
	s := &summary{Clock: c, recipientStates: f, behind: map[string][]*recipientState{}, queued: map[string]*api.Recipient{}}
	s.uncertain = map[string]bool{}
	for _, one := range f.all {
		if (one.details.MayBeDelivered || one.state == "in_doubt") && !one.details.Copy {
			s.uncertain[f.originalAddress(one)] = true
		}
		if one.details.ReplacedBy != "" {
			s.redirected = append(s.redirected, one)
		}
	}
	if m := show.Message; m != nil {
		s.held = m.Held || m.Restored
		for i := range m.Recipients {
			s.queued[m.Recipients[i].Address] = &m.Recipients[i]
		}
	}
	for _, one := range f.worstFirst() {
		if one.state == "expanded" || one.details.Copy {
			continue
		}
		written := f.originalAddress(one)
		if s.behind[written] == nil {
			s.addresses = append(s.addresses, written)
		}
		s.behind[written] = append(s.behind[written], one)
	}
	return s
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

// replacementOf returns the address to which operators have redirected another, or that address itself.
func (s *summary) replacementOf(address string) string {
	for _, one := range s.redirected { // a replacement follows the recipient that it replaces
		if one.address == address {
			address = one.details.ReplacedBy
		}
	}
	return address
}

// fullDate formats t as "on 2 Jan 2006 at 9:31".
func (c Clock) fullDate(t api.Time) string {
	return "on " + t.In(c.Zone).Format("2 Jan 2006") + " at " + c.timeOfDay(t.Time)
}

// resentTexts describes the outcomes of a resend to a customer.
var resentTexts = map[api.ResentOutcome]string{
	api.ResentDelivered: "delivered", api.ResentQueued: "not delivered yet", api.ResentUnknown: "it may have been delivered", api.ResentFailed: "not delivered",
}

// describeAddress describes the delivery status of an address that the sender used.
func (s *summary) describeAddress(written string) string {
	all := s.behind[written]
	one := all[0] // the worst
	if i := slices.IndexFunc(all, func(other *recipientState) bool { return other.isLost() && !other.details.Resent.MayArrive() }); i >= 0 {
		one = all[i]
	}
	text := s.describeState(one)
	current := s.replacementOf(written)
	// Quote only real SMTP replies: other text is an error from our network. A reply about an alias could
	// reveal its members.
	switch {
	case one.last == nil || one.last.AttemptDetails == nil: // it has not been tried
	case code.MatchString(one.last.Reply) && one.address == current:
		text += fmt.Sprintf(". The receiving server replied %s: “%s”", s.fullDate(one.last.At), Visible(one.last.Reply))
	case one.state == "delivered":
		text += " " + s.fullDate(one.last.At)
	}
	if one.details.Resent.MayArrive() && one.isLost() {
		text = resentTexts[one.details.Resent] + " after we sent it again. The first time: " + text
	} else if one.details.Resent != "" {
		text += ". We have sent it again: " + resentTexts[one.details.Resent]
	}
	if one.state != "delivered" && slices.ContainsFunc(all, func(other *recipientState) bool { return other.state == "delivered" }) {
		text = "delivered to some of the recipients behind this address; for the others: " + text
	}
	if open := s.queued[one.address]; open != nil && open.Due != nil && open.Due.After(s.Now) && one.state == "deferred" && !s.held && !waitsFor(open, "order", "date") {
		text += ". We will try again " + s.fullDate(*open.Due)
	}
	if current != written {
		text = "not sent to this address. We redirected it to another address, " + Visible(current) + ": " + text
	}
	if s.uncertain[written] && one.state != "in_doubt" && !one.wasStoppedInFlight() {
		text = "it may have been delivered by an attempt that was interrupted. Apart from that: " + text
	}
	return text + "."
}

// wasStoppedInFlight reports whether an operator has removed or bounced the recipient after an attempt that may have
// succeeded.
func (f *recipientState) wasStoppedInFlight() bool {
	return f.details.MayBeDelivered && (f.state == "removed" || f.state == "bounced")
}

// waitsFor reports whether a queued recipient, which may be nil, has one of the given kinds of wait reasons.
func waitsFor(r *api.Recipient, kinds ...string) bool {
	return r != nil && r.WaitReason != nil && slices.Contains(kinds, r.WaitReason.For)
}

// describeState describes one recipient's state to a customer.
func (s *summary) describeState(f *recipientState) string {
	open := s.queued[f.address]
	switch {
	case f.state == "delivered":
		return "delivered"
	case f.state == "failed", f.state == "expired", f.state == "bounce_received":
		return "not delivered, " + f.failureReason()
	case f.details.Merged:
		return "we combined it with other notifications about the same message"
	case f.wasStoppedInFlight():
		return "it may have been delivered, because the delivery had already started when we canceled it"
	case !f.open():
		return "not delivered, we canceled the delivery"
	case f.state == "in_doubt":
		return "it may have been delivered, and we are sending it again to be sure"
	case s.held, f.state == "held":
		return "not delivered yet, we are holding it for review"
	case waitsFor(open, "order"):
		return "not delivered yet, we have suspended the delivery"
	case waitsFor(open, "date") && open.Due != nil:
		return "not delivered yet, the sender has scheduled it for delivery " + s.fullDate(*open.Due)
	case f.state == "deferred":
		return "not delivered yet, " + f.failureReason()
	}
	return "not delivered yet, delivery is in progress"
}
