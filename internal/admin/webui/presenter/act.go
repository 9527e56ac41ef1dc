package presenter

import (
	"strings"

	"quorumta/internal/admin/api"
)

// addActionRow adds the timeline row for an acceptance, alias expansion or operator action.
func (t *timelineBuilder) addActionRow(e *api.Event, about Line) {
	switch e.Event {
	case "accepted":
		t.addAccepted(e)
	case "expanded":
		t.appendRow(e, expanded, Of(about, " is an alias for ", newRecipients(e)))
	case "held":
		t.appendRow(e, held, byWhom(e))
	case "released", "resumed":
		t.appendRow(e, released, byWhom(e))
	case "removed":
		t.appendRow(e, removed, Of(byWhom(e), ". The sender was not notified"))
	case "bounced":
		t.appendRow(e, bounced, Of(byWhom(e), ". The sender was notified"))
	case "retried":
		t.appendRow(e, retried, Of("Requested ", lowerFirst(byWhom(e))))
	case "rerouted":
		if len(e.Hosts) == 0 {
			t.appendRow(e, rerouted, Of("Normal routing restored ", lowerFirst(byWhom(e))))
			return
		}
		t.appendRow(e, rerouted, Of("To ", Named(strings.Join(e.Hosts, ", ")), ", ", lowerFirst(byWhom(e))))
	case "edited":
		t.addEdited(e, about)
	}
}

// addAccepted adds the row for the message's acceptance. If e is the acceptance of a DSN about it, it extends
// the previous row instead.
func (t *timelineBuilder) addAccepted(e *api.Event) {
	b := e.Born
	if b == nil {
		return
	}
	if e.ID != t.id && e.Cause != "" {
		if n := len(t.rows); n > 0 {
			last := &t.rows[n-1]
			last.Text = Of(last.Text, ". ", Leading(MessageURL(string(e.ID)), strings.Join(b.To, ", ")), " was notified")
		}
		return
	}
	text := Of("For ", Some(uint64(len(b.To)), "recipient", "recipients"))
	switch {
	case b.ResentOf != "":
		text = Of(text, ", ", To(MessageURL(string(b.ResentOf)), "another message"), " resent ", lowerFirst(byWhom(e)))
	case b.Journal:
		text = Of(text, ", as the journal report for ", To(MessageURL(string(e.Cause)), "another message"))
	case e.Cause != "":
		text = Of(text, ", as a notification about ", To(MessageURL(string(e.Cause)), "another message"))
	case b.Client != "":
		text = Of(text, ", from ", describeClient(b))
	}
	t.appendRow(e, accepted, Of(text, ", ", Size(b.Size)))
}

// describeClient describes the submitting client by HELO name, address and login.
func describeClient(b *api.Born) Line {
	l := Of(Named(b.Client))
	if b.Helo != "" && b.Helo != b.Client && b.Helo != "["+b.Client+"]" {
		l = Of(Named(b.Helo), " [", Named(b.Client), "]")
	}
	if b.Login != "" {
		l = Of(l, ", authenticated as ", Named(b.Login))
	}
	return l
}

// addEdited adds the row for a recipient that was added, removed or replaced.
func (t *timelineBuilder) addEdited(e *api.Event, about Line) {
	switch {
	case e.Recipient == "":
		t.appendRow(e, edited, Of(newRecipients(e), " added ", lowerFirst(byWhom(e))))
	case len(e.Into) == 0:
		t.appendRow(e, edited, Of(about, " removed ", lowerFirst(byWhom(e))))
	default:
		t.appendRow(e, edited, Of(newRecipients(e), " substituted for ", about, " ", lowerFirst(byWhom(e))))
	}
}

// newRecipients lists the recipients that an expansion or edit added.
func newRecipients(e *api.Event) Line {
	var all []Piece
	for _, to := range e.Into {
		all = append(all, Named(to))
	}
	return joinList(10, all)
}

// byWhom returns "By NAME", followed by the reason if there is one.
func byWhom(e *api.Event) Line {
	if e.Why == "" {
		return Of("By ", Named(e.By))
	}
	return Of("By ", Named(e.By), ": ", Quoted(e.Why))
}

// lowerFirst lowercases the first letter of l in place, unless it is untrusted text or a link.
func lowerFirst(l Line) Line {
	if len(l) > 0 && l[0].Kind == Words {
		l[0].Text = strings.ToLower(l[0].Text[:1]) + l[0].Text[1:]
	}
	return l
}
