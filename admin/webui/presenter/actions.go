package presenter

import (
	"strings"

	"quorumta/admin/api"
)

// addActionRow adds the timeline row for an acceptance, alias expansion or operator action.
func (t *timelineBuilder) addActionRow(e *api.Event, subject Line) {
	actor := describeActor(e)
	if e.Recipient != "" {
		actor = Of("For ", subject, ", ", lowerFirst(actor))
	}
	switch e.Event {
	case "accepted":
		t.addAccepted(e)
	case "expanded":
		t.appendRow(e, expanded, Of(subject, " is an alias for ", newRecipients(e)))
	case "held":
		t.appendRow(e, held, actor)
	case "released", "resumed":
		t.appendRow(e, released, actor)
	case "removed":
		t.appendRow(e, removed, Of(actor, ". The sender was not notified"))
	case "bounced":
		t.appendRow(e, bounced, actor)
	case "dismissed":
		t.appendRow(e, dismissed, Of(actor, ". The dead letter was deleted"))
	case "resent":
		t.appendRow(e, resent, Of("As ", TextLink(MessageURL(string(e.ResentAs)), "a new message"), ", ", lowerFirst(describeActor(e))))
	case "retried":
		t.appendRow(e, retried, Of("Requested ", lowerFirst(actor)))
	case "rerouted":
		if len(e.Hosts) == 0 {
			t.appendRow(e, rerouted, Of("Normal routing restored ", lowerFirst(actor)))
			return
		}
		t.appendRow(e, rerouted, Of("To ", Untrusted(strings.Join(e.Hosts, ", ")), ", ", lowerFirst(actor)))
	case "edited":
		t.addEdited(e, subject)
	}
}

// addAccepted adds the row for the message's acceptance.
func (t *timelineBuilder) addAccepted(e *api.Event) {
	b := e.Acceptance
	if b == nil {
		return
	}
	text := Of("For ", Plural(uint64(len(b.To)), "recipient", "recipients"))
	switch {
	case b.ResentOf != "":
		text = Of(text, ", ", TextLink(MessageURL(string(b.ResentOf)), "another message"), " resent ", lowerFirst(describeActor(e)))
	case b.Journal:
		text = Of(text, ", as the journal report for ", TextLink(MessageURL(string(e.Cause)), "another message"))
	case e.Cause != "":
		text = Of(text, ", as a notification about ", TextLink(MessageURL(string(e.Cause)), "another message"))
	case b.Client != "":
		text = Of(text, ", from ", describeClient(b))
	}
	t.appendRow(e, accepted, Of(text, ", ", Size(b.Size)))
}

// describeClient describes the submitting client by HELO name, address and login.
func describeClient(b *api.Acceptance) Line {
	l := Of(Untrusted(b.Client))
	if b.Helo != "" && b.Helo != b.Client && b.Helo != "["+b.Client+"]" {
		l = Of(Untrusted(b.Helo), " [", Untrusted(b.Client), "]")
	}
	if b.Login != "" {
		l = Of(l, ", authenticated as ", Untrusted(b.Login))
	}
	return l
}

// addEdited adds the row for a recipient that was added, removed or replaced.
func (t *timelineBuilder) addEdited(e *api.Event, subject Line) {
	switch {
	case e.Recipient == "":
		t.appendRow(e, edited, Of(newRecipients(e), " added ", lowerFirst(describeActor(e))))
	case len(e.Into) == 0:
		t.appendRow(e, edited, Of(subject, " removed ", lowerFirst(describeActor(e))))
	default:
		t.appendRow(e, edited, Of(newRecipients(e), " substituted for ", subject, " ", lowerFirst(describeActor(e))))
	}
}

// newRecipients lists the recipients that an expansion or edit added.
func newRecipients(e *api.Event) Line {
	var all []Piece
	for _, to := range e.Into {
		all = append(all, Untrusted(to))
	}
	return joinList(10, all)
}

// describeActor returns "By NAME", followed by the reason if there is one.
func describeActor(e *api.Event) Line {
	if e.Reason == "" {
		return Of("By ", Untrusted(e.By))
	}
	return Of("By ", Untrusted(e.By), ": ", Quoted(e.Reason))
}

// lowerFirst lowercases the first letter of l in place, unless it is untrusted text or a link.
func lowerFirst(l Line) Line {
	if len(l) > 0 && l[0].Kind == Plain {
		l[0].Text = strings.ToLower(l[0].Text[:1]) + l[0].Text[1:]
	}
	return l
}
