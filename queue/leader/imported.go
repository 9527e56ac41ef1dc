package leader

import (
	"slices"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// adaptToImport rewrites a hold, release or resumption of an imported message; see state.EventsForImported. A resumption
// may follow the hold of the recipients that it leaves out. It returns other groups unchanged.
func (l *Leader) adaptToImport(g event.Group) event.Group {
	last := len(g.Events) - 1
	if g.ID == "" || last < 0 || (last > 0 && !state.IsImportHold(g.Events[0])) {
		return g
	}
	switch g.Events[last].Kind() {
	case event.KindHeld, event.KindReleased, event.KindResumed:
		l.view(func(r state.Reader) {
			if events := state.EventsForImported(r, g.ID, g.Events[last]); events != nil {
				g.Events = slices.Concat(g.Events[:last], events)
			}
		})
	}
	return g
}
