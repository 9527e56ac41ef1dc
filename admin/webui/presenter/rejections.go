package presenter

import (
	"cmp"
	"strings"

	"quorumta/admin/api"
	"quorumta/queue/event"
)

// stateDiscarded is the state of mail that a rule has dropped although its client was told that it was accepted.
const stateDiscarded State = "Discarded/failed/A rule deleted the mail as it arrived. Its sender was told that it was accepted."

// stages names what was rejected at each SMTP stage.
var stages = map[string]string{
	"connect": "The connection", "ehlo": "The client’s greeting", "auth": "The login attempt", "mail": "The sender", "rcpt": "The recipient", "data": "The message",
	"tls": "The TLS handshake", "session": "The session",
}

// recordActions returns the buttons for the rejections that a search has found.
func (r *SearchResults) recordActions() (buttons []Button) {
	if list := r.Records.Rejections; len(list) > 0 && list[0].Client != "" && strings.Contains(r.Query, list[0].Client) {
		buttons = append(buttons, Button{Name: "Capture a transcript…", To: captureFormURL("client", list[0].Client)})
	}
	if r.Exact.OnlyRejected && !r.Exact.OnlyDiscarded {
		buttons = append(buttons,
			Button{Name: "Rejections over time", To: ChartsURL("", "", "week")},
			Button{Name: "Most rejected clients", To: TopURL(api.TopRequest{GroupBy: "client", Period: "day", Order: "refused"})},
		)
	}
	return buttons
}

// discardNote says what has become of a message with discarded recipients.
func discardNote(r *api.Rejection) Line {
	cause := "The sender was told that it was accepted"
	if r.Rule == event.SuppressionRule {
		cause = "The application’s suppression list has the address"
	}
	note := NewLine(cause, ", and the content was not kept")
	if r.QueueID != "" {
		note = NewLine(cause, ", and ", TextLink(MessageURL(r.QueueID), "the message"), " was queued for its other recipients")
	}
	if len(r.Rewritten) > 0 {
		note = NewLine(note, ". Rules had changed the recipients to ", Untrusted(strings.Join(r.Rewritten, ", ")))
	}
	return note
}

// rejectionRow formats one rejection.
func rejectionRow(c Clock, r *api.Rejection) SearchRow {
	row := SearchRow{State: stateRejected, At: c.At(r.At.Time)}
	if strings.HasPrefix(r.Reply, "4") {
		row.State = stateTempRejected
	}
	verb := " was rejected"
	if isGreylisting("", r.Reply) {
		row.State = stateGreylisted
		verb = " was greylisted"
	}
	if r.Stage == "tls" || r.Stage == "session" {
		row.State = stateAborted
		verb = " failed"
	}
	if r.Discarded {
		row.State = stateDiscarded
		verb = " was discarded"
	}
	if r.Discarded && r.Rule == event.SuppressionRule {
		row.State = stateSuppressed
		verb = " was suppressed"
	}
	var to []Piece
	for _, a := range r.To {
		to = append(to, Untrusted(a))
	}
	switch r.From {
	case "":
		row.Subject = NewLine(TextLink(rejectionURL(r), cmp.Or(stages[r.Stage], "A command")))
	case "<>":
		row.Subject = NewLine(TextLink(rejectionURL(r), noSender))
	default:
		row.Subject = NewLine(NameLink(rejectionURL(r), r.From))
	}
	if len(to) > 0 {
		row.Subject = NewLine(row.Subject, " to ", joinList(maxShownNames, to))
	}
	row.Addresses = NewLine("From ", describeRejectedClient(r), " on node ", r.Node)
	row.Last = NewLine(Quoted(replyCodes.ReplaceAllString(r.Reply, "")))
	if r.Discarded {
		row.Last = discardNote(r)
	}
	row.Reason = NewLine(cmp.Or(stages[r.Stage], "The command"), verb)
	if r.Rule != "" {
		row.Reason = NewLine(row.Reason, " by the rule “", Untrusted(r.Rule), "”")
	}
	if r.Count > 1 && r.Since != nil {
		row.Reason = NewLine(row.Reason, ", the latest of ", FormatCount(uint64(r.Count)), " similar rejections since ", c.WithSeconds(r.Since.Time))
	}
	return row
}
