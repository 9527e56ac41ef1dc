package presenter

import (
	"strings"

	"quorumta/internal/admin/api"
)

// addActionRow adds the timeline row for an acceptance, alias expansion or operator action.
func (t *telling) act(e *api.Event, about Line) {
	switch e.Event {
	case "accepted":
		t.accepted(e)
	case "expanded":
		t.row(e, expanded, Of(about, " is an alias for ", into(e)))
	case "held":
		t.row(e, held, by(e))
	case "released", "resumed":
		t.row(e, released, by(e))
	case "removed":
		t.row(e, removed, Of(by(e), ". The sender was not notified"))
	case "bounced":
		t.row(e, bounced, Of(by(e), ". The sender was notified"))
	case "retried":
		t.row(e, retried, Of("Requested ", lower(by(e))))
	case "rerouted":
		if len(e.Hosts) == 0 {
			t.row(e, rerouted, Of("Normal routing restored ", lower(by(e))))
			return
		}
		t.row(e, rerouted, Of("To ", Named(strings.Join(e.Hosts, ", ")), ", ", lower(by(e))))
	case "edited":
		t.edited(e, about)
	}
}

// addAccepted adds the row for the message's acceptance. If e is the acceptance of a DSN about it, it extends
// the previous row instead.
func (t *telling) accepted(e *api.Event) {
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
		text = Of(text, ", ", To(MessageURL(string(b.ResentOf)), "another message"), " resent ", lower(by(e)))
	case b.Journal:
		text = Of(text, ", as the journal report for ", To(MessageURL(string(e.Cause)), "another message"))
	case e.Cause != "":
		text = Of(text, ", as a notification about ", To(MessageURL(string(e.Cause)), "another message"))
	case b.Client != "":
		text = Of(text, ", from ", client(b))
	}
	t.row(e, accepted, Of(text, ", ", Size(b.Size)))
}

// describeClient describes the submitting client by HELO name, address and login.
func client(b *api.Born) Line {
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
func (t *telling) edited(e *api.Event, about Line) {
	switch {
	case e.Recipient == "":
		t.row(e, edited, Of(into(e), " added ", lower(by(e))))
	case len(e.Into) == 0:
		t.row(e, edited, Of(about, " removed ", lower(by(e))))
	default:
		t.row(e, edited, Of(into(e), " substituted for ", about, " ", lower(by(e))))
	}
}

// newRecipients lists the recipients that an expansion or edit added.
func into(e *api.Event) Line {
	var all []Piece
	for _, to := range e.Into {
		all = append(all, Named(to))
	}
	return list(10, all)
}

// byWhom returns "By NAME", followed by the reason if there is one.
func by(e *api.Event) Line {
	if e.Why == "" {
		return Of("By ", Named(e.By))
	}
	return Of("By ", Named(e.By), ": ", Quoted(e.Why))
}

// lowerFirst lowercases the first letter of l in place, unless it is untrusted text or a link.
func lower(l Line) Line {
	if len(l) > 0 && l[0].Kind == Words {
		l[0].Text = strings.ToLower(l[0].Text[:1]) + l[0].Text[1:]
	}
	return l
}
