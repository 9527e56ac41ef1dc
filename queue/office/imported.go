package office

import (
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// adaptToImport rewrites a hold, release or resumption of an imported message; see state.ForImported. It
// returns other groups unchanged.
func (l *Leader) adaptToImport(g event.Group) event.Group {
	if len(g.Events) != 1 || g.ID == "" {
		return g
	}
	switch g.Events[0].Kind() {
	case event.KindHeld, event.KindReleased, event.KindResumed:
		l.view(func(r state.Reader) {
			if events := state.ForImported(r, g.ID, g.Events[0]); events != nil {
				g.Events = events
			}
		})
	}
	return g
}
