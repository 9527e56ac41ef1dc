package presenter

import "strings"

// State is the displayed state of a message or recipient: a label, a slash and a CSS class.
type State string

// Label returns the label.
func (s State) Label() string { word, _, _ := strings.Cut(string(s), "/"); return word }

// Class returns the CSS class.
func (s State) Class() string { _, class, _ := strings.Cut(string(s), "/"); return class }

// The states.
const (
	accepted     State = "Accepted/accepted"
	sending      State = "Sending/accepted"
	delivered    State = "Delivered/delivered"
	deferred     State = "Deferred/deferred"
	waiting      State = "Queued/deferred"
	inDoubt      State = "In doubt/doubt"
	hasFailed    State = "Failed/failed"
	expired      State = "Expired/failed"
	bounced      State = "Bounced/failed"
	bouncedLater State = "Bounced later/failed"
	complaint    State = "Complaint/failed"
	refused      State = "Rejected/failed"
	tempRejected State = "Rejected (4xx)/deferred"
	aborted      State = "Aborted/failed"
	greylisted   State = "Greylisted/deferred"
	held         State = "Held/held"
	released     State = "Released/plain"
	removed      State = "Removed/plain"
	expanded     State = "Expanded/plain"
	moved        State = "Moved/plain"
	rerouted     State = "Rerouted/plain"
	edited       State = "Edited/plain"
	retried      State = "Retried/plain"
	resent       State = "Resent/plain"
	replaced     State = "Replaced/plain"
	dismissed    State = "Dismissed/plain"
	warned       State = "Warned/plain"
)

// states maps the API's state names to display states.
var states = map[string]State{
	"pending": waiting, "due": waiting, "deferred": deferred, "in_flight": sending, "sending": sending, "delivered": delivered, "failed": hasFailed,
	"expired": expired, "removed": removed, "bounced": bounced, "expanded": expanded, "held": held, "in_doubt": inDoubt,
	"bounce_received": bouncedLater,
}

// StateOf returns the display state for an API state name.
func StateOf(name string) State {
	if s, ok := states[name]; ok {
		return s
	}
	return State(name + "/plain")
}
