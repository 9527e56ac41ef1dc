package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/summary"
)

// TimelineRow is one entry of a timeline.
type TimelineRow struct {
	At time.Time
	// Time is At formatted. Day is a heading to show before the row, or "".
	Time, Day string
	State     State
	Text      Line
	Node      string
}

// quotesServer reports whether the quotations in the row are replies of a server, and not the words of an operator.
func (r TimelineRow) quotesServer() bool {
	return slices.Contains([]State{stateDelivered, stateDeferred, stateGreylisted, stateFailed, stateExpired, stateBouncedLater}, r.State)
}

// Words returns the text without the codes of its replies.
func (r TimelineRow) Words() Line {
	words := slices.Clone(r.Text)
	for i, piece := range words {
		if r.quotesServer() && piece.Kind == Reply {
			words[i].Text = cmp.Or(replyCodes.ReplaceAllString(piece.Text, ""), piece.Text)
		}
	}
	return words
}

// timelineBuilder turns a history into rows.
type timelineBuilder struct {
	clock         Clock
	id            mail.MessageID
	expandRepeats bool
	rows          []TimelineRow
	// lastDeferrals holds the last deferral of each set of recipients, to collapse repeats.
	lastDeferrals map[string]*repeatedDeferral
	// lastNode is the node that made the latest attempt.
	lastNode string
}

// repeatedDeferral tracks a deferral that recurs with the same reply.
type repeatedDeferral struct {
	key   string
	row   int // index of the row for the repeats, or -1
	count uint64
	since time.Time
}

// Timeline returns a message's history as rows, oldest first. Repeated deferrals are collapsed unless expandRepeats is
// set.
func Timeline(c Clock, id mail.MessageID, history []api.Event, expandRepeats bool) []TimelineRow {
	t := &timelineBuilder{clock: c, id: id, expandRepeats: expandRepeats, lastDeferrals: map[string]*repeatedDeferral{}}
	for i := 0; i < len(history); {
		n := groupLength(history[i:])
		t.addRow(history[i : i+n])
		i += n
	}
	slices.SortStableFunc(t.rows, func(a, b TimelineRow) int { return a.At.Compare(b.At) })
	day := ""
	for i := range t.rows {
		r := &t.rows[i]
		r.Time = c.WithSeconds(r.At)
		if d := c.Day(r.At); d != day {
			r.Day = d
			day = d
		}
	}
	return t.rows
}

// groupLength returns how many leading events differ only in their recipient.
func groupLength(events []api.Event) int {
	first := &events[0]
	n := 1
	for first.Recipient != "" && n < len(events) {
		e := &events[n]
		if e.Event != first.Event || !e.At.Equal(first.At.Time) || e.Attempt != first.Attempt ||
			e.Recipient == "" || len(e.Into) > 0 || replyKey(e) != replyKey(first) {
			break
		}
		n++
	}
	return n
}

// replyKey returns a string for comparing the host and result of attempts.
func replyKey(e *api.Event) string {
	if e.AttemptDetails == nil {
		return ""
	}
	return e.Host + " " + e.Reply + " " + e.Error + e.FinalRecipient + e.Reason
}

// maxShownNames is the maximum number of recipients that a row names.
const maxShownNames = 3

// addRow adds the row for a group of events that differ only in their recipient.
func (t *timelineBuilder) addRow(group []api.Event) {
	e := &group[0]
	var recipients []Piece
	var key strings.Builder
	for i := range group {
		recipients = append(recipients, Emphasized(group[i].Recipient))
		key.WriteString(group[i].Recipient + " ")
	}
	subject := joinList(maxShownNames, recipients)
	switch e.Event {
	case "claimed":
		t.addClaim(e)
	case "delivered":
		t.appendRow(e, stateDelivered,
			NewLine(subject, " via ", Untrusted(cmp.Or(attemptHost(e), "the local mailbox")), durationSuffix(e), ": ", replyText(e.Error, e.Reply)))
	case "deferred":
		if !t.collapseRepeat(key.String(), e) {
			t.appendRow(e, deferralState(e), t.describeAttempt(subject, e))
		}
	case "failed":
		t.appendRow(e, stateFailed, t.describeAttempt(subject, e))
	case "expired":
		t.appendRow(e, stateExpired,
			NewLine(subject, ": gave up after ", FormatDuration(e.At.Sub(t.startTime())), ". Last error: ", replyText(e.Error, e.Reply)))
	case "in_doubt":
		if e.Node == "" { // no attempt was interrupted
			t.appendRow(e, stateInDoubt, NewLine(subject, " received the message, but the submitting client was told to retry, so a duplicate is possible"))
			return
		}
		t.appendRow(e, stateInDoubt, NewLine(subject, ": ", describeDoubt(e), ", so the outcome is unknown. Another attempt may create a duplicate"))
	case "bounce_received", "complaint_received":
		t.addFeedback(e, subject)
	case "warned":
		t.appendRow(e, stateWarned, NewLine("A warning that delivery to ", subject, " is delayed was queued for the sender"))
	default:
		t.addActionRow(e, subject)
	}
}

