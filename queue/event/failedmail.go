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
