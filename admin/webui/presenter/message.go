package presenter

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Message is the data of a message's page.
type Message struct {
	ID               mail.MessageID
	Subject, Owner   string
	Headline, Detail Line
	Rows, Next       []TimelineRow
	Recipients       []Recipient
	// Others says which recipients are listed, and links to the other pages.
	Others       Line
	Facts, Route []Fact
	// RouteOf is the recipient that Route describes.
	RouteOf string
	// Open means that the message is still queued, and Held that it must be released first.
	Open, Held bool
	// PartlyHeld means that a recipient is held.
	PartlyHeld bool
	// StatusSummary is a summary that can be sent to a customer.
	StatusSummary string
	Failure       FailureDetails
}

// FailureDetails holds the details of a failed message that the page can investigate further.
type FailureDetails struct {
	// Unknown is a recipient that was rejected because its mailbox does not exist.
	Unknown string
}

// Recipient is one recipient and its state.
type Recipient struct {
	Address, For string
	State        State
	// Note says what operators have done to it.
	Note string
	// Security describes the TLS and the DKIM signatures of its delivery, or why it was not queued.
	Security []Line
}

// Fact is a labeled value.
type Fact struct {
	Label string
	Text  Line
}

// maxListed is the number of recipients per page.
const maxListed = 50

// MessageOf builds a message's page. expandRepeats lists every attempt instead of collapsing repeated ones.
func MessageOf(c Clock, id mail.MessageID, show *api.ShowResponse, expandRepeats bool) Message {
	f := recipientStatesOf(show)
	m := Message{ID: id, Open: show.Message != nil, Held: show.Message != nil && (show.Message.Held || show.Message.Restored)}
	m.Rows = Timeline(c, id, show.History, expandRepeats)
	if show.Message != nil {
		m.PartlyHeld = len(f.inState("held")) > 0
		m.Next = upcomingRows(c, show.Message)
		m.Headline, m.Detail = queuedHeadline(c, show.Message, f)
		m.Detail = Of(recentRetryNote(c, show.History), m.Detail)
	} else {
		m.Headline, m.Detail = completedHeadline(c, f, show.History)
		m.findUnknownRecipient(f, acceptedEvent(id, show))
	}
	m.addResends(c, show, f)
	if show.Notification != nil {
		m.Detail = Of(endSentence(m.Detail), describeNotification(show.Notification))
	}
	if retention := describeRetention(c, id, show, f); retention != nil {
		m.Detail = Of(endSentence(m.Detail), retention)
	}
	security := securityByRecipient(show.History)
	for _, one := range f.worstFirst() {
		m.Recipients = append(m.Recipients, Recipient{Address: one.address, For: one.replaces, State: one.display(), Note: one.details.Note(), Security: security[one.address]})
	}
	if b := acceptedEvent(id, show); b != nil {
		m.Subject, m.Owner, m.Facts = b.Subject, b.Owner, messageFacts(id, b)
		m.addOmitted(b.Acceptance)
	}
	m.StatusSummary = customerSummary(c, id, show, f)
	return m
}

// endSentence makes a nonempty line end in ". ", so that another sentence can follow.
func endSentence(l Line) Line {
	switch text := l.String(); {
	case text == "", strings.HasSuffix(text, ". "):
		return l
	case strings.HasSuffix(text, "."):
		return Of(l, " ")
	}
	return Of(l, ". ")
}

// ListFrom trims the recipients to the page that starts at offset first, and adds paging links.
func (m *Message) ListFrom(first int) {
	all := len(m.Recipients)
	if all <= maxListed {
		return
	}
	first = min(max(first, 0), all-1)
	end := min(first+maxListed, all)
	page := func(first int) string {
		return MessageURL(string(m.ID)) + "?recipients=" + strconv.Itoa(first) + "#recipients"
	}
	m.Recipients = m.Recipients[first:end]
	m.Others = Of(Count(uint64(first+1)), " to ", Count(uint64(end)), " of ", Count(uint64(all)), ", failed recipients first.")
	if first > 0 {
		m.Others = Of(m.Others, " ", TextLink(page(max(first-maxListed, 0)), "Previous"))
	}
	if end < all {
		m.Others = Of(m.Others, " ", TextLink(page(end), "Next"))
	}
}

