package presenter

import "quorumta/internal/admin/api"

// addFeedback adds the row for a bounce or complaint that arrived after delivery.
func (t *timelineBuilder) addFeedback(e *api.Event, about Line) {
	if e.Attempted == nil {
		return
	}
	var from Line
	if attemptHost(e) != "" {
		from = Of(", according to ", Named(attemptHost(e)))
	}
	switch {
	case e.Event == "complaint_received" && e.Recipient == "":
		t.appendRow(e, complaint, Of("A recipient complained (", Quoted(e.FeedbackType), ")", from))
	case e.Event == "complaint_received":
		t.appendRow(e, complaint, Of(about, " complained (", Quoted(e.FeedbackType), ")", from))
	case e.FinalRecipient != "":
		t.appendRow(e, cameBack, Of(about, ", forwarded to ", Named(e.FinalRecipient), ", was not delivered", from, ": ", replyText("", e.Reply)))
	default:
		t.appendRow(e, cameBack, Of(about, " was not delivered", from, ": ", replyText("", e.Reply)))
	}
}

// bouncedHeadline returns the headline and details for a message that bounced after delivery.
func bouncedHeadline(back []*fate, delivered int) (head, more Line) {
	head = Of("Bounced after delivery for ", Some(uint64(len(back)), "recipient", "recipients"))
	if len(back) == 1 {
		head = Of("Bounced after delivery for ", Named(back[0].address), ": ", back[0].failureReason())
	}
	return head, Of(deliveredNote(delivered), "The next hop accepted the message, but a bounce arrived later.")
}
