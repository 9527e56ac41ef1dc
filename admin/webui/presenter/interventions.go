package presenter

import (
	"slices"

	"quorumta/admin/api"
	"quorumta/mail"
)

// This file describes what operators have done to a message: removals, bounces, edits, resends and dismissals.

// lastEvent returns the latest event that matches, or nil.
func lastEvent(history []api.Event, match func(*api.Event) bool) *api.Event {
	for i := len(history) - 1; i >= 0; i-- {
		if match(&history[i]) {
			return &history[i]
		}
	}
	return nil
}

// isStop reports whether an operator has removed, dropped or bounced recipients with an event.
func isStop(e *api.Event) bool {
	return e.Event == "removed" || e.Event == "bounced" || (e.Event == "edited" && len(e.Into) == 0)
}

// nameAll lists the first addresses of some recipients.
func nameAll(recipients []*recipientState) Line {
	var names []Piece
	for _, one := range recipients {
		names = append(names, Untrusted(one.address))
	}
	return joinList(maxShownNames, names)
}

// operatorHeadline returns the headline and details for a message that an operator removed or bounced.
func operatorHeadline(f *recipientStates, history []api.Event) (head, more Line) {
	e := lastEvent(history, isStop)
	if e == nil {
		return Of("No longer in the queue"), nil
	}
	head, more = Of("Removed by ", Untrusted(e.By)), Of(endSentence(reasonSentence(e.Reason)), "The sender was not notified.")
	if e.Event == "bounced" {
		head, more = Of("Bounced by ", Untrusted(e.By)), reasonSentence(e.Reason)
	}
	if reached := f.inState("delivered"); len(reached) > 0 {
		head = Of(head, " for ", nameAll(f.inState("removed", "bounced")), "; delivered to ", nameAll(reached))
	}
	return head, Of(uncertaintyNote(f), more)
}

// stoppedNote names the recipients that an operator has removed or bounced, or returns nil if there are none.
func stoppedNote(f *recipientStates) (text Line) {
	if list := f.inState("removed"); len(list) > 0 {
		text = Of("Removed for ", nameAll(list), ". ")
	}
	if list := f.inState("bounced"); len(list) > 0 {
		text = Of(text, "Bounced by an operator for ", nameAll(list), ". ")
	}
	return Of(text, uncertaintyNote(f))
}

// uncertaintyNote names the recipients that may have the message although their state says otherwise, or returns nil if there are none.
func uncertaintyNote(f *recipientStates) Line {
	uncertain := slices.DeleteFunc(slices.Clone(f.all), func(one *recipientState) bool { return !one.details.MayBeDelivered })
	if len(uncertain) == 0 {
		return nil
	}
	return Of("A delivery had already started, so ", nameAll(uncertain), " may have received it. ")
}

// deliveryHistoryNote says how an operator has intervened in a message that was delivered to all its recipients, or
// returns nil if none has.
func deliveryHistoryNote(f *recipientStates, history []api.Event) (text Line) {
	if e := lastEvent(history, isStop); e != nil {
		text = Of(Untrusted(e.By), " tried to stop it, but the delivery was already in progress. ")
	}
	if i := slices.IndexFunc(f.all, func(one *recipientState) bool { return one.details.ReplacedBy != "" }); i >= 0 {
		text = Of(text, "It went to ", Untrusted(f.all[i].details.ReplacedBy), " instead of ", Untrusted(f.all[i].address), ". ")
	}
	return text
}

// DescribeResend says who has resent a message, when, and with which outcome.
func DescribeResend(c Clock, r *api.Resend) Line {
	return Of("Resent by ", Untrusted(r.By), " ", c.In(r.At.Time), " as ", TextLink(MessageURL(string(r.ID)), "a new message"), ": ", Untrusted(r.Describe()))
}

// maxDescribedResends is the number of resends that a headline's details describe.
const maxDescribedResends = 3