// findUnknownRecipient sets m.Failure from the failed recipients, unless the message has a null sender.
func (m *Message) findUnknownRecipient(f *recipientStates, b *api.Event) {
	failed := f.inState("failed", "expired")
	if len(failed) == 0 || b == nil || b.From == "" || b.From == "<>" {
		return
	}
	if i := slices.IndexFunc(failed, func(one *recipientState) bool { return one.failureReason() == statusReasons["1.1"] }); i >= 0 {
		m.Failure.Unknown = failed[i].address
	}
}

// AddSuggestions adds suggestions for a recipient address that does not exist.
func (m *Message) AddSuggestions(addresses []string) {
	var all []Piece
	for _, a := range addresses {
		all = append(all, NameLink(SearchURL(a), a))
	}
	if len(all) > 0 {
		m.Detail = Of("Mail has been delivered to a similar address: ", joinList(len(all), all), ". ", m.Detail)
	}
}

// acceptedEvent returns the event that accepted the message, or nil if the history lacks it.
func acceptedEvent(id mail.MessageID, show *api.ShowResponse) *api.Event {
	for i := range show.History {
		if e := &show.History[i]; e.Event == "accepted" && e.ID == id && e.Acceptance != nil {
			return e
		}
	}
	return nil
}

// messageFacts lists a message's subject, sender, IDs, size, client and rules.
func messageFacts(id mail.MessageID, e *api.Event) []Fact {
	b := e.Acceptance
	all := []Fact{{"Subject", Of(Untrusted(b.Subject))}, {"From", Of(Untrusted(formatSender(b.From)))}, {"Queue ID", Of(Quoted(string(id)))}}
	if b.HeaderID != "" {
		all = append(all, Fact{"Message-ID", Of(Quoted(b.HeaderID))})
	}
	if b.Trace != "" {
		all = append(all, Fact{"Trace ID", Of(Quoted(b.Trace))})
	}
	all = append(all, Fact{"Size", Of(Size(b.Size))})
	if b.Client != "" {
		l := describeClient(b)
		if b.Protocol != "" {
			l = Of(l, ", ", Untrusted(b.Protocol))
		}
		all = append(all, Fact{"Client", l})
	}
	if b.Owner != "" {
		all = append(all, Fact{"Application", Of(Untrusted(b.Owner))})
	}
	if len(b.Rules) > 0 {
		all = append(all, Fact{"Rules", Of(Untrusted(strings.Join(b.Rules, ", ")))})
	}
	if b.JournalReport != "" {
		all = append(all, Fact{"Journal", Of(TextLink(MessageURL(string(b.JournalReport)), "View journal report"))})
	}
	return all
}

// formatSender formats an envelope sender, spelling out the null sender.
func formatSender(from string) string {
	if from == "" || from == "<>" {
		return "<> (null sender)"
	}
	return from
}

// upcomingRows returns timeline rows for a queued message's next retry, delay warning and expiry.
func upcomingRows(c Clock, m *api.Message) []TimelineRow {
	var attempt, warning, failure *api.Time
	var recipients []Piece
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if r.WaitReason == nil || m.Held {
			continue
		}
		until := cmp.Or(r.WaitReason.Until, r.Due)
		if r.State == "pending" && until != nil && until.After(c.Now) {
			recipients = append(recipients, Untrusted(r.Address))
			attempt = earlier(attempt, until)
		}
		warning, failure = earlier(warning, r.WaitReason.Warns), earlier(failure, r.WaitReason.Expires)
	}
	var rows []TimelineRow
	add := func(t *api.Time, word string, text Line) {
		if t != nil && t.After(c.Now) {
			rows = append(rows, TimelineRow{At: t.Time, Time: c.At(t.Time), State: State(word + "/next"), Text: text})
		}
	}
	add(attempt, "Retry", Of("For ", joinList(maxShownNames, recipients)))
	if m.From != "" && m.From != "<>" {
		add(warning, "Warning", Of(Untrusted(m.From), " is sent a delay warning"))
		add(failure, "Expiry", Of("If still undelivered, the message is returned to ", Untrusted(m.From)))
	} else {
		add(failure, "Expiry", Of("If still undelivered, the message is discarded"))
	}
	return rows
}

