package presenter

import (
	"strings"

	"quorumta/admin/api"
)

// addActionRow adds the timeline row for an acceptance, alias expansion or operator action.
func (t *timelineBuilder) addActionRow(e *api.Event, subject Line) {
	actor := describeActor(e)
	if e.Recipient != "" {
		actor = NewLine("For ", subject, ", ", lowerFirst(actor))
	}
	switch e.Event {
	case "accepted":
		t.addAccepted(e)
	case "expanded":
		members := newRecipients(e)
		if len(e.Into) == 0 {
			members = NewLine("addresses that were already recipients")
		}
		t.appendRow(e, stateExpanded, NewLine(subject, " is an alias for ", members))
	case "dropped":
		t.appendRow(e, stateDropped, NewLine(subject, ": ", Untrusted(e.Reason)))
	case "sandboxed":
		text := NewLine(subject, " got no mail, because ", e.Reason)
		if len(e.Into) > 0 {
			text = NewLine(text, ". It goes to ", newRecipients(e), " instead")
		}
		t.appendRow(e, stateSandboxed, text)
	case "held":
		t.appendRow(e, stateHeld, actor)
	case "released", "resumed":
		t.appendRow(e, stateReleased, actor)
	case "removed":
		t.appendRow(e, stateRemoved, NewLine(actor, ". The sender was not notified"))
	case "bounced":
		t.appendRow(e, stateBounced, actor)
	case "dismissed":
		t.appendRow(e, stateDismissed, NewLine(actor, ". The dead letter was deleted"))
	case "resent":
		t.appendRow(e, stateResent, NewLine("As ", TextLink(MessageURL(string(e.ResentAs)), "a new message"), ", ", lowerFirst(describeActor(e))))
	case "retried":
		t.appendRow(e, stateRetried, NewLine("Requested ", lowerFirst(actor)))
	case "rerouted":
		if len(e.Hosts) == 0 {
			t.appendRow(e, stateRerouted, NewLine("Normal routing restored ", lowerFirst(actor)))
			return
		}
		t.appendRow(e, stateRerouted, NewLine("To ", Untrusted(strings.Join(e.Hosts, ", ")), ", ", lowerFirst(actor)))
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
	text := NewLine("For ", Plural(uint64(len(b.To)), "recipient", "recipients"))
	switch {
	case b.ResentOf != "":
		text = NewLine(text, ", ", TextLink(MessageURL(string(b.ResentOf)), "another message"), " resent ", lowerFirst(describeActor(e)))
	case b.Journal:
		text = NewLine(text, ", as the journal report for ", TextLink(MessageURL(string(e.Cause)), "another message"))
	case e.Cause != "":
		text = NewLine(text, ", as a notification about ", TextLink(MessageURL(string(e.Cause)), "another message"))
	case b.Client != "":
		text = NewLine(text, ", from ", describeClient(b))
	}
	t.appendRow(e, stateAccepted, NewLine(text, ", ", FormatSize(b.Size)))
}

// describeClient describes the submitting client by HELO name, address and login.
func describeClient(acceptance *api.Acceptance) Line {
	l := NewLine(Untrusted(acceptance.Client))
	if acceptance.Helo != "" && acceptance.Helo != acceptance.Client && acceptance.Helo != "["+acceptance.Client+"]" {
		l = NewLine(Untrusted(acceptance.Helo), " [", Untrusted(acceptance.Client), "]")
	}
	if acceptance.Login != "" {
		l = NewLine(l, ", authenticated as ", Untrusted(acceptance.Login))
	}
	if acceptance.Credential != "" {
		l = NewLine(l, " with credential ", Untrusted(acceptance.Credential))
	}
	return l
}

// addEdited adds the row for a recipient that was added, removed or replaced.
func (t *timelineBuilder) addEdited(e *api.Event, subject Line) {
	switch {
	case e.Recipient == "":
		t.appendRow(e, stateEdited, NewLine(newRecipients(e), " added ", lowerFirst(describeActor(e))))
	case len(e.Into) == 0:
		t.appendRow(e, stateEdited, NewLine(subject, " removed ", lowerFirst(describeActor(e))))
	default:
		t.appendRow(e, stateEdited, NewLine(newRecipients(e), " substituted for ", subject, " ", lowerFirst(describeActor(e))))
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
		return NewLine("By ", Untrusted(e.By))
	}
	return NewLine("By ", Untrusted(e.By), ": ", Quoted(e.Reason))
}

// lowerFirst lowercases the first letter of l in place, unless it is untrusted text or a link.
func lowerFirst(l Line) Line {
	if len(l) > 0 && l[0].Kind == Plain {
		l[0].Text = strings.ToLower(l[0].Text[:1]) + l[0].Text[1:]
	}
	return l
}
