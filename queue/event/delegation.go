package event

// Delegation names the node that makes an attempt in place of the shard's leader, and the failure on the leader that
// led to it. It is only shown in the history, and does not affect the state.
type Delegation struct {
	Helper, Reason string
}
