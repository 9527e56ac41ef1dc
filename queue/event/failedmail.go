package event

import "slices"

// failedMailVersion is the first format version that allows Discarded.Failed, and that stores Accepted.OwnClient,
// ResendOrigin.Named and BounceLink.KeepFailed. Before it, Downgrade removes those three.
const failedMailVersion = 13

// WithKeepFailed returns the group with BounceLink.KeepFailed set to keep in each failure. It does not modify the events
// of g.
func WithKeepFailed(g Group, keep bool) Group {
	cloned := false
	for i, ev := range g.Events {
		notice, failure := BounceLinkOf(ev)
		if !failure || notice.KeepFailed == keep {
			continue
		}
		if !cloned {
			g.Events = slices.Clone(g.Events)
			cloned = true
		}
		notice.KeepFailed = keep
		g.Events[i] = withBounceLink(ev, notice)
	}
	return g
}

// withoutFailedMailFields returns g without the fields of failedMailVersion. It does not modify the events of g.
func withoutFailedMailFields(g Group) Group {
	for i, ev := range g.Events {
		if a, ok := ev.(*Accepted); ok && (a.OwnClient || a.Resent.Named) {
			plain := *a
			plain.OwnClient = false
			plain.Resent.Named = false
			g.Events = slices.Clone(g.Events)
			g.Events[i] = &plain
		}
	}
	return WithKeepFailed(g, false)
}
