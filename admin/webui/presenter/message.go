package presenter

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/summary"
)

// Message is the data of a message's page.
type Message struct {
	ID               mail.MessageID
	Subject, Owner   string
	Headline, Detail Line
	// State gives the headline its color and icon.
	State      State
	Rows, Next []TimelineRow
	Recipients []Recipient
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
	// Note says what State leaves out.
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

// NewMessagePage builds a message's page. expandRepeats lists every attempt instead of collapsing repeated ones.
func NewMessagePage(c Clock, id mail.MessageID, show *api.ShowResponse, expandRepeats bool) Message {
	recipients := recipientStatesOf(show)
	m := Message{ID: id, Open: show.Message != nil, Held: show.Message != nil && (show.Message.Held || show.Message.Restored)}
	m.Rows = Timeline(c, id, show.History, expandRepeats)
	if show.Message != nil {
		m.PartlyHeld = len(recipients.inState(summary.Held)) > 0
		m.Next = upcomingRows(c, show.Message)
		m.Headline, m.Detail = queuedHeadline(c, show.Message, recipients)
		m.Detail = NewLine(recentRetryNote(c, show.History), m.Detail)
	} else {
		m.Headline, m.Detail = completedHeadline(c, recipients, show.History)
		m.findUnknownRecipient(recipients, acceptedEvent(id, show))
	}
	worstFirst := recipients.worstFirst()
	if i := slices.IndexFunc(worstFirst, func(r *recipientState) bool { return r.State != summary.Expanded }); i >= 0 {
		m.State = worstFirst[i].displayState()
	}
	m.addResends(c, show, recipients)
	m.addDoubts(recipients)
	if show.Notification != nil {
		m.Detail = NewLine(endSentence(m.Detail), describeNotification(show.Notification))
	}
	if retention := describeRetention(c, id, show, recipients); retention != nil {
		m.Detail = NewLine(endSentence(m.Detail), retention)
	}
	security := securityByRecipient(show.History)
	for _, recipient := range worstFirst {
		m.Recipients = append(m.Recipients, Recipient{
			Address: recipient.Address, For: recipient.Replaces, State: recipient.displayState(), Note: recipient.Note(), Security: security[recipient.Address],
		})
	}
	if accepted := acceptedEvent(id, show); accepted != nil {
		m.Subject = accepted.Subject
		m.Owner = accepted.Owner
		m.Facts = messageFacts(id, accepted)
		m.addOmitted(accepted.Acceptance)
	}
	m.StatusSummary = customerSummary(c, id, show, recipients)
	return m
}

// Replies lists the replies that the history shows without their codes.
func (m Message) Replies() (all []Fact) {
	for _, row := range m.Rows {
		for _, piece := range row.Text {
			if row.quotesServer() && piece.Kind == Reply && replyCodes.MatchString(piece.Text) {
				all = append(all, Fact{row.Time, NewLine(piece)})
			}
		}
	}
	return all
}

// endSentence makes a nonempty line end in ". ", so that another sentence can follow.
func endSentence(l Line) Line {
	switch text := l.String(); {
	case text == "", strings.HasSuffix(text, ". "):
		return l
	case strings.HasSuffix(text, "."):
		return NewLine(l, " ")
	}
	return NewLine(l, ". ")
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
	m.Others = NewLine(FormatCount(uint64(first+1)), " to ", FormatCount(uint64(end)), " of ", FormatCount(uint64(all)), ", failed recipients first.")
	if first > 0 {
		m.Others = NewLine(m.Others, " ", TextLink(page(max(first-maxListed, 0)), "Previous"))
	}
	if end < all {
		m.Others = NewLine(m.Others, " ", TextLink(page(end), "Next"))
	}
}

// findUnknownRecipient sets m.Failure.Unknown to the first failed recipient whose mailbox does not exist (status
// X.1.1), unless the message has a null sender.
func (m *Message) findUnknownRecipient(recipients *recipientStates, accepted *api.Event) {
	failed := recipients.inState(summary.Failed, summary.Expired)
	if len(failed) == 0 || accepted == nil || accepted.From == "" || accepted.From == "<>" {
		return
	}
	if i := slices.IndexFunc(failed, func(recipient *recipientState) bool { return recipient.failureReason() == statusReasons["1.1"] }); i >= 0 {
		m.Failure.Unknown = failed[i].Address
	}
}

// AddSuggestions adds suggestions for a recipient address that does not exist.
func (m *Message) AddSuggestions(addresses []string) {
	var all []Piece
	for _, a := range addresses {
		all = append(all, NameLink(SearchURL(a), a))
	}
	if len(all) > 0 {
		m.Detail = NewLine("Mail has been delivered to a similar address: ", joinList(len(all), all), ". ", m.Detail)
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
	all := []Fact{{"Subject", NewLine(Untrusted(b.Subject))}, {"From", NewLine(Untrusted(formatSender(b.From)))}, {"Queue ID", NewLine(Quoted(string(id)))}}
	if b.HeaderID != "" {
		all = append(all, Fact{"Message-ID", NewLine(Quoted(b.HeaderID))})
	}
	if b.Trace != "" {
		all = append(all, Fact{"Trace ID", NewLine(Quoted(b.Trace))})
	}
	all = append(all, Fact{"Size", NewLine(FormatSize(b.Size))})
	if b.Client != "" {
		l := describeClient(b)
		if b.Protocol != "" {
			l = NewLine(l, ", ", Untrusted(b.Protocol))
		}
		all = append(all, Fact{"Client", l})
	}
	if b.Owner != "" {
		all = append(all, Fact{"Application", describeOwner(b.Owner)})
	}
	if len(b.Rules) > 0 {
		all = append(all, Fact{"Rules", NewLine(Untrusted(strings.Join(b.Rules, ", ")))})
	}
	if b.JournalReport != "" {
		all = append(all, Fact{"Journal", NewLine(TextLink(MessageURL(string(b.JournalReport)), "View journal report"))})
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
		warning = earlier(warning, r.WaitReason.WarnAt)
		failure = earlier(failure, r.WaitReason.Expires)
	}
	var rows []TimelineRow
	add := func(t *api.Time, word string, text Line) {
		if t != nil && t.After(c.Now) {
			rows = append(rows, TimelineRow{At: t.Time, Time: c.At(t.Time), State: State(word + "/next"), Text: text})
		}
	}
	add(attempt, "Retry", NewLine("For ", joinList(maxShownNames, recipients)))
	if m.From != "" && m.From != "<>" {
		add(warning, "Warning", NewLine(Untrusted(m.From), " is sent a delay warning"))
		add(failure, "Expiry", NewLine("If still undelivered, the message is returned to ", Untrusted(m.From)))
	} else {
		add(failure, "Expiry", NewLine("If still undelivered, the message is discarded"))
	}
	return rows
}

// earlier returns the earlier of two optional times.
func earlier(a, b *api.Time) *api.Time {
	if a == nil || (b != nil && b.Before(a.Time)) {
		return b
	}
	return a
}

// queuedHeadline returns the headline and details for a message that is still queued.
func queuedHeadline(c Clock, m *api.Message, recipientList *recipientStates) (headline, more Line) {
	if m.Held {
		return NewLine("Held by ", Untrusted(cmp.Or(m.HeldBy, "a rule"))), NewLine(otherOutcomes(recipientList), reasonSentence(m.HeldReason))
	}
	if m.Restored {
		return NewLine("Held because it was restored from a backup"),
			NewLine("It may already have been delivered after the backup was taken. Release it to send it.")
	}
	var queued []*api.Recipient
	for i := range m.Recipients {
		switch m.Recipients[i].State {
		case "pending", "in_flight", "held":
			queued = append(queued, &m.Recipients[i])
		}
	}
	if len(queued) == 0 {
		return NewLine("Delivery is finishing"), nil
	}
	var waiting []*recipientState // the recipients that share the first one's state, preferably not a held one
	first := queued[max(slices.IndexFunc(queued, func(r *api.Recipient) bool { return r.State != "held" }), 0)]
	var others Line
	for _, s := range summary.States() {
		list := recipientList.inState(s)
		switch {
		case !s.IsQueued(), len(list) == 0:
		case slices.ContainsFunc(list, func(r *recipientState) bool { return r.Address == first.Address }):
			waiting = list
		default:
			others = NewLine(others, displayOf(s).state.Label(), " for ", listAddresses(list), ". ")
		}
	}
	recipients := NewLine(Untrusted(first.Address))
	if len(waiting) > 1 {
		recipients = NewLine(Plural(uint64(len(waiting)), "recipient", "recipients"))
	}
	headline = waitHeadline(c, first, recipients)
	if doubtful := recipientList.inState(summary.InDoubt); len(doubtful) > 0 {
		doubt := NewLine("In doubt: ", listAddresses(doubtful), " may already have received it, because ", doubtful[0].Doubt.Describe())
		headline = NewLine(headline, ". ", doubt)
		if slices.Equal(doubtful, waiting) && !waitsFor(first, "key", "order") {
			headline = doubt
		}
	}
	return headline, NewLine(others, otherOutcomes(recipientList), nextAttemptNote(c, queued))
}

// recentRetryNote says that a manual retry in the last two minutes was deferred again. Otherwise it returns
// nil.
func recentRetryNote(c Clock, history []api.Event) Line {
	const recentPeriod = 2 * time.Minute
	var tried, firstDeferral *api.Event
	for i := range history {
		switch e := &history[i]; {
		case e.Event == "retried":
			tried = e
			firstDeferral = nil
		case e.Event == "deferred" && firstDeferral == nil:
			firstDeferral = e
		}
	}
	if tried == nil || firstDeferral == nil || c.Now.Sub(tried.At.Time) > recentPeriod {
		return nil
	}
	return NewLine("It was retried at ", c.WithSeconds(firstDeferral.At.Time), " and deferred again. ")
}

// reasonSentence returns "Reason: ...", or nil if why is empty.
func reasonSentence(reason string) Line {
	if reason == "" {
		return nil
	}
	return NewLine("Reason: ", Quoted(reason), ".")
}

// waitHeadline says why a queued recipient has not been delivered yet.
func waitHeadline(c Clock, r *api.Recipient, recipients Line) Line {
	waitKind := ""
	if r.WaitReason != nil {
		waitKind = r.WaitReason.Kind
	}
	switch {
	case r.State == "held":
		return NewLine("Held by ", Untrusted(cmp.Or(r.HeldBy, "a rule")), " for ", recipients)
	case r.State == "in_flight":
		return NewLine("Being sent to ", recipients)
	case waitKind == "key":
		return NewLine("Queued for ", recipients, ": the message’s encryption key is missing")
	case waitKind == "order" && r.WaitReason.Pause:
		return NewLine("Queued for ", recipients, ": delivery is paused")
	case waitKind == "order":
		return NewLine("Queued for ", recipients, ": delivery is suspended")
	case waitKind == "date" && r.WaitReason.Until != nil:
		return NewLine("Scheduled for ", c.At(r.WaitReason.Until.Time), " at the sender’s request")
	case waitKind == "site":
		return NewLine("Queued for ", recipients, ": ", backoffReason(r.WaitReason.Reason))
	case r.Error != "" || r.Reply != "":
		return NewLine("Deferred for ", recipients, ": ", failureReasonAt(r.Host, r.Error, r.Reply))
	}
	return NewLine("Queued for delivery to ", recipients)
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
	if replyCodePattern.MatchString(reply) {
		return FailureReason("", reply)
	}
	return "the server " + describeFailure("", reply)
}

// otherOutcomes says how many other recipients were delivered, have failed, or were stopped by an operator.
func otherOutcomes(recipients *recipientStates) Line {
	text := deliveredNote(len(recipients.reached()))
	if failed := len(recipients.where((*recipientState).isRefused)); failed > 0 {
		text = NewLine(text, "Delivery failed for ", Plural(uint64(failed), "other recipient", "other recipients"), ". ")
	}
	return NewLine(text, stoppedNote(recipients))
}

// deliveredNote says how many other recipients were delivered, or returns nil if none were.
func deliveredNote(delivered int) Line {
	switch delivered {
	case 0:
		return nil
	case 1:
		return NewLine("Delivered to 1 other recipient. ")
	}
	return NewLine("Delivered to ", FormatCount(uint64(delivered)), " other recipients. ")
}

// nextAttemptNote says when the next attempt is due and when the message expires.
func nextAttemptNote(c Clock, queued []*api.Recipient) Line {
	var next, last *api.Time
	for _, r := range queued {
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
		return NewLine("The next attempt is ", c.In(next.Time), ".")
	}
	return NewLine("The next attempt is ", c.In(next.Time), ". The message expires ", c.In(last.Time), ".")
}

// completedHeadline returns the headline and details for a message that has left the queue.
func completedHeadline(c Clock, recipients *recipientStates, history []api.Event) (headline, more Line) {
	delivered := recipients.reached()
	failed := recipients.inState(summary.Failed, summary.Expired)
	bouncedLater := recipients.where(func(r *recipientState) bool { return r.AfterDelivery })
	withheld := recipients.where((*recipientState).isWithheld)
	lastDelivery := lastEvent(history, func(e *api.Event) bool { return e.Event == "delivered" })
	switch stopped := recipients.where((*recipientState).isStopped); {
	case len(history) == 0:
		return NewLine("Message not found"), nil
	case len(failed) > 0:
		headline = NewLine("Failed for ", Plural(uint64(len(failed)), "recipient", "recipients"))
		if len(failed) == 1 {
			headline = NewLine("Failed for ", Untrusted(failed[0].Address), ": ", failed[0].failureReason())
		}
		return headline, NewLine(deliveredNote(len(delivered)), stoppedNote(recipients))
	case len(bouncedLater) > 0:
		headline, more = bouncedHeadline(bouncedLater, len(delivered))
		return headline, NewLine(stoppedNote(recipients), more)
	case len(stopped) > 0:
		return operatorHeadline(recipients, history)
	case len(withheld) > 0:
		return withheldHeadline(withheld), NewLine(deliveredNote(len(delivered)), withheldNote(withheld[1:], withheld[0].Reason))
	case lastDelivery == nil:
		return NewLine("No longer in the queue"), nil
	case len(delivered) == 1:
		host := cmp.Or(attemptHost(lastDelivery), "The local mailbox")
		return NewLine("Delivered to ", Untrusted(delivered[0].Address), " ", c.In(lastDelivery.At.Time)),
			NewLine(deliveryHistoryNote(recipients, history), Untrusted(host), " accepted it: ", replyWords(delivered[0].Reply))
	}
	return NewLine("Delivered to all ", FormatCount(uint64(len(delivered))), " recipients"),
		NewLine(deliveryHistoryNote(recipients, history), "The last delivery was ", c.In(lastDelivery.At.Time), ".")
}

// withheldHeadline returns the headline for the recipients that have got no mail for the same reason as the first.
func withheldHeadline(withheld []*recipientState) Line {
	first := withheld[0]
	same := slices.DeleteFunc(slices.Clone(withheld), func(r *recipientState) bool { return r.Reason != first.Reason })
	return NewLine(first.displayState().Label(), " for ", listAddresses(same), ": ", Untrusted(first.Reason))
}

// withheldNote names the recipients that have got no mail for another reason than the given one, or returns nil.
func withheldNote(withheld []*recipientState, except string) Line {
	withheld = slices.DeleteFunc(slices.Clone(withheld), func(r *recipientState) bool { return r.Reason == except })
	if len(withheld) == 0 {
		return nil
	}
	return NewLine(withheldHeadline(withheld), ". ")
}

// failureReason returns a short reason for the recipient's last failure.
func (f *recipientState) failureReason() string {
	return failureReasonAt(f.Host, f.Error, f.Reply)
}