// earlier returns the earlier of two optional times.
func earlier(a, b *api.Time) *api.Time {
	if a == nil || b != nil && b.Before(a.Time) {
		return b
	}
	return a
}

// queuedHeadline returns the headline and details for a message that is still queued.
func queuedHeadline(c Clock, m *api.Message, f *recipientStates) (head, more Line) {
	if m.Held {
		return Of("Held by ", Untrusted(cmp.Or(m.HeldBy, "a rule"))), Of(otherOutcomes(f), reasonSentence(m.HeldReason))
	}
	if m.Restored {
		return Of("Held because it was restored from a backup"), Of("It may already have been delivered after the backup was taken. Release it to send it.")
	}
	var open []*api.Recipient
	for i := range m.Recipients {
		switch m.Recipients[i].State {
		case "pending", "in_flight", "held":
			open = append(open, &m.Recipients[i])
		}
	}
	if len(open) == 0 {
		return Of("Delivery is finishing"), nil
	}
	first := open[0]
	recipients := Of(Untrusted(first.Address))
	if len(open) > 1 {
		recipients = Of(Plural(uint64(len(open)), "recipient", "recipients"))
	}
	return waitHeadline(c, first, recipients), Of(otherOutcomes(f), nextAttemptNote(c, open))
}

// recentRetryNote says that a manual retry in the last two minutes was deferred again. Otherwise it returns
// nil.
func recentRetryNote(c Clock, history []api.Event) Line {
	const moment = 2 * time.Minute
	var tried, firstDeferral *api.Event
	for i := range history {
		switch e := &history[i]; {
		case e.Event == "retried":
			tried, firstDeferral = e, nil
		case e.Event == "deferred" && firstDeferral == nil:
			firstDeferral = e
		}
	}
	if tried == nil || firstDeferral == nil || c.Now.Sub(tried.At.Time) > moment {
		return nil
	}
	return Of("It was retried at ", c.WithSeconds(firstDeferral.At.Time), " and deferred again. ")
}

// reasonSentence returns "Reason: ...", or nil if why is empty.
func reasonSentence(reason string) Line {
	if reason == "" {
		return nil
	}
	return Of("Reason: ", Quoted(reason), ".")
}

// waitHeadline says why a queued recipient has not been delivered yet.
func waitHeadline(c Clock, r *api.Recipient, recipients Line) Line {
	description := ""
	if r.WaitReason != nil {
		description = r.WaitReason.For
	}
	switch {
	case r.State == "held":
		return Of("Held by ", Untrusted(cmp.Or(r.HeldBy, "a rule")), " for ", recipients)
	case r.State == "in_flight":
		return Of("Being sent to ", recipients)
	case description == "key":
		return Of("Queued for ", recipients, ": the message’s encryption key is missing")
	case description == "order":
		return Of("Queued for ", recipients, ": delivery is suspended")
	case description == "date" && r.WaitReason.Until != nil:
		return Of("Scheduled for ", c.At(r.WaitReason.Until.Time), " at the sender’s request")
	case description == "site":
		return Of("Queued for ", recipients, ": ", backoffReason(r.WaitReason.Reason))
	case r.Error != "" || r.Reply != "":
		return Of("Deferred for ", recipients, ": ", failureReasonAt(r.Host, r.Error, r.Reply))
	case r.InDoubtAttempts > 0:
		return Of("In doubt: ", recipients, " may already have received it")
	}
	return Of("Queued for delivery to ", recipients)
}

