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
	stateAccepted     State = "Accepted/accepted"
	stateSending      State = "Sending/accepted"
	stateDelivered    State = "Delivered/delivered"
	stateDeferred     State = "Deferred/deferred"
	stateQueued       State = "Queued/deferred"
	stateInDoubt      State = "In doubt/doubt"
	stateFailed       State = "Failed/failed"
	stateExpired      State = "Expired/failed"
	stateBounced      State = "Bounced/failed"
	stateBouncedLater State = "Bounced later/failed"
	stateComplaint    State = "Complaint/failed"
	stateRejected     State = "Rejected/failed"
	stateTempRejected State = "Rejected (4xx)/deferred"
	stateAborted      State = "Aborted/failed"
	stateGreylisted   State = "Greylisted/deferred"
	stateHeld         State = "Held/held"
	stateReleased     State = "Released/plain"
	stateRemoved      State = "Removed/plain"
	stateExpanded     State = "Expanded/plain"
	stateMoved        State = "Moved/plain"
	stateRerouted     State = "Rerouted/plain"
	stateEdited       State = "Edited/plain"
	stateRetried      State = "Retried/plain"
	stateResent       State = "Resent/plain"
	stateReplaced     State = "Replaced/plain"
	stateDismissed    State = "Dismissed/plain"
	stateWarned       State = "Warned/plain"
)

// statesByName maps the API's state names to display states.
var statesByName = map[string]State{
	"pending": stateQueued, "due": stateQueued, "deferred": stateDeferred, "in_flight": stateSending, "sending": stateSending, "delivered": stateDelivered, "failed": stateFailed,
	"expired": stateExpired, "removed": stateRemoved, "bounced": stateBounced, "expanded": stateExpanded, "held": stateHeld, "in_doubt": stateInDoubt,
	"bounce_received": stateBouncedLater,
}

// StateOf returns the display state for an API state name.
func StateOf(name string) State {
	if s, ok := statesByName[name]; ok {
		return s
	}
	return State(name + "/plain")
}
