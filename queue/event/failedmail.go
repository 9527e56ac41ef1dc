package event

import "slices"

// WithKeepFailed returns the group with BounceLink.KeepFailed set to keep in each failure. It does not modify the events
// of g.
func WithKeepFailed(g Group, keep bool) Group {
	cloned := false
	for i, ev := range g.Events {
		link, failure := BounceLinkOf(ev)
		if !failure || link.KeepFailed == keep {
			continue
		}
		if !cloned {
			g.Events = slices.Clone(g.Events)
			cloned = true
		}
		link.KeepFailed = keep
		g.Events[i] = withBounceLink(ev, link)
	}
	return g
}

// withoutFailedMailFields returns g without the fields of formatversion.FailedMail. It does not modify the events of g.
func withoutFailedMailFields(g Group) Group {
	for i, ev := range g.Events {
		if a, ok := ev.(*Accepted); ok && (a.OwnClient || a.Resent.HasAssignedName) {
			downgraded := *a
			downgraded.OwnClient = false
			downgraded.Resent.HasAssignedName = false
			g.Events = slices.Clone(g.Events)
			g.Events[i] = &downgraded
		}
	}
	return WithKeepFailed(g, false)
}
