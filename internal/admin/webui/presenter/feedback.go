package presenter

import "quorumta/internal/admin/api"

// addFeedback adds the row for a bounce or complaint that arrived after delivery.
func (t *telling) feedback(e *api.Event, about Line) {
	if e.Attempted == nil {
		return
	}
	var from Line
	if host(e) != "" {
		from = Of(", according to ", Named(host(e)))
	}
	switch {
	case e.Event == "complaint_received" && e.Recipient == "":
		t.row(e, complaint, Of("A recipient complained (", Quoted(e.FeedbackType), ")", from))
	case e.Event == "complaint_received":
		t.row(e, complaint, Of(about, " complained (", Quoted(e.FeedbackType), ")", from))
	case e.FinalRecipient != "":
		t.row(e, cameBack, Of(about, ", forwarded to ", Named(e.FinalRecipient), ", was not delivered", from, ": ", replyText("", e.Reply)))
	default:
		t.row(e, cameBack, Of(about, " was not delivered", from, ": ", replyText("", e.Reply)))
	}
}

// bouncedHeadline returns the headline and details for a message that bounced after delivery.
func bouncedHead(back []*fate, delivered int) (head, more Line) {
	head = Of("Bounced after delivery for ", Some(uint64(len(back)), "recipient", "recipients"))
	if len(back) == 1 {
		head = Of("Bounced after delivery for ", Named(back[0].address), ": ", back[0].why())
	}
	return head, Of(delivery(delivered), "The next hop accepted the message, but a bounce arrived later.")
}
