package presenter

import (
	"strings"

	"quorumta/admin/api"
)

// stateDiscarded is the state of mail that a rule has dropped although its client got 250.
const stateDiscarded State = "Discarded/failed"

// NewDiscardsPage builds the results page of a search for discarded mail only.
func NewDiscardsPage(c Clock, query string, interpretation []string, r *api.Rejections) SearchPage {
	n := uint64(len(r.Discards))
	out := SearchPage{Headline: NewLine(Plural(n, "discard", "discards")), Discarded: discardList(c, r), Notes: []Line{describeInterpretation(c, interpretation)}}
	switch {
	case r.Cursor != "":
		out.Headline = NewLine("The latest ", out.Headline)
		out.Discarded.PageLinks = []Button{{Name: "Show older", To: SearchURL(query) + "&cursor=" + escape(r.Cursor)}}
	case n == 0 && len(r.Missing) > 0:
		out.Headline = NewLine("No discarded mail so far: some nodes did not respond")
	case n == 0:
		out.Headline = NewLine("No discarded mail")
	}
	if n > 0 {
		out.Actions = []Button{{Name: "Export CSV", To: "/messages.csv?q=" + escape(query)}}
	}
	out.Completeness = rejectionList(c, r).Note
	if r.Since != nil {
		out.Completeness = NewLine(out.Completeness, " Discards have been recorded ", c.Since(r.Since.Time), ".")
	} else if n == 0 && len(r.Missing) == 0 {
		out.Completeness = NewLine("Either this search cannot match discarded mail, or no records are retained. The keep.refused setting controls their retention.")
	}
	return out
}

// discardList formats discards as rows.
func discardList(c Clock, r *api.Rejections) (out ResultList) {
	for i := range r.Discards {
		out.Rows = append(out.Rows, rejectionRow(c, &r.Discards[i]))
	}
	return out
}

// discardNote says what has become of a message with discarded recipients.
func discardNote(r *api.Rejection) Line {
	note := NewLine("The client got 250, and the content was not kept")
	if r.QueueID != "" {
		note = NewLine("The client got 250, and ", TextLink(MessageURL(r.QueueID), "the message"), " was queued for its other recipients")
	}
	if len(r.Rewritten) > 0 {
		note = NewLine(note, ". Rules had changed the recipients to ", Untrusted(strings.Join(r.Rewritten, ", ")))
	}
	return note
}
