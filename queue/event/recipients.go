package event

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
