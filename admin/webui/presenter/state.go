package presenter

import (
	"cmp"
	"strings"

	"quorumta/queue/summary"
)

// State is a displayed state: a label, the CSS class of its color and icon, and optionally an explanation,
// separated by slashes.
type State string

// Label returns the label.
func (s State) Label() string { word, _, _ := strings.Cut(string(s), "/"); return word }

// Class returns the CSS class.
func (s State) Class() string {
	_, rest, _ := strings.Cut(string(s), "/")
	class, _, _ := strings.Cut(rest, "/")
	return class
}

// Explanation returns a sentence that explains the state to a newcomer, or "".
func (s State) Explanation() string {
	_, rest, _ := strings.Cut(string(s), "/")
	_, explanation, _ := strings.Cut(rest, "/")
	return explanation
}

// The states.
const (
	stateAccepted     State = "Accepted/accepted/The relay has stored the message and is responsible for delivering it."
	stateSending      State = "Sending/accepted/A delivery attempt is in progress."
	stateDelivered    State = "Delivered/delivered/The next mail server has accepted the message. It may still put it in a spam folder."
	stateDeferred     State = "Deferred/deferred/Not delivered yet because of a temporary problem. The relay tries again by itself."
	stateQueued       State = "Ready to send/deferred/In the queue, and waiting for its turn to be delivered."
	stateInDoubt      State = "In doubt/doubt/The connection ended before the next server answered, so the message may have arrived. A retry can cause a duplicate."
	stateFailed       State = "Failed/failed/The relay accepted the message, but delivery failed permanently. It does not try again."
	stateExpired      State = "Expired/failed/The relay gave up, because the message could not be delivered in time."
	stateBounced      State = "Bounced/failed/Returned to the sender as undeliverable, by an operator or by a later report from another server."
	stateBouncedLater State = "Bounced later/failed/The next server accepted the message, but later reported that it could not be delivered."
	stateComplaint    State = "Complaint/failed/The recipient reported the message as spam."
	stateRejected     State = "Rejected/failed/The relay did not accept the message from its sender, so it was never queued."
	stateTempRejected State = "Rejected for now/deferred/The relay did not accept the message, and asked the sender to try again later."
	stateAborted      State = "Aborted/failed/The connection with the sender ended before a message was accepted."
	stateGreylisted   State = "Greylisted/deferred/A spam defense asked for a later attempt, which usually succeeds."
	stateHeld         State = "Held/held/Kept in the queue, and not delivered until someone releases it."
	stateReleased     State = "Released/plain/No longer held, so delivery continues."
	stateRemoved      State = "Removed/plain/Taken out of the queue on request, without delivery and without a bounce."
	stateDropped      State = "Dropped/held/Deliberately not delivered, as the configuration specifies."
	stateSandboxed    State = "Sandboxed/held/Caught by a sandbox for test mail, so the real recipient does not get it."
	stateSuppressed   State = "Suppressed/held/Not sent, because the address is on a list of recipients who must not get this mail."
	stateExpanded     State = "Alias/plain/This address stands for other addresses, which receive the message instead."
	stateMoved        State = "Moved/plain/Another node continued the delivery."
	stateRerouted     State = "Rerouted/plain/An operator sent the message to a different next hop."
	stateEdited       State = "Edited/plain/An operator changed the recipients."
	stateRetried      State = "Retried/plain/An operator requested an immediate attempt."
	stateResent       State = "Resent/plain/A copy was queued as a new message."
	stateReplaced     State = "Replaced/plain/An operator replaced this address with another."
	stateDismissed    State = "Dismissed/plain/An operator deleted the dead letter."
	stateWarned       State = "Warned/plain/The sender is told that delivery is delayed."
)

// stateDisplay is how the web UI spells the state of a recipient.
type stateDisplay struct {
	state State
	// is is the value of "is:", and phrase the wording of the results of such a search.
	is     string
	phrase statePhrase
}

// stateDisplays has an entry for each state of a recipient.
var stateDisplays = map[summary.State]stateDisplay{
	summary.Due:       {stateQueued, "due", statePhrase{"", " ready to send"}},
	summary.Sending:   {stateSending, "sending", statePhrase{"", " being sent"}},
	summary.Deferred:  {stateDeferred, "deferred", statePhrase{"deferred ", ""}},
	summary.InDoubt:   {stateInDoubt, "in-doubt", statePhrase{"", " in doubt"}},
	summary.Held:      {stateHeld, "held", statePhrase{"held ", ""}},
	summary.Delivered: {stateDelivered, "delivered", statePhrase{"delivered ", ""}},
	summary.Failed:    {stateFailed, "failed", statePhrase{"failed ", ""}},
	summary.Expired:   {stateExpired, "expired", statePhrase{"expired ", ""}},
	summary.Bounced:   {stateBounced, "bounced", statePhrase{"bounced ", ""}},
	summary.Removed:   {stateRemoved, "removed", statePhrase{"removed ", ""}},
	summary.Dropped:   {stateDropped, "dropped", statePhrase{"dropped ", ""}},
	summary.Sandboxed: {stateSandboxed, "sandboxed", statePhrase{"sandboxed ", ""}},
	summary.Expanded:  {state: stateExpanded},
}

// displayOf returns the spelling of a state, also of one that only a newer node knows.
func displayOf(s summary.State) stateDisplay {
	return cmp.Or(stateDisplays[s], stateDisplay{state: State(s + "/plain")})
}
