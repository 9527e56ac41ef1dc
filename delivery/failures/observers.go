package failures

import (
	"maps"
	"time"
)

// observationTTL is how much older than a host's latest failure another node's may be and still confirm it.
const observationTTL = time.Hour

// promptConfirmation is the time within which a second node confirms the start of a failure too.
const promptConfirmation = time.Minute

// observers returns when each node last saw the failure. Older versions report only the latest node.
func (e *Entry) observers() map[string]time.Time {
	if len(e.Observers) == 0 {
		return map[string]time.Time{e.Node: e.Last}
	}
	return e.Observers
}

// appliesTo reports whether a host's failure says anything about a node that sends from source: the node has seen it
// too, two others have, or it was seen from the same configured source address.
func (e *Entry) appliesTo(node, source string) bool {
	if source != "" && source == e.Source {
		return true
	}
	recent := 0
	for observer, at := range e.observers() {
		if e.Last.Sub(at) > observationTTL {
			continue
		}
		if observer == node {
			return true
		}
		recent++
	}
	return recent > 1
}

// combine adds the observations of another entry for the same key to e. A host's failure dates from when a second
// node confirmed it, because until then the first node may have been at fault.
func (e *Entry) combine(other *Entry) {
	own := e.observers()
	theirs := other.observers()
	all := maps.Clone(own) // copies of an entry share the map
	for node, at := range theirs {
		if at.After(all[node]) {
			all[node] = at
		}
	}
	e.Observers = all
	_, isHost := e.Key.HostName()
	sameOrigin := len(all) == 1 || (e.Source != "" && e.Source == other.Source)
	confirmedPromptly := e.First.Sub(other.First).Abs() <= promptConfirmation
	switch {
	case !isHost || sameOrigin || confirmedPromptly || (len(own) > 1 && len(theirs) > 1):
		if other.First.Before(e.First) {
			e.First = other.First
		}
	// Only the other entry has been confirmed by a second node.
	case len(theirs) > 1:
		e.First = other.First
		e.PastCutoff = e.PastCutoff && other.PastCutoff
	// Each entry has one observer, so the later failure is the confirmation.
	case len(own) == 1:
		e.PastCutoff = false
		if other.First.After(e.First) {
			e.First = other.First
		}
	}
}

// shift moves all times of e by d.
func (e *Entry) shift(d time.Duration) {
	e.Failure = e.Shifted(d)
	e.Observers = maps.Clone(e.Observers)
	for node, at := range e.Observers {
		e.Observers[node] = at.Add(d)
	}
}