// addResends adds the latest resends to the details. If they have made up for all failures, the headline is that of
// the last one that has not failed.
func (m *Message) addResends(c Clock, show *api.ShowResponse, f *recipientStates) {
	var text Line
	for i := max(len(show.Resends)-maxDescribedResends, 0); i < len(show.Resends); i++ {
		text = Of(text, DescribeResend(c, &show.Resends[i]), ". ")
	}
	if text == nil {
		return
	}
	m.Detail = Of(text, m.Detail)
	if m.Open || len(f.awaitingResend()) > len(f.newAddresses(show.Resends)) {
		return
	}
	for _, r := range slices.Backward(show.Resends) {
		if slices.ContainsFunc(r.Recipients, func(to api.ResentRecipient) bool { return to.Outcome.MayArrive() }) {
			m.Detail = Of(endSentence(m.Detail), "The original: ", lowerFirst(m.Headline), ".")
			m.Headline = Of("Resent: ", Untrusted(r.Describe()))
			return
		}
	}
}

// awaitingResend returns the recipients that have not got the message, and will not get it from an earlier resend.
func (f *recipientStates) awaitingResend() []*recipientState {
	return slices.DeleteFunc(slices.Clone(f.all), func(one *recipientState) bool { return !one.isLost() || one.details.Resent.MayArrive() })
}

// newAddresses returns the recipients of resends that the original does not have, unless they have failed.
func (f *recipientStates) newAddresses(resends []api.Resend) (list []api.ResentRecipient) {
	for _, r := range resends {
		for _, to := range r.Recipients {
			if f.byAddress[to.Address] == nil && !to.Indirect && to.Outcome.MayArrive() {
				list = append(list, to)
			}
		}
	}
	return list
}

// SuggestResend returns the addresses with which the Resend form starts, and a sentence that describes them.
func SuggestResend(show *api.ShowResponse) (addresses []string, hint string) {
	f := recipientStatesOf(show)
	lost := f.awaitingResend()
	if failed := slices.DeleteFunc(slices.Clone(lost), func(one *recipientState) bool { return one.state == "removed" }); len(failed) > 0 {
		lost = failed // an operator has removed the others on purpose
	}
	if len(lost) <= len(f.newAddresses(show.Resends)) {
		lost = nil // it has gone to corrected addresses
	}
	seen := map[string]bool{}
	for _, one := range lost {
		if !seen[one.address] && !one.details.MayBeDelivered {
			seen[one.address] = true
			addresses = append(addresses, one.address)
		}
	}
	switch {
	case len(addresses) > 0:
		return addresses, "The recipients that have not received the message, one per line."
	case len(show.Resends) > 0:
		return nil, "One per line. The message has already been resent, so its recipients may get a duplicate."
	}
	return show.History[0].Acceptance.To, "The original recipients, one per line. Recipients that already received the message get a duplicate."
}

// describeRetention says whether a message can be resent and, if not, why. It returns nil if nobody is waiting for it.
func describeRetention(c Clock, id mail.MessageID, show *api.ShowResponse, f *recipientStates) (text Line) {
	dismissal := lastEvent(show.History, func(e *api.Event) bool { return e.Event == "dismissed" })
	if dismissal != nil {
		text = Of(Untrusted(dismissal.By), " dismissed the dead letter ", c.In(dismissal.At.Time), ". ")
	}
	accepted := acceptedEvent(id, show)
	switch {
	case show.RetainedUntil != nil:
		return Of(text, "It can be resent until ", c.At(show.RetainedUntil.Time), ".")
	case show.CanResend():
		return Of(text, "It can be resent until the sender has been notified.")
	case show.Message != nil, len(show.Resends) > 0, len(f.inState("failed", "expired")) == 0, accepted == nil, accepted.From == "", accepted.From == "<>":
		return text
	case dismissal != nil:
		return Of(text, "That deleted its content, so only the sender, ", Untrusted(accepted.From), ", can resend it.")
	}
	return Of("Only the sender, ", Untrusted(accepted.From), ", can resend it, because its content is not retained.")
}
