package presenter

import "strings"

// State is what has become of a message or a recipient: a word and, behind a slash, the class
// that gives it a shape and a colour.
type State string

// Word is what people read.
func (s State) Word() string { word, _, _ := strings.Cut(string(s), "/"); return word }

// Class is what the style sheet knows it by.
func (s State) Class() string { _, class, _ := strings.Cut(string(s), "/"); return class }

// The states.
const (
	accepted  State = "Accepted/accepted"
	sending   State = "Sending/accepted"
	delivered State = "Delivered/delivered"
	deferred  State = "Deferred/deferred"
	waiting   State = "Queued/deferred"
	doubtful  State = "In doubt/doubt"
	hasFailed State = "Failed/failed"
	expired   State = "Expired/failed"
	bounced   State = "Bounced/failed"
	cameBack  State = "Bounced later/failed"
	complaint State = "Complaint/failed"
	refused   State = "Rejected/failed"
	putOff    State = "Rejected (4xx)/deferred"
	held      State = "Held/held"
	released  State = "Released/plain"
	removed   State = "Removed/plain"
	expanded  State = "Expanded/plain"
	moved     State = "Moved/plain"
	rerouted  State = "Rerouted/plain"
	edited    State = "Edited/plain"
	retried   State = "Retried/plain"
	warned    State = "Warned/plain"
	next      State = "Attempt/next"
)

// states are those of recipients and messages, by their names in the API.
var states = map[string]State{
	"pending": waiting, "due": waiting, "deferred": deferred, "in_flight": sending, "sending": sending, "delivered": delivered, "failed": hasFailed,
	"expired": expired, "removed": removed, "bounced": bounced, "expanded": expanded, "held": held, "in_doubt": doubtful,
	"bounce_received": cameBack,
}

// StateOf is the state with this name in the API.
func StateOf(name string) State {
	if s, ok := states[name]; ok {
		return s
	}
	return State(name + "/plain")
}
