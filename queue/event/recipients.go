package event

import "slices"

// ActionRecipients returns the recipients to which an operator's action is restricted. It returns nil for an action
// on the whole message, and for other events.
func ActionRecipients(ev Event) []uint32 {
	switch e := ev.(type) {
	case *Held:
		return e.Recipients
	case *Released:
		return e.Recipients
	case *Retried:
		return e.Recipients
	case *Rerouted:
		return e.Recipients
	case *Bounced:
		return e.Recipients
	case *Dismissed:
		return e.Recipients
	}
	return nil
}

// needsRecipientsVersion reports whether an event uses a field of formatversion.RecipientActions that cannot be omitted.
func needsRecipientsVersion(ev Event) bool {
	switch e := ev.(type) {
	case *Released:
		return e.Exempt
	case *Returned:
		return e.Late
	}
	return len(ActionRecipients(ev)) > 0
}

// withoutRecipientsFields returns g without the optional fields of formatversion.RecipientActions. It does not modify the events
// of g.
func withoutRecipientsFields(g Group) Group {
	for i, ev := range g.Events {
		if downgraded := eventWithoutRecipientsFields(ev); downgraded != ev {
			g.Events = slices.Clone(g.Events)
			g.Events[i] = downgraded
		}
	}
	return g
}

// eventWithoutRecipientsFields returns a copy of ev without the optional fields of formatversion.RecipientActions, or ev if it uses none.
func eventWithoutRecipientsFields(ev Event) Event {
	switch e := ev.(type) {
	case *Accepted:
		if e.HasCopies() || len(e.Omitted) > 0 || e.MoreOmitted > 0 {
			downgraded := *e
			downgraded.Omitted = nil
			downgraded.MoreOmitted = 0
			downgraded.Envelope.Recipients = slices.Clone(e.Envelope.Recipients)
			for i := range downgraded.Envelope.Recipients {
				downgraded.Envelope.Recipients[i].Copy = false
			}
			return &downgraded
		}
	case *Expanded:
		downgraded := *e
		downgraded.Children = slices.Clone(e.Children)
		for i := range downgraded.Children {
			downgraded.Children[i].Copy = false
		}
		return &downgraded
	case *Edited:
		downgraded := *e
		downgraded.Removal = false
		downgraded.Add = slices.Clone(e.Add)
		for i := range downgraded.Add {
			downgraded.Add[i].Copy = false
		}
		return &downgraded
	case *Delivered:
		if e.OverridesRemoval {
			downgraded := *e
			downgraded.OverridesRemoval = false
			return &downgraded
		}
	case *Released:
		if e.Reason != "" {
			downgraded := *e
			downgraded.Reason = ""
			return &downgraded
		}
	case *Resumed:
		if e.Reason != "" {
			return &Resumed{By: e.By}
		}
	case *Dismissed:
		return &Dismissed{By: e.By, Recipients: e.Recipients}
	}
	return ev
}
