package presenter

import (
	"slices"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/summary"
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

// listAddresses lists the first addresses of some recipients.
func listAddresses(recipients []*recipientState) Line {
	var names []Piece
	for _, recipient := range recipients {
		names = append(names, Untrusted(recipient.Address))
	}
	return joinList(maxShownNames, names)
}

// operatorHeadline returns the headline and details for a message that an operator removed or bounced.
func operatorHeadline(recipients *recipientStates, history []api.Event) (headline, more Line) {
	e := lastEvent(history, isStop)
	if e == nil {
		return NewLine("No longer in the queue"), nil
	}
	headline = NewLine("Removed by ", Untrusted(e.By))
	more = NewLine(endSentence(reasonSentence(e.Reason)), "The sender was not notified.")
	if e.Event == "bounced" {
		headline = NewLine("Bounced by ", Untrusted(e.By))
		more = reasonSentence(e.Reason)
	}
	if reached := recipients.reached(); len(reached) > 0 {
		headline = NewLine(headline, " for ", listAddresses(recipients.where((*recipientState).isStopped)), "; delivered to ", listAddresses(reached))
	}
	return headline, NewLine(withheldNote(recipients.where((*recipientState).isWithheld), ""), more)
}

// stoppedNote names the recipients that an operator has removed or bounced, and those that the configuration has
// withheld the mail from. It returns nil if there are none.
func stoppedNote(recipients *recipientStates) (text Line) {
	if list := recipients.inState(summary.Removed); len(list) > 0 {
		text = NewLine("Removed for ", listAddresses(list), ". ")
	}
	if list := recipients.where(func(r *recipientState) bool { return r.State == summary.Bounced && !r.AfterDelivery }); len(list) > 0 {
		text = NewLine(text, "Bounced by an operator for ", listAddresses(list), ". ")
	}
	return NewLine(text, withheldNote(recipients.where((*recipientState).isWithheld), ""))
}

// deliveryHistoryNote says how an operator has intervened in a message that was delivered to all its recipients, or
// returns nil if none has.
func deliveryHistoryNote(recipients *recipientStates, history []api.Event) (text Line) {
	if e := lastEvent(history, isStop); e != nil {
		text = NewLine(Untrusted(e.By), " tried to stop it, but the delivery was already in progress. ")
	}
	if i := slices.IndexFunc(recipients.all, func(recipient *recipientState) bool { return recipient.ReplacedBy != "" }); i >= 0 {
		text = NewLine(text, "It went to ", Untrusted(recipients.all[i].ReplacedBy), " instead of ", Untrusted(recipients.all[i].Address), ". ")
	}
	return text
}

// DescribeResend says who has resent a message, when, and with which outcome.
func DescribeResend(c Clock, r *api.Resend) Line {
	return NewLine("Resent by ", Untrusted(r.By), " ", c.In(r.At.Time), " as ",
		TextLink(MessageURL(string(r.ID)), "a new message"), ": ", Untrusted(r.Describe()))
}

// maxDescribedResends is the number of resends that a headline's details describe.
const maxDescribedResends = 3

// addResends adds the latest resends to the details. If they have made up for all failures, the headline is that of
// the last one that has not failed.
func (m *Message) addResends(c Clock, show *api.ShowResponse, recipients *recipientStates) {
	var text Line
	for i := max(len(show.Resends)-maxDescribedResends, 0); i < len(show.Resends); i++ {
		text = NewLine(text, DescribeResend(c, &show.Resends[i]), ". ")
	}
	if text == nil {
		return
	}
	m.Detail = NewLine(text, m.Detail)
	if m.Open || len(recipients.awaitingResend()) > len(recipients.newAddresses(show.Resends)) {
		return
	}
	for _, r := range slices.Backward(show.Resends) {
		if slices.ContainsFunc(r.Recipients, func(to api.ResentRecipient) bool { return to.Outcome.MayArrive() }) {
			m.Detail = NewLine(endSentence(m.Detail), "The original: ", lowerFirst(m.Headline), ".")
			m.State = stateResent
			m.Headline = NewLine("Resent: ", Untrusted(r.Describe()))
			return
		}
	}
}

// awaitingResend returns the recipients that have not got the message, and will not get it from an earlier resend.
func (f *recipientStates) awaitingResend() []*recipientState {
	return f.where(func(r *recipientState) bool { return r.isUndelivered() && !r.Resent.MayArrive() })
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

// SuggestResend returns the failed recipients that have not been resent, with which the Resend form starts.
func SuggestResend(show *api.ShowResponse) (addresses []string) {
	f := recipientStatesOf(show)
	lost := slices.DeleteFunc(f.inState(summary.Failed, summary.Expired, summary.Bounced),
		func(recipient *recipientState) bool { return recipient.Resent.MayArrive() })
	if len(lost) <= len(f.newAddresses(show.Resends)) {
		lost = nil // it has gone to corrected addresses
	}
	seen := map[string]bool{}
	for _, recipient := range lost {
		if !seen[recipient.Address] && !recipient.MayBeDelivered {
			seen[recipient.Address] = true
			addresses = append(addresses, recipient.Address)
		}
	}
	return addresses
}

// describeRetention says whether a message can be resent and, if not, why. It returns nil if nobody is waiting for it.
func describeRetention(c Clock, id mail.MessageID, show *api.ShowResponse, recipients *recipientStates) (text Line) {
	dismissal := lastEvent(show.History, func(e *api.Event) bool { return e.Event == "dismissed" })
	if dismissal != nil {
		text = NewLine(Untrusted(dismissal.By), " dismissed the dead letter ", c.In(dismissal.At.Time), ". ")
	}
	accepted := acceptedEvent(id, show)
	switch {
	case show.RetainedUntil != nil:
		return NewLine(text, "It can be resent until ", c.At(show.RetainedUntil.Time), ".")
	case show.CanResend():
		return NewLine(text, "It can be resent until the sender has been notified.")
	// Say nothing more if the message is still queued, was resent, has not failed, or has no sender to resend it.
	case show.Message != nil, len(show.Resends) > 0, len(recipients.inState(summary.Failed, summary.Expired)) == 0, accepted == nil, accepted.From == "",
		accepted.From == "<>":
		return text
	case dismissal != nil:
		return NewLine(text, "That deleted its content, so only the sender, ", Untrusted(accepted.From), ", can resend it.")
	}
	return NewLine("Only the sender, ", Untrusted(accepted.From), ", can resend it, because its content is not retained.")
}