// backoffReason explains why a destination is backing off, given its last error.
func backoffReason(reason string) string {
	if reason == "" {
		return "the server is temporarily unavailable"
	}
	host, reply, _ := strings.Cut(reason, ": ")
	if strings.Contains(host, " ") { // an explanation precedes the host
		_, reply, _ = strings.Cut(reply, ": ")
	}
	if code.MatchString(reply) {
		return FailureReason("", reply)
	}
	return "the server " + describeFailure("", reply)
}

// otherOutcomes says how many other recipients were delivered, have failed, or were stopped by an operator.
func otherOutcomes(f *recipientStates) Line {
	text := deliveredNote(len(f.inState("delivered")))
	if failed := len(f.inState("failed", "expired", "bounce_received")); failed > 0 {
		text = Of(text, "Delivery failed for ", Plural(uint64(failed), "other recipient", "other recipients"), ". ")
	}
	return Of(text, stoppedNote(f))
}

// deliveredNote says how many other recipients were delivered, or returns nil if none were.
func deliveredNote(have int) Line {
	switch have {
	case 0:
		return nil
	case 1:
		return Of("Delivered to 1 other recipient. ")
	}
	return Of("Delivered to ", Count(uint64(have)), " other recipients. ")
}

// nextAttemptNote says when the next attempt is due and when the message expires.
func nextAttemptNote(c Clock, open []*api.Recipient) Line {
	var next, last *api.Time
	for _, r := range open {
		if r.WaitReason == nil {
			continue
		}
		if r.State == "pending" {
			next = earlier(next, cmp.Or(r.WaitReason.Until, r.Due))
		}
		last = earlier(last, r.WaitReason.Expires)
	}
	switch {
	case next == nil || !next.After(c.Now):
		return nil
	case last == nil:
		return Of("The next attempt is ", c.In(next.Time), ".")
	}
	return Of("The next attempt is ", c.In(next.Time), ". The message expires ", c.In(last.Time), ".")
}

// completedHeadline returns the headline and details for a message that has left the queue.
func completedHeadline(c Clock, f *recipientStates, history []api.Event) (head, more Line) {
	have, failed := f.inState("delivered"), f.inState("failed", "expired")
	all := f.finalCount()
	var end time.Time
	for i := range history {
		if history[i].Event == "delivered" {
			end = history[i].At.Time
		}
	}
	switch actions := f.inState("removed", "bounced"); {
	case len(history) == 0:
		return Of("Message not found"), nil
	case len(failed) > 0:
		head = Of("Failed for ", Plural(uint64(len(failed)), "recipient", "recipients"))
		if len(failed) == 1 {
			head = Of("Failed for ", Untrusted(failed[0].address), ": ", failed[0].failureReason())
		}
		return head, Of(deliveredNote(len(have)), stoppedNote(f))
	case len(f.inState("bounce_received")) > 0:
		head, more = bouncedHeadline(f.inState("bounce_received"), len(have))
		return head, Of(stoppedNote(f), more)
	case len(actions) > 0:
		return operatorHeadline(f, history)
	case len(have) == 1 && all == 1:
		return Of("Delivered to ", Untrusted(have[0].address), " ", c.In(have[0].last.At.Time)),
			Of(deliveryHistoryNote(f, history), Untrusted(cmp.Or(attemptHost(have[0].last), "The local mailbox")), " accepted it: ", replyText("", have[0].last.Reply))
	case len(have) == all && all > 0:
		return Of("Delivered to all ", Count(uint64(all)), " recipients"), Of(deliveryHistoryNote(f, history), "The last delivery was ", c.In(end), ".")
	}
	return Of("No longer in the queue"), nil
}

// failureReason returns a short reason for the recipient's last failure.
func (f *recipientState) failureReason() string {
	if f.last == nil || f.last.AttemptDetails == nil {
		return "delivery failed"
	}
	return failureReasonAt(f.last.Host, f.last.Error, f.last.Reply)
}
