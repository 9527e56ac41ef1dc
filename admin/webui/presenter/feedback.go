package presenter

import "quorumta/admin/api"

// addFeedback adds the row for a bounce or complaint that arrived after delivery.
func (t *timelineBuilder) addFeedback(e *api.Event, subject Line) {
	if e.AttemptDetails == nil {
		return
	}
	var from Line
	if attemptHost(e) != "" {
		from = NewLine(", according to ", Untrusted(attemptHost(e)))
	}
	switch {
	case e.Event == "complaint_received" && e.Recipient == "":
		t.appendRow(e, stateComplaint, NewLine("A recipient complained (", Quoted(e.FeedbackType), ")", from))
	case e.Event == "complaint_received":
		t.appendRow(e, stateComplaint, NewLine(subject, " complained (", Quoted(e.FeedbackType), ")", from))
	case e.FinalRecipient != "":
		t.appendRow(e, stateBouncedLater,
			NewLine(subject, ", forwarded to ", Untrusted(e.FinalRecipient), ", was not delivered", from, ": ", replyText("", e.Reply)))
	default:
		t.appendRow(e, stateBouncedLater, NewLine(subject, " was not delivered", from, ": ", replyText("", e.Reply)))
	}
}

// bouncedHeadline returns the headline and details for a message that bounced after delivery.
func bouncedHeadline(bounced []*recipientState, delivered int) (headline, more Line) {
	headline = NewLine("Bounced after delivery for ", Plural(uint64(len(bounced)), "recipient", "recipients"))
	if len(bounced) == 1 {
		headline = NewLine("Bounced after delivery for ", Untrusted(bounced[0].Address), ": ", bounced[0].failureReason())
	}
	return headline, NewLine(deliveredNote(delivered), "The next hop accepted the message, but a bounce arrived later.")
}