// describeDoubt returns the cause of an "in_doubt" event. That of a crash names the node.
func describeDoubt(e *api.Event) Line {
	if e.Doubt == summary.Crash {
		return NewLine(Untrusted(e.Node), " stopped during delivery")
	}
	return NewLine(e.Doubt.Describe())
}

// deferralState returns the state to show for a deferral.
func deferralState(e *api.Event) State {
	if e.AttemptDetails != nil && isGreylisting(e.Host, e.Reply) {
		return stateGreylisted
	}
	return stateDeferred
}

// startTime returns the time of the first row, or now if there is none.
func (t *timelineBuilder) startTime() time.Time {
	if len(t.rows) > 0 {
		return t.rows[0].At
	}
	return t.clock.Now
}

// attemptHost returns the host, IP address or transport of an attempt, or "" if e has none.
func attemptHost(e *api.Event) string {
	if e.AttemptDetails == nil {
		return ""
	}
	return cmp.Or(e.Host, e.IP, e.Transport)
}

// durationSuffix returns " in DURATION" for an attempt that took at least 50 ms.
func durationSuffix(e *api.Event) string {
	if e.DurationMS < 50 {
		return ""
	}
	return " in " + FormatDuration(time.Duration(e.DurationMS)*time.Millisecond)
}

// describeAttempt describes a failed attempt: its recipients, host and reply.
func (t *timelineBuilder) describeAttempt(subject Line, e *api.Event) Line {
	if e.AttemptDetails == nil {
		return subject
	}
	if e.Error == "internal" && replyCodePattern.MatchString(e.Reply) {
		return NewLine(subject, ": not sent, because ", FailureReason(e.Error, e.Reply), ": ", Quoted(e.Reply))
	}
	if h := attemptHost(e); h != "" {
		subject = NewLine(subject, " at ", Untrusted(h))
	}
	text := NewLine(subject, ": ", replyText(e.Error, e.Reply))
	if e.Remark != "" {
		text = NewLine(text, ". The relay notes: ", Untrusted(e.Remark))
	}
	return text
}

// collapseRepeat merges a deferral into a summary row if it repeats the previous one for the same recipients,
// and reports whether it did.
func (t *timelineBuilder) collapseRepeat(recipients string, e *api.Event) bool {
	key := replyKey(e)
	last := t.lastDeferrals[recipients]
	if t.expandRepeats || last == nil || last.key != key {
		t.lastDeferrals[recipients] = &repeatedDeferral{key: key, row: -1}
		return false
	}
	if last.row < 0 {
		last.row = len(t.rows)
		last.since = e.At.Time
		t.appendRow(e, deferralState(e), nil)
	}
	last.count++
	row := &t.rows[last.row]
	row.At = e.At.Time
	row.Node = e.Node
	times := "once more, with the same result"
	if last.count > 1 {
		times = FormatCount(last.count) + " more times " + t.clock.Since(last.since) + ", with the same result"
	}
	row.Text = NewLine(Emphasized(e.Recipient), ", ", times, ". ", TextLink("?each=1", "Show all attempts"))
	return true
}

// addClaim adds a row if a different node has taken over delivery, after a failover or a leadership transfer.
func (t *timelineBuilder) addClaim(e *api.Event) {
	if t.lastNode != "" && e.Node != t.lastNode {
		t.appendRow(e, stateMoved, NewLine(Untrusted(e.Node), " took over delivery from ", Untrusted(t.lastNode)))
	}
	if e.Helper != "" {
		t.appendRow(e, stateMoved, NewLine(Untrusted(e.Helper), " made the attempt, because ", Untrusted(e.Reason)))
	}
	t.lastNode = e.Node
}

// appendRow appends a row with the time and node of e.
func (t *timelineBuilder) appendRow(e *api.Event, s State, text Line) {
	t.rows = append(t.rows, TimelineRow{At: e.At.Time, State: s, Text: text, Node: e.Node})
}
