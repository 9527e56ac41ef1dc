package event

import "slices"

// ExpansionEffect says what has become of the mail of a recipient that is not simply replaced by its members.
type ExpansionEffect uint8

// The effects. All but EffectNone need formatversion.Drops.
const (
	// EffectNone is that of an ordinary alias, and of every event from before format version 15.
	EffectNone ExpansionEffect = 0
	// EffectRedundant means that the message already has all members of the alias.
	EffectRedundant ExpansionEffect = 1
	// EffectDropped means that the router has dropped the mail.
	EffectDropped ExpansionEffect = 2
	// EffectSandboxed means that a sandbox has dropped the mail, or has sent it to its own mailbox.
	EffectSandboxed ExpansionEffect = 3
)

// DiscardText is the text of the reply of the transport that drops mail. Older events have no other sign of it.
const DiscardText = "discarded"

// IsDiscard reports whether the transport that drops mail has made the attempt.
func (a *Attempt) IsDiscard() bool {
	return a.Reply.Text == DiscardText && a.Reply.Code == 250 && a.Host == "" && a.IP == ""
}

// withoutDrops returns g without the fields of formatversion.Drops. It does not modify the events of g.
func withoutDrops(g Group) Group {
	g.Events = slices.Clone(g.Events)
	for i, ev := range g.Events {
		switch e := ev.(type) {
		case *Expanded:
			downgraded := *e
			downgraded.Effect = EffectNone
			g.Events[i] = &downgraded
		case *Delivered:
			downgraded := *e
			downgraded.Dropped = false
			g.Events[i] = &downgraded
		}
	}
	return g
}

// recordsDrop reports whether an event uses a field of formatversion.Drops.
func recordsDrop(ev Event) bool {
	switch e := ev.(type) {
	case *Expanded:
		return e.Effect != EffectNone
	case *Delivered:
		return e.Dropped
	}
	return false
}
